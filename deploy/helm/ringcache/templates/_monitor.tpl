{{/* The alerts in deploy/prometheus need one job per cluster, with a name that begins with "ringcache". */}}
{{- define "ringcache.job" -}}
ringcache/{{ .Release.Namespace }}/{{ .Release.Name }}
{{- end }}

{{/* The endpoints of a monitor. Takes a list of the root context and the value's name, serviceMonitor or podMonitor. */}}
{{- define "ringcache.endpoints" -}}
{{- $value := last . }}
{{- with first . }}
{{- $monitor := get .Values $value -}}
- port: http
  interval: {{ $monitor.interval | default "15s" }}
  {{- if include "ringcache.tlsSecret" . }}
  scheme: https
  tlsConfig:
    serverName: {{ include "ringcache.serverName" . | quote }}
    ca:
      secret: {name: {{ include "ringcache.tlsSecret" . | quote }}, key: {{ get (include "ringcache.tlsKeys" . | fromYaml) "ca.crt" | quote }}}
    {{- if $monitor.clientCertSecret }}
    cert:
      secret: {name: {{ $monitor.clientCertSecret | quote }}, key: tls.crt}
    keySecret: {name: {{ $monitor.clientCertSecret | quote }}, key: tls.key}
    {{- else if eq "yes" (get (include "ringcache.settings" . | fromJson) "tls-auth-clients") }}
      {{- fail (printf "with settings.tls-auth-clients, Prometheus needs a certificate: set %s.clientCertSecret" $value) }}
    {{- end }}
  {{- end }}
  {{- if $monitor.basicAuthSecret }}
  basicAuth:
    username: {name: {{ $monitor.basicAuthSecret | quote }}, key: username}
    password: {name: {{ $monitor.basicAuthSecret | quote }}, key: password}
  {{- else if .Values.auth.user }}
    {{- fail (printf "with auth.user, Prometheus needs a user too: set %s.basicAuthSecret" $value) }}
  {{- else if .Values.auth.enabled }}
  authorization:
    credentials: {name: {{ include "ringcache.secret" . | quote }}, key: {{ include "ringcache.passwordKey" . | quote }}}
  {{- end }}
  relabelings:
    - {action: replace, targetLabel: job, replacement: {{ include "ringcache.job" . | quote }}}
    - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
{{- end }}
{{- end }}
