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
    {{- include "ringcache.endpoints" (list . "serviceMonitor") | nindent 4 }}
{{- end }}
