{{- /*
`kubectl scale` makes kubectl an owner of spec.replicas. Helm 4, which applies on the server side, would then report a
conflict for any other number, and no manifest can end that. So in just such an upgrade, a hook removes the other owners.
*/}}
{{- $name := include "ringcache.name" . }}
{{- $live := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- $applies := false }}
{{- $shared := false }}
{{- range dig "metadata" "managedFields" list $live }}
  {{- if eq .manager "helm" }}{{ $applies = or $applies (eq .operation "Apply") }}
  {{- else if hasKey (dig "fieldsV1" "f:spec" dict .) "f:replicas" }}{{ $shared = true }}
  {{- end }}
{{- end }}
{{- $conflicts := and $applies $shared (ne (int .Values.nodes) (dig "spec" "replicas" 0 $live | int)) }}
{{- if and $conflicts .Values.rbac.create }}
  {{- $annotations := dict "helm.sh/hook" "pre-upgrade" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}
  {{- $rule := dict "apiGroups" (list "apps") "resources" (list "statefulsets") "resourceNames" (list $name) "verbs" (list "get" "patch") }}
  {{- $job := printf "%s-scale" ($name | trunc 50 | trimSuffix "-") }}
  {{- include "ringcache.apiJob" (dict "root" . "name" $job "annotations" $annotations "rule" $rule "arguments" (print "kube-reclaim, " $name)) }}
{{- end }}
