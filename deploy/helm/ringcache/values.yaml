# See docs/howto/kubernetes.md and docs/reference/helm.md.

global:
  imageRegistry: ""  # replaces the registry in image.repository
  imagePullSecrets: []  # in addition to imagePullSecrets

image:
  repository: ""  # required: no image is published
  tag: ""  # default: the chart's appVersion
  digest: ""  # takes precedence over the tag
  pullPolicy: IfNotPresent
imagePullSecrets: []

# Number of pods. Changing it restarts no pod.
nodes: 3

resources:
  requests:
    cpu: 500m
    memory: 1Gi
  limits:
    memory: 1Gi
# Memory for each node's keys and replicas: a percentage of resources.limits.memory, or a size such as 512mb.
# A percentage is lowered if it would leave less than 128 MB.
maxmemory: 70%

# How long a node may be unreachable before its slots fail over.
nodeTimeout: 2s
# How long a node may be down before it is removed from the cluster. If its pod returns, it joins as a new node.
autoRemoveAfter: 5m

# Further settings of cached, by name: see docs/reference/settings.md.
settings:
  replicas: 1
  auto-rebalance: true
  # By default a full node evicts any key. Use noeviction for queues, locks and sessions.
  # auto is allkeys-density, or allkeys-lru in a cluster that was created without auto, as by an older chart.
  maxmemory-policy: auto
extraEnv: []
extraVolumes: []
extraVolumeMounts: []  # of the node's container
# Sidecars and init containers. One without a securityContext gets the value securityContext.
extraContainers: []
extraInitContainers: []

auth:
  # Whether clients need a password. Nodes always authenticate each other.
  enabled: true
  # The clients' password, when the chart creates its Secret. No upgrade changes that Secret. Default: a random one.
  password: ""
  # A Secret with the keys cluster-secret and password. By default the chart creates one, once.
  existingSecret: ""
  existingSecretPasswordKey: ""  # default: password
  existingSecretClusterSecretKey: ""  # default: cluster-secret
  # A Secret with the key users.acl, an ACL file.
  aclSecret: ""
  aclSecretKey: ""  # default: users.acl
  # The user as whom cachectl logs in within the pods, with the password above. The preStop hook needs +cluster.
  user: ""

tls:
  # A Secret with the keys tls.crt, tls.key and ca.crt, such as cert-manager's. It turns on TLS for all ports.
  existingSecret: ""
  certFilename: ""  # default: tls.crt
  certKeyFilename: ""  # default: tls.key
  certCAFilename: ""  # default: ca.crt
  # A name in the certificate, which cachectl and Prometheus verify. Default: SERVICE.NAMESPACE.svc.
  serverName: ""
  # Instead of existingSecret, lets cert-manager issue the certificate into the Secret NAME-tls.
  certManager:
    enabled: false
    issuerRef: {}  # name, kind and group of an issuer that fills in ca.crt; default: a CA of this release
    duration: ""  # default: that of cert-manager
    renewBefore: ""
    extraDnsNames: []

# Makes every pod a sentinel, on port 26379 of both Services, and sets client-mode standalone.
sentinel:
  enabled: false
  masterName: mymaster
  auth: false  # whether the sentinel port requires the clients' password too

# Keeps the keys on the pods' volumes, so that they survive a restart of all pods.
persistence:
  enabled: null  # true turns it on; false turns it off, and deletes the journals; null changes nothing
  appendfsync: everysec  # always, everysec or "no"

# A CronJob that runs `cachectl backup`. It works without persistence too.
backup:
  enabled: false
  schedule: "0 3 * * *"
  keep: null  # number of backups; default: that of the running CronJob, or else 3
  existingClaim: ""  # default: the chart creates a claim, which `helm uninstall` keeps
  size: 10Gi  # keep + 2 times the cluster's data, plus 5 times the largest value; that includes temporary files
  storageClass: ""
  resources: {}
  podLabels: {}
  podAnnotations: {}

