{{- if (.Values.backup).enabled }}
{{- $backup := .Values.backup }}
{{- $name := include "ringcache.backupName" . }}
{{- if not $backup.existingClaim }}
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "ringcache.labels" . | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
spec:
  accessModes: [ReadWriteOnce]
  {{- with $backup.storageClass }}
  storageClassName: {{ quote . }}
  {{- end }}
  resources:
    requests:
      storage: {{ $backup.size | default "10Gi" | quote }}
---
{{- if ne "Bound" (lookup "v1" "PersistentVolumeClaim" .Release.Namespace $name | dig "status" "phase" "") }}
{{- $pod := include "ringcache.backupPod" (list . "version") }}
# Some storage binds a claim only when a pod mounts it, and `helm install --wait` waits for that. A hook would run too late.
apiVersion: batch/v1
kind: Job
metadata:
  # A Job's template is immutable, so another template needs another name.
  name: {{ $name }}-bind-{{ sha256sum $pod | trunc 5 }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "ringcache.labels" . | nindent 4 }}
spec:
  template:
    {{- $pod | nindent 4 }}
---
{{- end }}
{{- end }}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "ringcache.labels" . | nindent 4 }}
spec:
  schedule: {{ $backup.schedule | default "0 3 * * *" | quote }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 2
      template:
        {{- include "ringcache.backupPod" (list . "backup, /data/ringcache.rdb") | nindent 8 }}
---
# The Job for a restore is only text, which an operator submits. So no upgrade, rollback or sync can run it.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "ringcache.labels" . | nindent 4 }}
data:
  job: |
    apiVersion: batch/v1
    kind: Job
    metadata:
      name: {{ $name }}-manual
      namespace: {{ .Release.Namespace | quote }}
      # Without the release's labels, so that a GitOps tool does not prune it.
      labels:
        app.kubernetes.io/name: ringcache-backup
        {{- with .Values.commonLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      backoffLimit: 0  # a retry could delete what clients have written since
      template:
        {{- include "ringcache.backupPod" (list . "ARGUMENTS") | nindent 8 }}
{{- end }}
