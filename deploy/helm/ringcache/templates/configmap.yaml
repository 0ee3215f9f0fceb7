apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "ringcache.metadata" . | nindent 2 }}
data:
  # At most 3, so that a larger cluster also forms while a pod is pending, or after `kubectl scale` has shrunk it.
  # Every pod in DNS must answer in any case.
  bootstrap-expect: {{ .Values.nodes | default 3 | min 3 | quote }}
