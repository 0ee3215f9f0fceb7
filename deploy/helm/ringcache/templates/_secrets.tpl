{{/* The keys of the Secrets can be chosen. The names of the mounted files are fixed. */}}

{{- define "ringcache.passwordKey" -}}
{{ .Values.auth.existingSecretPasswordKey | default "password" }}
{{- end }}

{{/* The Secret with the nodes' certificate. It is empty if TLS is off. */}}
{{- define "ringcache.tlsSecret" -}}
{{- if ((.Values.tls).certManager).enabled }}{{ include "ringcache.name" . }}-tls
{{- else }}{{ (.Values.tls).existingSecret | default "" }}
{{- end }}
{{- end }}

{{- define "ringcache.tlsKeys" -}}
{{- $tls := .Values.tls | default dict -}}
tls.crt: {{ $tls.certFilename | default "tls.crt" | quote }}
tls.key: {{ $tls.certKeyFilename | default "tls.key" | quote }}
ca.crt: {{ $tls.certCAFilename | default "ca.crt" | quote }}
{{- end }}

{{- define "ringcache.tlsVolume" -}}
{{- $keys := include "ringcache.tlsKeys" . | fromYaml -}}
name: tls
secret:
  secretName: {{ include "ringcache.tlsSecret" . | quote }}
  defaultMode: 288  # 0440
  items:
    {{- range list "tls.crt" "tls.key" "ca.crt" }}
    - {key: {{ get $keys . | quote }}, path: {{ . }}}
    {{- end }}
{{- end }}

{{/* Rejects values about Secrets that would have no effect. */}}
{{- define "ringcache.validateSecrets" -}}
{{- $auth := .Values.auth }}
{{- $tls := .Values.tls | default dict }}
{{- if and (or $auth.password $auth.existingSecretPasswordKey) (not $auth.enabled) }}
  {{- fail "auth.password and auth.existingSecretPasswordKey need auth.enabled" }}
{{- else if and $auth.password $auth.existingSecret }}
  {{- fail "set either auth.password or auth.existingSecret" }}
{{- else if and (or $auth.existingSecretPasswordKey $auth.existingSecretClusterSecretKey) (not $auth.existingSecret) }}
  {{- fail "auth.existingSecretPasswordKey and auth.existingSecretClusterSecretKey need auth.existingSecret" }}
{{- else if and $auth.aclSecretKey (not $auth.aclSecret) }}
  {{- fail "auth.aclSecretKey needs auth.aclSecret" }}
{{- else if and (or $tls.certFilename $tls.certKeyFilename $tls.certCAFilename) (not $tls.existingSecret) }}
  {{- fail "tls.certFilename, tls.certKeyFilename and tls.certCAFilename need tls.existingSecret" }}
{{- else if and ($tls.certManager).enabled $tls.existingSecret }}
  {{- fail "set either tls.certManager.enabled or tls.existingSecret" }}
{{- end }}
{{- end }}
