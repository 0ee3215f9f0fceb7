{{- include "ringcache.validate" . }}
{{- $name := include "ringcache.name" . }}
{{- $domain := printf "%s-headless.%s.svc.%s" $name .Release.Namespace .Values.clusterDomain }}
{{- $stop := .Values.termination }}
{{- $grace := include "ringcache.gracePeriod" . }}
{{- $tls := include "ringcache.tlsSecret" . }}
{{- $scheme := ternary "HTTP" "HTTPS" (empty $tls) }}
{{- $zoneSource := include "ringcache.zoneSource" . }}
{{- $affinity := deepCopy (.Values.affinity | default dict) }}
{{- if and (ne .Values.antiAffinity "none") (not $affinity.podAntiAffinity) }}
  {{- $_ := set $affinity "podAntiAffinity" (include "ringcache.antiAffinity" . | fromYaml) }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "ringcache.metadata" . | nindent 2 }}
  annotations:
    ringcache/tls-cluster: {{ include "ringcache.tlsCluster" . | quote }}
    ringcache/zone-source: {{ $zoneSource }}
spec:
  replicas: {{ .Values.nodes }}
  serviceName: {{ $name }}-headless
  # No pod is ready without a quorum, so OrderedReady would never start the second one.
  podManagementPolicy: Parallel
  updateStrategy:
    type: RollingUpdate
  selector:
    matchLabels:
      {{- include "ringcache.selector" . | nindent 6 }}
  # Nothing in the template may depend on the number of nodes, or scaling would restart every pod.
  template:
    metadata:
      labels:
        {{- include "ringcache.podLabels" (list . "ringcache" .Values.podLabels) | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      serviceAccountName: {{ include "ringcache.serviceAccount" . | quote }}
      automountServiceAccountToken: true
      # A Service named ringcache would set RINGCACHE_PORT.
      enableServiceLinks: false
      terminationGracePeriodSeconds: {{ $grace }}
      {{- $optional := pick .Values "nodeSelector" "tolerations" "topologySpreadConstraints" "priorityClassName" }}
      {{- range $field, $value := merge $optional (include "ringcache.pullSecrets" . | fromYaml) (dict "affinity" $affinity "securityContext" .Values.podSecurityContext) }}
      {{- if $value }}
      {{- dict $field $value | toYaml | nindent 6 }}
      {{- end }}
      {{- end }}
      {{- if and (has $zoneSource (list "pod" "node")) (not .Values.topologySpreadConstraints) }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              {{- include "ringcache.selector" . | nindent 14 }}
      {{- end }}
      {{- with .Values.extraInitContainers }}
      initContainers:
        {{- include "ringcache.extraContainers" (list $ .) | nindent 8 }}
      {{- end }}
      containers:
        - name: ringcache
          image: {{ include "ringcache.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            - --join={{ $domain }}:7000
            - --cluster-announce-ip=$(POD_IP)
            - --cluster-announce-hostname=$(POD_NAME).{{ $domain }}
            - --http-port=8000
            - --maxmemory={{ include "ringcache.scalar" .Values.maxmemory }}
            - --node-timeout={{ .Values.nodeTimeout }}
            - --auto-remove-after={{ .Values.autoRemoveAfter }}
            - --shutdown-timeout={{ $stop.shutdownSeconds }}s
            {{- if $tls }}
            - --port=0
            - --tls-port=7000
            - --tls-cert-file=/etc/ringcache-tls/tls.crt
            - --tls-key-file=/etc/ringcache-tls/tls.key
            - --tls-ca-cert-file=/etc/ringcache-tls/ca.crt
            - --http-tls=yes
            {{- end }}
            {{- if include "ringcache.hasNoPassword" . }}
            - --requirepass=
            {{- end }}
            {{- if .Values.auth.aclSecret }}
            - --aclfile=/etc/ringcache-acl/users.acl
            {{- end }}
            {{- range $setting, $value := include "ringcache.settings" . | fromJson }}
            - {{ printf "--%s=%s" $setting $value | quote }}
            {{- end }}
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
            - name: POD_REVISION
              valueFrom:
                fieldRef: {fieldPath: "metadata.labels['controller-revision-hash']"}
            - {name: POD_SERVICE, value: "{{ $domain }}."}
            - name: POD_IP
              valueFrom:
                fieldRef: {fieldPath: status.podIP}
            {{- $ownMachine := false }}
            {{- range .Values.extraEnv }}{{ $ownMachine = or $ownMachine (eq .name "RINGCACHE_MACHINE") }}{{ end }}
            {{- if not $ownMachine }}
            - name: RINGCACHE_MACHINE  # not a flag, which an older image would reject
              valueFrom:
                fieldRef: {fieldPath: spec.nodeName}
            {{- end }}
            {{- if eq $zoneSource "pod" }}
            - name: RINGCACHE_ZONE
              valueFrom:
                fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}
            {{- else if eq $zoneSource "node" }}
            - name: RINGCACHE_KUBERNETES_NODE  # not a flag, which an older image would reject
              valueFrom:
                fieldRef: {fieldPath: spec.nodeName}
            {{- end }}
            {{- if include "ringcache.autoPolicy" . }}
            - name: RINGCACHE_NEW_CLUSTER_DENSITY  # not a flag, which an older image would reject
              value: "yes"
            {{- end }}
            - name: RINGCACHE_SHUTDOWN_GRACE_PERIOD  # what the preStop hook's delay leaves; not a flag, which an older image would reject
              value: "{{ sub $grace $stop.delaySeconds }}"
            - name: RINGCACHE_BOOTSTRAP_EXPECT
              valueFrom:
                configMapKeyRef: {name: {{ $name }}, key: bootstrap-expect}
            - name: RINGCACHE_CLUSTER_SECRET_FILE
              value: /etc/ringcache/cluster-secret
            {{- if .Values.auth.enabled }}
            - name: RINGCACHE_REQUIREPASS_FILE  # cachectl reads it too
              value: /etc/ringcache/password
            - name: RINGCACHE_REQUIREPASS_EXTRA_FILE
              value: /etc/ringcache/extra-password
            {{- end }}
            {{- with .Values.auth.user }}
            - {name: RINGCACHE_USER, value: {{ quote . }}}
            {{- end }}
            {{- if $tls }}
            # For cachectl.
            - {name: RINGCACHE_CACERT, value: /etc/ringcache-tls/ca.crt}
            - {name: RINGCACHE_CERT, value: /etc/ringcache-tls/tls.crt}
            - {name: RINGCACHE_KEY, value: /etc/ringcache-tls/tls.key}
            - {name: RINGCACHE_SNI, value: {{ include "ringcache.serverName" . | quote }}}
            {{- end }}
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - {name: redis, containerPort: 7000}
            - {name: shard, containerPort: 12500}
            - {name: bus, containerPort: 17000}  # also UDP; a second entry with this number would break patches
            - {name: http, containerPort: 8000}
            {{- if (.Values.sentinel).enabled }}
            - {name: sentinel, containerPort: 26379}
            {{- end }}
          # Paces rolling updates and evictions: it succeeds once all slots are replicated again. It also succeeds
          # while the node restores waiting slots from its journal, so that its timeout never interrupts that.
          startupProbe:
            httpGet: {path: "/readyz?scope=startup", port: http, scheme: {{ $scheme }}}
            {{- toYaml .Values.startupProbe | nindent 12 }}
          # The same as /ready, which an older image lacks.
          readinessProbe:
            httpGet: {path: "/readyz?scope=node", port: http, scheme: {{ $scheme }}}
            {{- toYaml .Values.readinessProbe | nindent 12 }}
          livenessProbe:
            httpGet: {path: /healthz, port: http, scheme: {{ $scheme }}}
            {{- toYaml .Values.livenessProbe | nindent 12 }}
          lifecycle:
            preStop:
              exec:
                command: [cachectl, prestop, "--delay={{ $stop.delaySeconds }}s"{{ with $stop.drainSeconds }}, "--timeout={{ . }}s"{{ end }}]
          terminationMessagePolicy: FallbackToLogsOnError
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
          securityContext:
            {{- toYaml .Values.securityContext | nindent 12 }}
          # No subPath: the kubelet would not update the files when a Secret changes.
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: credentials, mountPath: /etc/ringcache, readOnly: true}
            {{- if $tls }}
            - {name: tls, mountPath: /etc/ringcache-tls, readOnly: true}
            {{- end }}
            {{- if .Values.auth.aclSecret }}
            - {name: acl, mountPath: /etc/ringcache-acl, readOnly: true}
            {{- end }}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
        {{- with .Values.extraContainers }}
        {{- include "ringcache.extraContainers" (list $ .) | nindent 8 }}
        {{- end }}
      volumes:
        - name: credentials  # one volume, so that the two passwords change at once
          projected:
            defaultMode: 288  # 0440
            sources:
              - secret:
                  name: {{ include "ringcache.secret" . | quote }}
                  items:
                    - {key: {{ .Values.auth.existingSecretClusterSecretKey | default "cluster-secret" | quote }}, path: cluster-secret}
                    {{- if .Values.auth.enabled }}
                    - {key: {{ include "ringcache.passwordKey" . | quote }}, path: password}
              - secret:
                  name: {{ include "ringcache.secret" . | quote }}
                  optional: true
                  items: [{key: extra-password, path: extra-password}]
                    {{- end }}
        {{- if $tls }}
        - {{ include "ringcache.tlsVolume" . | nindent 10 | trim }}
        {{- end }}
        {{- with .Values.auth.aclSecret }}
        - name: acl
          secret:
            secretName: {{ quote . }}
            defaultMode: 288
            items: [{key: {{ $.Values.auth.aclSecretKey | default "users.acl" | quote }}, path: users.acl}]
        {{- end }}
        {{- if not .Values.volume.enabled }}
        - name: data
          emptyDir: {}
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  {{- if .Values.volume.enabled }}
  persistentVolumeClaimRetentionPolicy:
    whenScaled: {{ .Values.volume.whenScaled }}
    whenDeleted: {{ .Values.volume.whenDeleted | default (include "ringcache.defaultWhenDeleted" .) }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.volume.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.volume.size | default (include "ringcache.defaultVolumeSize" .) | quote }}
  {{- end }}
