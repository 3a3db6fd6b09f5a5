{{- if not .Values.auth.existingSecret }}
{{- $name := include "kvorum.fullname" . }}
{{- $stored := (lookup "v1" "Secret" .Release.Namespace $name).data | default dict }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels:
    {{- include "kvorum.labels" . | nindent 4 }}
  annotations:
    # The volumes outlive the release, so a later installation continues with the same secrets.
    helm.sh/resource-policy: keep
type: Opaque
data:
  {{- range list .Values.auth.passwordKey .Values.auth.clusterSecretKey .Values.sentinel.passwordKey | compact | uniq }}
  {{ quote . }}: {{ get $stored . | default (randAlphaNum 43 | b64enc) | quote }}
  {{- end }}
{{- end }}
