{{- if ((.Values.tls).certManager).enabled }}
{{- $options := .Values.tls.certManager }}
{{- $name := include "ringcache.name" . }}
{{- $namespace := .Release.Namespace }}
{{- $domain := printf "%s.svc.%s" $namespace .Values.clusterDomain }}
{{- $hosts := list }}
{{- range list $name (print $name "-headless") }}
  {{- $hosts = concat $hosts (list . (printf "%s.%s" . $namespace) (printf "%s.%s.svc" . $namespace) (printf "%s.%s" . $domain)) }}
{{- end }}
{{- $hosts = concat $hosts (list (printf "*.%s-headless.%s" $name $domain) "localhost" (include "ringcache.serverName" .)) }}
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  {{- include "ringcache.metadata" . | nindent 2 }}
spec:
  secretName: {{ include "ringcache.tlsSecret" . }}
  commonName: {{ $name }}
  dnsNames:
    {{- concat $hosts ($options.extraDnsNames | default list) | uniq | toYaml | nindent 4 }}
  # Nodes present the certificate to each other as clients too.
  usages: [digital signature, server auth, client auth]
  privateKey: {algorithm: ECDSA, size: 256}
  {{- range $field, $value := pick $options "duration" "renewBefore" }}
  {{- if $value }}
  {{ $field }}: {{ $value }}
  {{- end }}
  {{- end }}
  {{- with .Values.commonLabels }}
  secretTemplate:
    labels: {{ toJson . }}
  {{- end }}
  issuerRef: {{ $options.issuerRef | default (dict "name" (print $name "-ca")) | toJson }}
{{- if not $options.issuerRef }}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: {{ $name }}-root
  namespace: {{ $namespace | quote }}
  labels:
    {{- include "ringcache.labels" . | nindent 4 }}
spec:
  selfSigned: {}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $name }}-ca
  namespace: {{ $namespace | quote }}
  labels:
    {{- include "ringcache.labels" . | nindent 4 }}
spec:
  isCA: true
  secretName: {{ $name }}-ca
  commonName: {{ $name }} CA
  duration: 87600h  # ten years, like the CA of cachectl cert
  # With the same key, certificates from before and after a renewal are valid under either version of the CA.
  privateKey: {algorithm: ECDSA, size: 256, rotationPolicy: Never}
  {{- with .Values.commonLabels }}
  secretTemplate:
    labels: {{ toJson . }}
  {{- end }}
  issuerRef: {name: {{ $name }}-root}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: {{ $name }}-ca
  namespace: {{ $namespace | quote }}
  labels:
    {{- include "ringcache.labels" . | nindent 4 }}
spec:
  ca: {secretName: {{ $name }}-ca}
{{- end }}
{{- end }}
