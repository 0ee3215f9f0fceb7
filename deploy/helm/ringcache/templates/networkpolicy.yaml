{{- if (.Values.networkPolicy).enabled }}
{{- $policy := .Values.networkPolicy }}
{{- $anyClient := dig "allowExternal" true $policy }}
{{- $anyEgress := dig "allowExternalEgress" true $policy }}
{{- if and $policy.extraEgress $anyEgress }}
  {{- fail "networkPolicy.extraEgress needs networkPolicy.allowExternalEgress=false" }}
{{- end }}
{{- $nodes := dict "podSelector" (dict "matchLabels" (include "ringcache.selector" . | fromYaml)) | toJson }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "ringcache.metadata" . | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "ringcache.selector" . | nindent 6 }}
  policyTypes: [Ingress, Egress]
  ingress:
    - from: [{{ $nodes }}]
    - ports:
        - port: 7000
        - port: 12500
        {{- if (.Values.sentinel).enabled }}
        - port: 26379
        {{- end }}
        {{- if not $policy.metricsFrom }}
        - port: 8000
        {{- end }}
      {{- if not $anyClient }}
      from:
        - podSelector:
            matchLabels: { {{- include "ringcache.name" . }}-client: "true"}
        - podSelector:
            matchLabels: {app.kubernetes.io/instance: {{ .Release.Name | quote }}}
            matchExpressions: [{key: app.kubernetes.io/name, operator: In, values: [ringcache-backup, ringcache-test]}]
      {{- end }}
    {{- with $policy.metricsFrom }}
    - ports: [{port: 8000}]
      from: {{ toJson . }}
    {{- end }}
    {{- with $policy.extraIngress }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  egress:
    {{- if $anyEgress }}
    - {}
    {{- else }}
    - to: [{{ $nodes }}]
    # DNS, and the API server for the preStop hook and the zone. No selector finds them in every cluster.
    - ports: [{port: 53, protocol: UDP}, {port: 53}, {port: 443}, {port: 6443}]
    {{- with $policy.extraEgress }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
    {{- end }}
{{- end }}
