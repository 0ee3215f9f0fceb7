{{- /*
The credentials are created once, and belong to no revision. So no render, upgrade or rollback can change them.
Helm creates them as a hook, if it sees none. `helm template` sees nothing, so there a Job decides in the cluster.
An image before 0.5.0 cannot run that Job, so each render has new credentials, as with the chart of that time.
*/}}
{{- $name := include "ringcache.name" . }}
{{- $password := .Values.auth.password | default "" }}
{{- $lacksCommand := regexMatch "^v?0[.][1-4][.][0-9]+" (toString .Values.image.tag) }}
{{- if .Values.auth.existingSecret }}
{{- else if not (or (include "ringcache.seesCluster" .) $lacksCommand) }}
  {{- $job := printf "%s-secret" ($name | trunc 50 | trimSuffix "-") }}
  {{- /* Not a Helm hook, which some tools drop from the output. Argo CD runs this one before it prunes anything. */}}
  {{- $annotations := dict "argocd.argoproj.io/hook" "PreSync" }}
  {{- $arguments := printf "kube-secret, %s" $name }}
  {{- range $label, $value := merge (include "ringcache.selector" . | fromYaml) (.Values.commonLabels | default dict) }}
    {{- $arguments = printf "%s, %q" $arguments (printf "--label=%s=%s" $label $value) }}
  {{- end }}
  {{- $env := "" }}
  {{- if $password }}
    {{- $env = printf "{name: RINGCACHE_REQUIREPASS, valueFrom: {secretKeyRef: {name: %s, key: password}}}" $job }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $job }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "ringcache.labels" . | nindent 4 }}
  annotations: {{ toJson $annotations }}
type: Opaque
data:
  password: {{ b64enc $password | quote }}
  {{- end }}
  {{- $rule := dict "apiGroups" (list "") "resources" (list "secrets") "resourceNames" (list $name) "verbs" (list "create" "patch") }}
  {{- include "ringcache.apiJob" (dict "root" . "name" $job "annotations" $annotations "rule" $rule "arguments" $arguments "env" $env) }}
{{- else if $live := lookup "v1" "Secret" .Release.Namespace $name }}
  {{- $accepted := list (dig "data" "password" "" $live) (dig "data" "extra-password" "" $live) }}
  {{- if and $password (not (has (b64enc $password) $accepted)) }}
    {{- fail (printf "the Secret %s has another password than auth.password, and no upgrade changes it: first add the new one as the key extra-password, or set auth.password to an empty string" $name) }}
  {{- end }}
{{- else }}
apiVersion: v1
kind: Secret
metadata:
  {{- include "ringcache.metadata" . | nindent 2 }}
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-weight: "-100"  # before the hooks of a parent chart, which may read it
    helm.sh/hook-delete-policy: hook-failed  # the default would replace a Secret that has appeared meanwhile
type: Opaque
data:
  cluster-secret: {{ randAlphaNum 43 | b64enc | quote }}
  password: {{ $password | default (randAlphaNum 43) | b64enc | quote }}
{{- end }}
