{{- if .Values.serviceMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  {{- include "ringcache.metadataWith" (list . .Values.serviceMonitor.labels) | nindent 2 }}
spec:
  selector:
    matchLabels:
      {{- include "ringcache.selector" . | nindent 6 }}
      app.kubernetes.io/component: headless
  endpoints:
    - port: http
      interval: {{ .Values.serviceMonitor.interval }}
      {{- if include "ringcache.tlsSecret" . }}
      scheme: https
      tlsConfig:
        serverName: {{ include "ringcache.serverName" . | quote }}
        ca:
          secret: {name: {{ include "ringcache.tlsSecret" . | quote }}, key: {{ get (include "ringcache.tlsKeys" . | fromYaml) "ca.crt" | quote }}}
        {{- if .Values.serviceMonitor.clientCertSecret }}
        cert:
          secret: {name: {{ .Values.serviceMonitor.clientCertSecret | quote }}, key: tls.crt}
        keySecret: {name: {{ .Values.serviceMonitor.clientCertSecret | quote }}, key: tls.key}
        {{- else if eq "yes" (get (include "ringcache.settings" . | fromJson) "tls-auth-clients") }}
          {{- fail "with settings.tls-auth-clients, Prometheus needs a certificate: set serviceMonitor.clientCertSecret" }}
        {{- end }}
      {{- end }}
      {{- if .Values.serviceMonitor.basicAuthSecret }}
      basicAuth:
        username: {name: {{ .Values.serviceMonitor.basicAuthSecret | quote }}, key: username}
        password: {name: {{ .Values.serviceMonitor.basicAuthSecret | quote }}, key: password}
      {{- else if .Values.auth.user }}
        {{- fail "with auth.user, Prometheus needs a user too: set serviceMonitor.basicAuthSecret" }}
      {{- else if .Values.auth.enabled }}
      authorization:
        credentials: {name: {{ include "ringcache.secret" . | quote }}, key: {{ include "ringcache.passwordKey" . | quote }}}
      {{- end }}
      relabelings:
        # The alerts in deploy/prometheus need one job per cluster, with a name that begins with "ringcache".
        - {action: replace, targetLabel: job, replacement: "ringcache/{{ .Release.Namespace }}/{{ .Release.Name }}"}
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
{{- end }}