# The pods of `helm test`.
tests:
  enabled: null  # default: true, except under `helm template`, whose output would run them when it is applied
  resources: {}
  podAnnotations: {}

# The volume stores the node's ID, the cluster map, users and functions, and with persistence the keys. Without it, each
# new pod is a new node.
volume:
  enabled: true
  size: ""  # default: 1Gi, or with persistence three times resources.limits.memory
  storageClass: ""  # default: the cluster's default class
  whenScaled: Retain
  whenDeleted: ""  # default: Retain if the volumes may hold journals, and otherwise Delete

termination:
  delaySeconds: 5  # keep serving until the Service has stopped sending new connections
  # A deadline for moving the keys away on scale-down, and for waiting for other pods in a rolling update.
  # Default: none; the hook gives up after 600 seconds without progress.
  drainSeconds: null
  shutdownSeconds: 120  # how long the handoff on any other stop may make no progress
# Default: the sum of the three above, plus 30, plus about 41 for each Gi of the pod's memory.
terminationGracePeriodSeconds: null

service:
  type: ClusterIP
  port: 7000
  nodePort: null  # of the client port, with type NodePort or LoadBalancer; default: Kubernetes chooses one
  loadBalancerSourceRanges: []
  annotations: {}
clusterDomain: cluster.local

# A NetworkPolicy for the nodes. Only they can reach each other's bus port.
networkPolicy:
  enabled: false
  allowExternal: true  # false admits only this namespace's pods with the label NAME-client: "true", and the release's own
  metricsFrom: []  # the peers that may reach the HTTP port; default: the clients
  extraIngress: []
  allowExternalEgress: true  # false allows only the other nodes, DNS and the API server's usual ports
  extraEgress: []

serviceAccount:
  create: true
  name: ""
  annotations: {}
rbac:
  # Lets the pods read their own StatefulSet, to tell a scale-down from a restart, and nodes if zoneSource is node.
  # Also gives the chart's Jobs their rights.
  create: true

podDisruptionBudget:
  enabled: true
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: ""  # IfHealthyBudget, which is Kubernetes' default, or AlwaysAllow

serviceMonitor:
  enabled: false
  interval: 15s
  labels: {}
  basicAuthSecret: ""  # a Secret with the username and password of a user with +info; default: the default user
  clientCertSecret: ""  # a Secret with tls.crt and tls.key, for settings.tls-auth-clients
# An alternative to serviceMonitor, with the same values.
podMonitor:
  enabled: false
  interval: 15s
  labels: {}
  basicAuthSecret: ""
  clientCertSecret: ""
# The alerts of files/alerts.yml, for this release. It needs one of the monitors.
prometheusRule:
  enabled: false
  labels: {}
  disabledAlerts: []  # names, such as RingcacheCommandsSlow

# Where a pod finds its zone, the label topology.kubernetes.io/zone:
#   pod   on the pod itself, to which Kubernetes 1.35 and later copy it
#   node  on its Kubernetes node, which needs a ClusterRole that may get nodes
#   none  nowhere
# Default: pod, or node before Kubernetes 1.35. A running release keeps its source.
zoneSource: ""

# soft prefers one pod per machine, hard requires it, none sets no rule. affinity.podAntiAffinity takes precedence.
antiAffinity: soft
affinity: {}
topologySpreadConstraints: []  # default: prefer an even spread over zones, unless zoneSource is none
nodeSelector: {}
tolerations: []
priorityClassName: ""
podLabels: {}
podAnnotations: {}

startupProbe:
  periodSeconds: 2
  timeoutSeconds: 5
  failureThreshold: 900  # 30 minutes, as the node may be waiting for other pods or for a full sync; loading a journal does not count
readinessProbe:
  periodSeconds: 2
  timeoutSeconds: 5
  failureThreshold: 5  # longer than a leader election, during which no node has a lease
livenessProbe:
  periodSeconds: 10
  timeoutSeconds: 5
  failureThreshold: 6

podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]

commonLabels: {}  # for all objects and pods, but for no selector
fullnameOverride: ""
