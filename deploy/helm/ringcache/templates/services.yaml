{{- $service := .Values.service }}
{{- if and $service.nodePort (eq $service.type "ClusterIP") }}
  {{- fail "service.nodePort needs service.type NodePort or LoadBalancer" }}
{{- else if and $service.loadBalancerSourceRanges (ne $service.type "LoadBalancer") }}
  {{- fail "service.loadBalancerSourceRanges needs service.type LoadBalancer" }}
{{- end }}
apiVersion: v1
kind: Service
metadata:
  {{- include "ringcache.metadata" . | nindent 2 }}
  {{- with $service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ $service.type }}
  {{- with $service.loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  selector:
    {{- include "ringcache.selector" . | nindent 4 }}
  ports:
    - {name: redis, port: {{ $service.port }}, targetPort: redis{{ with $service.nodePort }}, nodePort: {{ . }}{{ end }}}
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
