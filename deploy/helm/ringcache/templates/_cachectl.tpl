{{/*
The spec of a pod that runs cachectl once, up to the end of its container's usual fields. Takes a dictionary of the root
context, the container's name, arguments and resources, and a service account if it needs the API server.
*/}}
{{- define "ringcache.cachectlOnce" -}}
{{- with .root -}}
restartPolicy: Never
automountServiceAccountToken: {{ not (empty $.account) }}
{{- with $.account }}
serviceAccountName: {{ quote . }}
{{- end }}
enableServiceLinks: false
{{- $optional := pick .Values "nodeSelector" "tolerations" }}
{{- range $field, $value := merge $optional (include "ringcache.pullSecrets" . | fromYaml) (dict "securityContext" .Values.podSecurityContext) }}
{{- if $value }}
{{- dict $field $value | toYaml | nindent 0 }}
{{- end }}
{{- end }}
containers:
  - name: {{ $.name }}
    image: {{ include "ringcache.image" . | quote }}
    imagePullPolicy: {{ .Values.image.pullPolicy }}
    command: [cachectl, {{ $.arguments }}]
    terminationMessagePolicy: FallbackToLogsOnError
    {{- with $.resources }}
    resources:
      {{- toYaml . | nindent 6 }}
    {{- end }}
    securityContext:
      {{- toYaml .Values.securityContext | nindent 6 }}
{{- end }}
{{- end }}

{{/*
The spec of a pod that runs cachectl once, through the Service. Takes the dictionary of ringcache.cachectlOnce, with env
and the volume for its working directory.
*/}}
{{- define "ringcache.cachectlPod" -}}
{{- with .root }}
{{- $service := include "ringcache.name" . }}
{{- $tls := include "ringcache.tlsSecret" . -}}
{{ include "ringcache.cachectlOnce" $ }}
    workingDir: /data
    env:
      - {name: RINGCACHE_ADDR, value: "{{ $service }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}:{{ .Values.service.port }}"}
      {{- range $.env }}
      - {{ . }}
      {{- end }}
      {{- if .Values.auth.enabled }}
      - {name: RINGCACHE_REQUIREPASS_FILE, value: /etc/ringcache/password}
      {{- end }}
      {{- with .Values.auth.user }}
      - {name: RINGCACHE_USER, value: {{ quote . }}}
      {{- end }}
      {{- if $tls }}
      - {name: RINGCACHE_CACERT, value: /etc/ringcache-tls/ca.crt}
      - {name: RINGCACHE_CERT, value: /etc/ringcache-tls/tls.crt}
      - {name: RINGCACHE_KEY, value: /etc/ringcache-tls/tls.key}
      - {name: RINGCACHE_SNI, value: {{ include "ringcache.serverName" . | quote }}}
      {{- end }}
    volumeMounts:
      - {name: {{ $.volume.name }}, mountPath: /data}
      - {name: tmp, mountPath: /tmp}
      {{- if .Values.auth.enabled }}
      - {name: credentials, mountPath: /etc/ringcache, readOnly: true}
      {{- end }}
      {{- if $tls }}
      - {name: tls, mountPath: /etc/ringcache-tls, readOnly: true}
      {{- end }}
volumes:
  - {name: tmp, emptyDir: {}}
  - {{ toJson $.volume }}
  {{- if .Values.auth.enabled }}
  - name: credentials
    secret:
      secretName: {{ include "ringcache.secret" . | quote }}
      defaultMode: 288  # 0440
      items: [{key: {{ include "ringcache.passwordKey" . | quote }}, path: password}]
  {{- end }}
  {{- if $tls }}
  - {{ include "ringcache.tlsVolume" . | nindent 4 | trim }}
  {{- end }}
{{- end }}
{{- end }}
