{{- define "ringcache.backupName" -}}
{{ include "ringcache.name" . | trunc 45 | trimSuffix "-" }}-backup
{{- end }}

{{/* A running schedule keeps its number of generations, for which its claim was sized. */}}
{{- define "ringcache.backupKeep" -}}
{{- $keep := 3 }}
{{- with lookup "batch/v1" "CronJob" .Release.Namespace (include "ringcache.backupName" .) }}
  {{- $keep = 1 }}
  {{- range (first .spec.jobTemplate.spec.template.spec.containers).env }}
    {{- if eq .name "RINGCACHE_BACKUP_KEEP" }}{{ $keep = .value }}{{ end }}
  {{- end }}
{{- end }}
{{- .Values.backup.keep | default $keep | int }}
{{- end }}

{{/* The template of a pod that runs cachectl on the backup claim. Takes a list of the root context and the arguments. */}}
{{- define "ringcache.backupPod" -}}
{{- $arguments := last . }}
{{- with first . }}
{{- $backup := .Values.backup }}
{{- $keep := include "ringcache.backupKeep" . }}
{{- /* Not --strict and --keep, which an older image would reject. */}}
{{- $env := list `{name: RINGCACHE_STRICT, value: "yes"}` }}
{{- if ne $keep "1" }}
  {{- $env = append $env (printf "{name: RINGCACHE_BACKUP_KEEP, value: %q}" $keep) }}
{{- end }}
{{- $claim := dict "claimName" ($backup.existingClaim | default (include "ringcache.backupName" .)) -}}
metadata:
  # Not the nodes' labels: the Services would list this pod, and new nodes would wait for it.
  labels:
    {{- include "ringcache.podLabels" (list . "ringcache-backup" $backup.podLabels) | nindent 4 }}
  {{- with $backup.podAnnotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- include "ringcache.cachectlPod" (dict "root" . "name" "backup" "arguments" $arguments "env" $env "resources" $backup.resources
    "volume" (dict "name" "backups" "persistentVolumeClaim" $claim)) | nindent 2 }}
{{- end }}
{{- end }}
