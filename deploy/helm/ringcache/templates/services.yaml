apiVersion: v1
kind: Service
metadata:
  {{- include "ringcache.metadata" . | nindent 2 }}
  {{- with .Values.service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector:
    {{- include "ringcache.selector" . | nindent 4 }}
  ports:
    - {name: redis, port: {{ .Values.service.port }}, targetPort: redis}
    {{- if (.Values.sentinel).enabled }}
    - {name: sentinel, port: 26379, targetPort: sentinel}
    {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "ringcache.name" . }}-headless
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "ringcache.labels" . | nindent 4 }}
    app.kubernetes.io/component: headless
spec:
  clusterIP: None
  # Nodes find each other here before they are ready. If DNS hid unready members, new pods could form a second cluster.
  publishNotReadyAddresses: true
  selector:
    {{- include "ringcache.selector" . | nindent 4 }}
  ports:
    - {name: redis, port: 7000, targetPort: redis}
    - {name: shard, port: 12500, targetPort: shard}
    - {name: bus, port: 17000, targetPort: bus}
    - {name: http, port: 8000, targetPort: http}
    {{- if (.Values.sentinel).enabled }}
    - {name: sentinel, port: 26379, targetPort: sentinel}
    {{- end }}
