{{- if not .Values.auth.existingSecret }}
{{- $live := lookup "v1" "Secret" .Release.Namespace (include "ringcache.name" .) }}
apiVersion: v1
kind: Secret
metadata:
  {{- include "ringcache.metadata" . | nindent 2 }}
  annotations:
    # Also keeps Helm from deleting the Secret when auth.existingSecret is later set to its name.
    helm.sh/resource-policy: keep
type: Opaque
data:
  cluster-secret: {{ dig "data" "cluster-secret" (randAlphaNum 43 | b64enc) $live | quote }}
  password: {{ .Values.auth.password | default "" | b64enc | default (dig "data" "password" (randAlphaNum 43 | b64enc) $live) | quote }}
{{- end }}
