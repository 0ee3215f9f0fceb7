{{/* The most that a node can hold, in bytes, or 0 if that is unknown. */}}
{{- define "ringcache.memory" -}}
{{- $maxmemory := include "ringcache.scalar" .Values.maxmemory | upper }}
{{- $quantity := regexReplaceAll "([KMG])B$" $maxmemory "${1}i" | trimSuffix "B" }}
{{- $quantity = regexReplaceAll "K$" $quantity "k" }}
{{- $limit := ((.Values.resources).limits).memory }}
{{- $request := ((.Values.resources).requests).memory }}
{{- include "ringcache.bytes" ($limit | default (ternary $request $quantity (regexMatch "^0+[a-zA-Z]*$" $quantity)) | default 0) }}
{{- end }}

{{/*
The pod's grace period in seconds. The hook and the shutdown give up only after a time without progress, so each may
also take the time to copy the node's memory. That is reckoned at 50 MB/s, as in cachectl doctor.
*/}}
{{- define "ringcache.gracePeriod" -}}
{{- $stop := .Values.termination }}
{{- $hookIdleSeconds := 600 }}{{/* the default timeout of cachectl prestop */}}
{{- $waits := add $stop.delaySeconds ($stop.drainSeconds | default $hookIdleSeconds) $stop.shutdownSeconds }}
{{- $copy := divf (include "ringcache.memory" .) 52428800 | ceil | int64 }}
{{- $seconds := .Values.terminationGracePeriodSeconds | default (add $waits (mul 2 $copy) 30) | int64 }}
{{- if lt $seconds $waits }}
  {{- fail (printf "terminationGracePeriodSeconds must be at least %d, or a pod could be killed before its handoff: raise it, or lower termination.drainSeconds and termination.shutdownSeconds" $waits) }}
{{- end }}
{{- $seconds }}
{{- end }}
