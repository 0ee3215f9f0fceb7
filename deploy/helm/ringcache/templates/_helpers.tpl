{{/* At most 52 characters: the StatefulSet controller appends a hash, and puts the result into a label. */}}
{{- define "ringcache.name" -}}
{{- $name := ternary .Release.Name (printf "%s-ringcache" .Release.Name) (contains "ringcache" .Release.Name) -}}
{{- .Values.fullnameOverride | default $name | replace "." "-" | trunc 52 | trimSuffix "-" -}}
{{- end }}

{{- define "ringcache.selector" -}}
app.kubernetes.io/name: ringcache
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "ringcache.labels" -}}
{{ include "ringcache.labelsWith" (list . dict) }}
{{- end }}

{{/* An object's labels. Takes a list of the root context and further labels, which override commonLabels. */}}
{{- define "ringcache.labelsWith" -}}
{{- $more := last . | default dict }}
{{- with first . }}
{{- $own := dict "app.kubernetes.io/version" .Chart.AppVersion "app.kubernetes.io/managed-by" .Release.Service
  "helm.sh/chart" (printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_") }}
{{- mergeOverwrite dict (.Values.commonLabels | default dict) $own (include "ringcache.selector" . | fromYaml) $more | toYaml }}
{{- end }}
{{- end }}

{{- define "ringcache.metadata" -}}
{{ include "ringcache.metadataWith" (list . dict) }}
{{- end }}

{{/* Takes the arguments of ringcache.labelsWith. */}}
{{- define "ringcache.metadataWith" -}}
name: {{ include "ringcache.name" (first .) }}
namespace: {{ (first .).Release.Namespace | quote }}
labels:
  {{- include "ringcache.labelsWith" . | nindent 2 }}
{{- end }}

{{/* A pod's labels. Takes a list of the root context, its app.kubernetes.io/name, and the user's labels for it. */}}
{{- define "ringcache.podLabels" -}}
{{- $root := first . }}
{{- $own := dict "app.kubernetes.io/name" (index . 1) "app.kubernetes.io/instance" $root.Release.Name }}
{{- mergeOverwrite dict ($root.Values.commonLabels | default dict) (last . | default dict) $own | toYaml }}
{{- end }}

{{- define "ringcache.secret" -}}
{{ .Values.auth.existingSecret | default (include "ringcache.name" .) }}
{{- end }}

{{/* Empty under `helm template`: only there does looking up a list return nothing at all. */}}
{{- define "ringcache.seesCluster" -}}
{{- if lookup "apps/v1" "StatefulSet" .Release.Namespace "" }}true{{ end }}
{{- end }}

{{- define "ringcache.serviceAccount" -}}
{{ .Values.serviceAccount.name | default (ternary (include "ringcache.name" .) "default" .Values.serviceAccount.create) }}
{{- end }}

{{/* A value as cached expects it. YAML reads yes and no as booleans, and Helm prints large numbers with an exponent. */}}
{{- define "ringcache.scalar" -}}
{{- if kindIs "bool" . }}{{ ternary "yes" "no" . }}
{{- else if kindIs "float64" . }}{{ int64 . }}
{{- else }}{{ . }}
{{- end }}
{{- end }}

{{- define "ringcache.serverName" -}}
{{ .Values.tls.serverName | default (printf "%s.%s.svc" (include "ringcache.name" .) .Release.Namespace) }}
{{- end }}

{{/* The value settings as a JSON object of strings, with those for TLS, Sentinel and persistence. Certificates cannot list pod IPs. */}}
{{- define "ringcache.settings" -}}
{{- $all := dict }}
{{- if include "ringcache.tlsSecret" . }}
  {{- $all = dict "tls-cluster" "yes" "tls-auth-clients" "no" "cluster-preferred-endpoint-type" "hostname" }}
{{- end }}
{{- if (.Values.sentinel).enabled }}
  {{- $_ := set $all (ternary "sentinel-port" "sentinel-tls-port" (empty (include "ringcache.tlsSecret" .))) "26379" }}
  {{- $_ := set $all "sentinel-master-names" (.Values.sentinel.masterName | default "mymaster") }}
  {{- $_ := set $all "client-mode" "standalone" }}
  {{- if .Values.sentinel.auth }}
    {{- $_ := set $all "sentinel-requirepass-file" "/etc/ringcache/password" }}
  {{- end }}
{{- end }}
{{- if (.Values.persistence).enabled }}
  {{- $_ := set $all "appendonly" "yes" }}
  {{- $_ := set $all "appendfsync" (include "ringcache.scalar" (dig "appendfsync" "everysec" .Values.persistence)) }}
{{- else if kindIs "bool" (.Values.persistence).enabled }}
  {{- $_ := set $all "appendonly" "no" }}
{{- end }}
{{- range $name, $value := .Values.settings }}
  {{- $_ := set $all $name (include "ringcache.scalar" $value) }}
{{- end }}
{{- if include "ringcache.autoPolicy" . }}
  {{- $_ := set $all "maxmemory-policy" "allkeys-lru" }}
{{- end }}
{{- toJson $all }}
{{- end }}

{{/* Not empty if the nodes choose the policy. Unlike a lookup of the running release, that also works with Argo CD. */}}
{{- define "ringcache.autoPolicy" -}}
{{- if eq (toString (get (.Values.settings | default dict) "maxmemory-policy")) "auto" }}true{{ end }}
{{- end }}

{{/* What happens to keys when a node is full, as far as the values tell. */}}
{{- define "ringcache.evictionNote" -}}
{{- $settings := .Values.settings | default dict }}
{{- $policy := get $settings "maxmemory-policy" | toString | lower }}
{{- $elsewhere := hasKey $settings "config" }}
{{- range .Values.extraEnv }}{{ $elsewhere = or $elsewhere (regexMatch "^RINGCACHE_(MAXMEMORY_POLICY|CONFIG)$" .name) }}{{ end }}
{{- if regexMatch "^0+[a-zA-Z]*$" (toString .Values.maxmemory) -}}
No key is evicted, because maxmemory is 0. A pod that runs out of memory is killed.
{{- else if or (eq $policy "auto") (hasPrefix "allkeys-" $policy) -}}
ANY KEY CAN BE EVICTED when a node is full. For queues, locks or sessions, set settings.maxmemory-policy=noeviction.
{{- else if hasPrefix "volatile-" $policy -}}
Keys with a TTL can be evicted when a node is full. Without such keys, it rejects writes.
{{- else if and $elsewhere (not $policy) -}}
Whether keys can be evicted depends on the maxmemory-policy in your environment or config file.
{{- else -}}
No key is evicted. A full node rejects writes.
{{- end }}
{{- end }}

{{/* Not empty if nothing can give the nodes a password, which the flag --requirepass= would override. */}}
{{- define "ringcache.hasNoPassword" -}}
{{- $given := or .Values.auth.enabled (hasKey (.Values.settings | default dict) "config") }}
{{- range .Values.extraEnv }}{{ $given = or $given (regexMatch "^RINGCACHE_(REQUIREPASS|REQUIREPASS_FILE|CONFIG)$" .name) }}{{ end }}
{{- if not $given }}true{{ end }}
{{- end }}

{{- define "ringcache.tlsCluster" -}}
{{ include "ringcache.settings" . | fromJson | dig "tls-cluster" "no" }}
{{- end }}

{{- define "ringcache.image" -}}
{{- $repository := required "image.repository is required: build the Dockerfile, and push the image to your registry" .Values.image.repository }}
{{- with (.Values.global).imageRegistry }}
  {{- /* Container runtimes take the first component for a host if it has a dot or a port, or is localhost. */}}
  {{- $registry := trimSuffix "/" . }}
  {{- $path := regexReplaceAll "^([^/]*[.:][^/]*|localhost)/" (trimPrefix (print $registry "/") $repository) "" }}
  {{- $repository = printf "%s/%s" $registry $path }}
{{- end }}
{{- $repository }}
{{- with .Values.image.digest }}@{{ . }}
{{- else }}:{{ include "ringcache.scalar" (.Values.image.tag | default .Chart.AppVersion) }}
{{- end }}
{{- end }}

{{/* The field imagePullSecrets of a pod, if there are any. Parent charts give the global ones as names or as objects, singly or in a list. */}}
{{- define "ringcache.pullSecrets" -}}
{{- $all := .Values.imagePullSecrets | default list }}
{{- $global := (.Values.global).imagePullSecrets | default list }}
{{- range ternary $global (list $global) (kindIs "slice" $global) }}
  {{- $all = append $all (ternary (dict "name" .) . (kindIs "string" .)) }}
{{- end }}
{{- with uniq $all }}{{ dict "imagePullSecrets" . | toYaml }}{{ end }}
{{- end }}

{{/* Rejects values that the schema allows, but with which the cluster would not work. */}}
{{- define "ringcache.validate" -}}
{{- if regexMatch "^([0-9].*|y|n|yes|no|on|off|true|false|null)$" (include "ringcache.name" .) }}
  {{- fail "the name must start with a letter, and not be a YAML keyword: choose another with fullnameOverride" }}
{{- end }}
{{- if and (hasSuffix "%" (toString .Values.maxmemory)) (not ((.Values.resources).limits).memory) }}
  {{- fail "maxmemory is a percentage: set resources.limits.memory, or give maxmemory as a size" }}
{{- end }}
{{- $values := dict "maxmemory" "maxmemory" "node-timeout" "nodeTimeout" "auto-remove-after" "autoRemoveAfter"
  "shutdown-timeout" "termination.shutdownSeconds" "port" "service.port" "bootstrap-expect" "nodes"
  "requirepass" "auth.existingSecret" "requirepass-file" "auth.existingSecret"
  "aclfile" "auth.aclSecret" "user" "auth.aclSecret" "tls-port" "tls.existingSecret" "http-tls" "tls.existingSecret"
  "tls-cert-file" "tls.existingSecret" "tls-key-file" "tls.existingSecret" "tls-ca-cert-file" "tls.existingSecret"
  "sentinel-port" "sentinel.enabled" "sentinel-tls-port" "sentinel.enabled" "sentinel-master-names" "sentinel.masterName"
  "sentinel-requirepass" "sentinel.auth" "sentinel-requirepass-file" "sentinel.auth"
  "cluster-secret" "auth.existingSecret" "cluster-secret-file" "auth.existingSecret" }}
{{- $fixed := list "bind" "dir" "join" "shard-port" "http-port" "http-bind" "cluster-announce-ip" "cluster-announce-port" "cluster-announce-hostname" }}
{{- range $name, $_ := .Values.settings }}
  {{- if hasKey $values $name }}
    {{- fail (printf "settings.%s is managed by the chart: use the value %s" $name (get $values $name)) }}
  {{- else if has $name $fixed }}
    {{- fail (printf "settings.%s is managed by the chart: remove it" $name) }}
  {{- end }}
{{- end }}
{{- range concat (keys (.Values.commonLabels | default dict)) (keys ((.Values.backup).podLabels | default dict)) }}
  {{- if regexMatch "^(app.kubernetes.io/(name|instance|version|managed-by)|helm.sh/chart)$" . }}
    {{- fail (printf "the chart sets the label %s: remove it from commonLabels and backup.podLabels" .) }}
  {{- end }}
{{- end }}
{{- if hasKey (.Values.commonLabels | default dict) "app.kubernetes.io/component" }}
  {{- fail "the chart sets the label app.kubernetes.io/component, which tells its Services apart: remove it from commonLabels" }}
{{- end }}
{{- $persistent := not (empty (.Values.persistence).enabled) }}
{{- if ne $persistent (include "ringcache.settings" . | fromJson | dig "appendonly" "no" | lower | eq "yes") }}
  {{- fail "settings.appendonly is managed by the chart: use the value persistence.enabled" }}
{{- end }}
{{- if and $persistent (not .Values.volume.enabled) }}
  {{- fail "persistence.enabled needs volume.enabled" }}
{{- end }}
{{- if and $persistent (not .Values.volume.size) (not (include "ringcache.defaultVolumeSize" .)) }}
  {{- fail "set volume.size to three times maxmemory" }}
{{- end }}
{{- include "ringcache.validateVolumeSize" . }}
{{- include "ringcache.validateSecrets" . }}
{{- if and (or .Values.auth.aclSecret .Values.auth.user) (not .Values.auth.enabled) }}
  {{- fail "auth.aclSecret and auth.user need auth.enabled" }}
{{- end }}
{{- if (.Values.sentinel).enabled }}
  {{- if ne "standalone" (get (include "ringcache.settings" . | fromJson) "client-mode") }}
    {{- fail "sentinel.enabled needs client-mode standalone: remove settings.client-mode" }}
  {{- else if and .Values.sentinel.auth (not .Values.auth.enabled) }}
    {{- fail "sentinel.auth needs auth.enabled" }}
  {{- end }}
{{- end }}
{{- $live := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "ringcache.name" .) }}
{{- $change := list (dig "metadata" "annotations" "ringcache/tls-cluster" "no" $live) (include "ringcache.tlsCluster" .) }}
{{- if and (dig "status" "replicas" 0 $live) (has "yes" $change) (has "no" $change) }}
  {{- fail "pods with and without TLS could not reach each other: first roll out settings.tls-cluster=optional" }}
{{- end }}
{{- /* Only charts up to 0.4.0 set this annotation. Their pods would not admit one with another timeout. */}}
{{- $timeout := dig "metadata" "annotations" "ringcache/node-timeout" .Values.nodeTimeout $live }}
{{- if and (dig "status" "replicas" 0 $live) (ne $timeout .Values.nodeTimeout) }}
  {{- fail (printf "nodeTimeout cannot change during this upgrade: keep %s, and change it once all pods are upgraded" $timeout) }}
{{- end }}
{{- end }}

{{/*
Takes a list of the root context and the user's containers. One without a securityContext gets the node's, as restricted
Pod Security would otherwise reject the whole pod.
*/}}
{{- define "ringcache.extraContainers" -}}
{{- $default := pick (first .).Values "securityContext" }}
{{- $all := list }}
{{- range last . }}
  {{- $all = append $all (merge (deepCopy .) (ternary dict $default (hasKey . "securityContext"))) }}
{{- end }}
{{- toYaml $all }}
{{- end }}

{{- define "ringcache.antiAffinity" -}}
{{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" (include "ringcache.selector" . | fromYaml)) }}
{{- if eq .Values.antiAffinity "hard" }}
requiredDuringSchedulingIgnoredDuringExecution:
  - {{ toJson $term }}
{{- else }}
preferredDuringSchedulingIgnoredDuringExecution:
  - weight: 100
    podAffinityTerm: {{ toJson $term }}
{{- end }}
{{- end }}

{{/*
The effective zoneSource, or "values" if the user sets the zone. An upgrade never turns zones on by itself: its user may
lack the right to create a ClusterRole, and volumes may pin the pods to uneven zones.
*/}}
{{- define "ringcache.zoneSource" -}}
{{- $own := hasKey (.Values.settings | default dict) "zone" }}
{{- range .Values.extraEnv }}{{ $own = or $own (eq .name "RINGCACHE_ZONE") }}{{ end }}
{{- $live := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "ringcache.name" .) }}
{{- if $own }}values
{{- else if .Values.zoneSource }}{{ .Values.zoneSource }}
{{- else if $live }}{{ dig "metadata" "annotations" "ringcache/zone-source" "none" $live | replace "values" "none" }}
{{- else if semverCompare ">=1.35.0-0" .Capabilities.KubeVersion.Version }}pod
{{- else }}node
{{- end }}
{{- end }}
