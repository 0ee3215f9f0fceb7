{{- $tests := .Values.tests | default dict }}
{{- /* kubectl does not know hooks, and would run the tests in the output of `helm template` at once. */}}
{{- if ternary $tests.enabled (include "ringcache.seesCluster" .) (kindIs "bool" $tests.enabled) }}
{{- /* The image has no redis-cli. So cachectl imports an append-only file with one command, and reads the key back. */}}
{{- $aof := "*5\r\n" }}
{{- range list "SET" "ringcache:helm-test" "ok" "EX" "300" }}{{ $aof = printf "%s$%d\r\n%s\r\n" $aof (len .) . }}{{ end }}
{{- $file := dict "path" "test.aof" "fieldRef" (dict "fieldPath" "metadata.annotations['ringcache/commands']") }}
{{- /* The check of memory would refuse a cache that is full, as it should be. */}}
{{- $steps := list
  (dict "name" "health" "arguments" (printf "wait, --nodes=%d, --timeout=2m" (int .Values.nodes)) "volume" (dict "name" "data" "emptyDir" dict))
  (dict "name" "write" "arguments" "import, test.aof, --merge, --verify, --skip-check=memory" "commands" $aof
    "volume" (dict "name" "data" "downwardAPI" (dict "items" (list $file)))) }}
{{- range $order, $step := $steps }}
{{- $annotations := dict "helm.sh/hook" "test" "helm.sh/hook-weight" (toString $order) "helm.sh/hook-delete-policy" "before-hook-creation" }}
{{- with $step.commands }}{{ $_ := set $annotations "ringcache/commands" . }}{{ end }}
---
apiVersion: v1
kind: Pod
metadata:
  name: {{ include "ringcache.name" $ | trunc 51 | trimSuffix "-" }}-test-{{ $step.name }}
  namespace: {{ $.Release.Namespace | quote }}
  labels:
    {{- include "ringcache.podLabels" (list $ "ringcache-test" dict) | nindent 4 }}
  annotations:
    {{- merge $annotations ($tests.podAnnotations | default dict) | toYaml | nindent 4 }}
spec:
  {{- include "ringcache.cachectlPod" (set (set $step "root" $) "resources" $tests.resources) | nindent 2 }}
{{- end }}
{{- end }}
