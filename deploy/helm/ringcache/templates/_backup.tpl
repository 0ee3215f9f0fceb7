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
{{- $service := include "ringcache.name" . }}
{{- $tls := include "ringcache.tlsSecret" . -}}
metadata:
  # Not the nodes' labels: the Services would list this pod, and new nodes would wait for it.
  labels:
    {{- include "ringcache.podLabels" (list . "ringcache-backup" $backup.podLabels) | nindent 4 }}
  {{- with $backup.podAnnotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  restartPolicy: Never
  automountServiceAccountToken: false
  enableServiceLinks: false
  {{- $optional := pick .Values "nodeSelector" "tolerations" }}
  {{- range $field, $value := merge $optional (include "ringcache.pullSecrets" . | fromYaml) (dict "securityContext" .Values.podSecurityContext) }}
  {{- if $value }}
  {{- dict $field $value | toYaml | nindent 2 }}
  {{- end }}
  {{- end }}
  containers:
    - name: backup
      image: {{ include "ringcache.image" . | quote }}
      imagePullPolicy: {{ .Values.image.pullPolicy }}
      command: [cachectl, {{ $arguments }}]
      workingDir: /data
      env:
        - {name: RINGCACHE_ADDR, value: "{{ $service }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}:{{ .Values.service.port }}"}
        {{- $keep := include "ringcache.backupKeep" . }}
        {{- if ne $keep "1" }}
        - {name: RINGCACHE_BACKUP_KEEP, value: {{ quote $keep }}}  # not --keep, which an older image would reject
        {{- end }}
        {{- if .Values.auth.enabled }}
        - {name: RINGCACHE_REQUIREPASS_FILE, value: /etc/ringcache/password}
        {{- end }}
        {{- with .Values.auth.user }}
        - {name: RINGCACHE_USER, value: {{ quote . }}}
        {{- end }}
        {{- if $tls }}
        - {name: RINGCACHE_CACERT, value: /etc/ringcache-tls/ca.crt}
        - {name: RINGCACHE_CERT, value: /etc/ringcache-tls/tls.crt}
        - {name: RINGCACHE_KEY, value: /etc/ringcache-tls/tls.key}
        - {name: RINGCACHE_SNI, value: {{ include "ringcache.serverName" . | quote }}}
        {{- end }}
      terminationMessagePolicy: FallbackToLogsOnError
      {{- with $backup.resources }}
      resources:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      securityContext:
        {{- toYaml .Values.securityContext | nindent 8 }}
      volumeMounts:
        - {name: backups, mountPath: /data}
        - {name: tmp, mountPath: /tmp}
        {{- if .Values.auth.enabled }}
        - {name: credentials, mountPath: /etc/ringcache, readOnly: true}
        {{- end }}
        {{- if $tls }}
        - {name: tls, mountPath: /etc/ringcache-tls, readOnly: true}
        {{- end }}
  volumes:
    - {name: tmp, emptyDir: {}}
    - name: backups
      persistentVolumeClaim: {claimName: {{ $backup.existingClaim | default (include "ringcache.backupName" .) | quote }}}
    {{- if .Values.auth.enabled }}
    - name: credentials
      secret:
        secretName: {{ include "ringcache.secret" . | quote }}
        defaultMode: 288  # 0440
        items: [{key: {{ include "ringcache.passwordKey" . | quote }}, path: password}]
    {{- end }}
    {{- if $tls }}
    - {{ include "ringcache.tlsVolume" . | nindent 6 | trim }}
    {{- end }}
{{- end }}
{{- end }}
