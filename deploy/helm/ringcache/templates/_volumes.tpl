{{/* The size in the running StatefulSet, if there is one. It cannot change. */}}
{{- define "ringcache.liveVolumeSize" -}}
{{- $live := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "ringcache.name" .) }}
{{- with dig "spec" "volumeClaimTemplates" list $live }}{{ (first .).spec.resources.requests.storage }}{{ end }}
{{- end }}

{{/* The size for a new StatefulSet, or nothing if it is unknown. A journal takes up to three times the node's data. */}}
{{- define "ringcache.neededVolumeSize" -}}
{{- $memory := toString ((.Values.resources).limits).memory }}
{{- if not (.Values.persistence).enabled }}1Gi
{{- else if regexMatch "^[0-9]+[MGT]i?$" $memory }}{{ mul 3 (regexFind "^[0-9]+" $memory | atoi) }}{{ regexFind "[MGT]i?$" $memory }}
{{- end }}
{{- end }}

{{- define "ringcache.defaultVolumeSize" -}}
{{ include "ringcache.liveVolumeSize" . | default (include "ringcache.neededVolumeSize" .) }}
{{- end }}

{{/* A Kubernetes quantity in bytes. */}}
{{- define "ringcache.bytes" -}}
{{- $units := dict "m" 1e-3 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 }}
{{- $unit := regexFind "[A-Za-z]+$" (toString .) }}
{{- mulf (toString . | trimSuffix $unit | float64) (get $units $unit | default 1) | int64 }}
{{- end }}

{{/* Advice if the running StatefulSet gives new pods too small a volume for a journal. An explicit size is not judged. */}}
{{- define "ringcache.smallVolumes" -}}
{{- $have := include "ringcache.liveVolumeSize" . }}
{{- $need := include "ringcache.neededVolumeSize" . }}
{{- $judged := and (.Values.persistence).enabled $have (not .Values.volume.size) }}
{{- $small := or (not $need) (lt (include "ringcache.bytes" $have | int64) (include "ringcache.bytes" $need | int64)) }}
{{- if and $judged $small -}}
new pods get volumes of {{ $have }}, and persistence needs {{ $need | default "three times maxmemory" }}.
Enlarge each claim, run `kubectl -n {{ .Release.Namespace }} delete statefulset {{ include "ringcache.name" . }} --cascade=orphan`, which keeps the pods,
and repeat this upgrade with --set zoneSource={{ include "ringcache.zoneSource" . | replace "values" "none" }}{{ if not $need }},volume.size=SIZE{{ end }}. To keep the size, set volume.size={{ $have }}.
{{- end }}
{{- end }}

{{/* Refuses to turn persistence on with small volumes. A release that already has it only gets a warning. */}}
{{- define "ringcache.validateVolumeSize" -}}
{{- $live := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "ringcache.name" .) }}
{{- if not (dig "spec" "template" dict $live | toJson | contains "--appendonly=yes") }}
  {{- with include "ringcache.smallVolumes" . }}{{ fail . }}{{ end }}
{{- end }}
{{- end }}

{{/*
Omitting persistence.enabled keeps the journals, so it also keeps the policy that protects their volumes. Under
`helm template` there may be journals that the chart cannot see.
*/}}
{{- define "ringcache.defaultWhenDeleted" -}}
{{- $name := include "ringcache.name" . }}
{{- $live := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- if kindIs "bool" (.Values.persistence).enabled }}{{ ternary "Retain" "Delete" .Values.persistence.enabled }}
{{- else if $live }}{{ dig "spec" "persistentVolumeClaimRetentionPolicy" "whenDeleted" "Retain" $live }}
{{- else if lookup "v1" "PersistentVolumeClaim" .Release.Namespace (printf "data-%s-0" $name) }}Retain
{{- else if include "ringcache.seesCluster" . }}Delete
{{- else }}Retain
{{- end }}
{{- end }}
