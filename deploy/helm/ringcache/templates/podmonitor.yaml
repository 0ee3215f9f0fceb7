{{- if (.Values.podMonitor).enabled }}
{{- if .Values.serviceMonitor.enabled }}
  {{- fail "enable either podMonitor or serviceMonitor, or Prometheus would scrape each node twice" }}
{{- end }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  {{- include "ringcache.metadataWith" (list . .Values.podMonitor.labels) | nindent 2 }}
spec:
  selector:
    matchLabels:
      {{- include "ringcache.selector" . | nindent 6 }}
  podMetricsEndpoints:
    {{- include "ringcache.endpoints" (list . "podMonitor") | nindent 4 }}
{{- end }}
