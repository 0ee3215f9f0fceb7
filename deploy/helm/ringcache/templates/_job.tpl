{{/*
A Job that runs cachectl against the API server, with a service account and a Role of its own. Takes a dictionary of the
root context, the name and annotations of these objects, the Role's only rule, and the container's arguments and env.
*/}}
{{- define "ringcache.apiJob" }}
{{- with .root }}
{{- /* The namespace's default account must not get these rights, because other pods have it too. */}}
{{- $own := or .Values.serviceAccount.create (and .Values.rbac.create (eq (include "ringcache.serviceAccount" .) "default")) }}
{{- $account := ternary $.name (include "ringcache.serviceAccount" .) $own }}
{{- $metadata := dict "name" $.name "namespace" .Release.Namespace "labels" (include "ringcache.labels" . | fromYaml) "annotations" $.annotations }}
{{- if $own }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- toYaml $metadata | nindent 2 }}
{{- end }}
{{- if .Values.rbac.create }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  {{- toYaml $metadata | nindent 2 }}
rules: [{{ toJson $.rule }}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{- toYaml $metadata | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $.name }}}
subjects:
  - {kind: ServiceAccount, name: {{ quote $account }}, namespace: {{ .Release.Namespace | quote }}}
{{- end }}
{{- $pod := include "ringcache.apiPod" (dict "root" . "account" $account "name" "cachectl" "arguments" $.arguments "env" $.env) }}
---
apiVersion: batch/v1
kind: Job
metadata:
  {{- /* A Job's template is immutable, so another template needs another name. Helm also runs hooks in the order of their names. */}}
  {{- set $metadata "name" (printf "%s-%s" $.name (print $pod .Values.rbac.create | sha256sum | trunc 5)) | toYaml | nindent 2 }}
spec:
  backoffLimit: 3
  ttlSecondsAfterFinished: 3600
  template:
    {{- $pod | nindent 4 }}
{{- end }}
{{- end }}

{{/* That Job's pod template. Takes the dictionary of ringcache.cachectlOnce, with env. */}}
{{- define "ringcache.apiPod" -}}
{{- /* A namespace with a quota admits only pods that state their resources. */}}
{{- $resources := dict "cpu" "100m" "memory" "64Mi" -}}
metadata:
  labels:
    {{- include "ringcache.podLabels" (list .root "ringcache-setup" (dict "sidecar.istio.io/inject" "false")) | nindent 4 }}
  annotations: {linkerd.io/inject: disabled}  # a service mesh's sidecar would keep the Job running
spec:
  {{- include "ringcache.cachectlOnce" (set . "resources" (dict "requests" $resources "limits" $resources)) | nindent 2 }}
      {{- with .env }}
      env: [{{ . }}]
      {{- end }}
{{- end }}
