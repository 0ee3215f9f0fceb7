{{- if (.Values.prometheusRule).enabled }}
{{- if not (or .Values.serviceMonitor.enabled (.Values.podMonitor).enabled) }}
  {{- fail "prometheusRule.enabled needs serviceMonitor.enabled or podMonitor.enabled, whose job the alerts select" }}
{{- end }}
{{- $disabled := .Values.prometheusRule.disabledAlerts | default list }}
{{- $unknown := $disabled }}
{{- $job := printf "job=%q" (include "ringcache.job" .) }}
{{- $metric := `\b((?:ringcache|process)_\w+)` }}
{{- $groups := (.Files.Get "files/alerts.yml" | fromYaml).groups }}
{{- range $group := $groups }}
  {{- $rules := list }}
  {{- range $group.rules }}
    {{- /* Each selector gets this release's job. Otherwise, every release would repeat the alerts of all others. */}}
    {{- $expr := replace `job=~"ringcache.*"` $job .expr }}
    {{- $expr = regexReplaceAll (print $metric `\{`) $expr (printf "${1}{%s," $job) }}
    {{- $expr = regexReplaceAll (print $metric `([^\w{]|$)`) $expr (printf "${1}{%s}${2}" $job) }}
    {{- if not (has .alert $disabled) }}{{ $rules = append $rules (set . "expr" $expr) }}{{ end }}
    {{- $unknown = without $unknown .alert }}
  {{- end }}
  {{- $_ := set $group "rules" $rules }}
{{- end }}
{{- with $unknown }}
  {{- fail (printf "prometheusRule.disabledAlerts: there is no alert %s" (first .)) }}
{{- end }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  {{- include "ringcache.metadataWith" (list . .Values.prometheusRule.labels) | nindent 2 }}
spec:
  groups:
    {{- toYaml $groups | nindent 4 }}
{{- end }}
