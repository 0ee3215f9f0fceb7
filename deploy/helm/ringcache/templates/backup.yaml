{{- if (.Values.backup).enabled }}
{{- $backup := .Values.backup }}
{{- $service := include "ringcache.name" . }}
{{- $name := printf "%s-backup" ($service | trunc 45 | trimSuffix "-") }}
{{- $tls := (.Values.tls).existingSecret }}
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
        metadata:
          # Not the nodes' labels: the Services would list this pod, and new nodes would wait for it.
          labels:
            app.kubernetes.io/name: ringcache-backup
            app.kubernetes.io/instance: {{ .Release.Name | quote }}
        spec:
          restartPolicy: Never
          automountServiceAccountToken: false
          enableServiceLinks: false
          {{- $optional := pick .Values "imagePullSecrets" "nodeSelector" "tolerations" }}
          {{- range $field, $value := merge $optional (dict "securityContext" .Values.podSecurityContext) }}
          {{- if $value }}
          {{- dict $field $value | toYaml | nindent 10 }}
          {{- end }}
          {{- end }}
          containers:
            - name: backup
              image: {{ include "ringcache.image" . | quote }}
              imagePullPolicy: {{ .Values.image.pullPolicy }}
              command: [cachectl, backup, /data/ringcache.rdb]
              env:
                - {name: RINGCACHE_ADDR, value: "{{ $service }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}:{{ .Values.service.port }}"}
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
                {{- toYaml . | nindent 16 }}
              {{- end }}
              securityContext:
                {{- toYaml .Values.securityContext | nindent 16 }}
              volumeMounts:
                - {name: backups, mountPath: /data}
                {{- if .Values.auth.enabled }}
                - {name: credentials, mountPath: /etc/ringcache, readOnly: true}
                {{- end }}
                {{- if $tls }}
                - {name: tls, mountPath: /etc/ringcache-tls, readOnly: true}
                {{- end }}
          volumes:
            - name: backups
              persistentVolumeClaim: {claimName: {{ $backup.existingClaim | default $name | quote }}}
            {{- if .Values.auth.enabled }}
            - name: credentials
              secret:
                secretName: {{ include "ringcache.secret" . | quote }}
                defaultMode: 288  # 0440
                items: [{key: password, path: password}]
            {{- end }}
            {{- with $tls }}
            - name: tls
              secret:
                secretName: {{ quote . }}
                defaultMode: 288
                items: [{key: tls.crt, path: tls.crt}, {key: tls.key, path: tls.key}, {key: ca.crt, path: ca.crt}]
            {{- end }}
{{- end }}
