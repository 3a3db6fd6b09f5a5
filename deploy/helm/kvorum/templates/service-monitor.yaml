{{- if .Values.metrics.serviceMonitor.enabled }}
{{- $name := include "kvorum.fullname" . }}
{{- $monitor := .Values.metrics.serviceMonitor }}
# A ServiceMonitor can read a user name only from a Secret.
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}-metrics
  labels:
    {{- include "kvorum.labels" . | nindent 4 }}
type: Opaque
data:
  user: {{ b64enc $monitor.user | quote }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $name }}
  labels:
    {{- include "kvorum.labelsWith" (list . $monitor.labels) | nindent 4 }}
spec:
  # The headless service also lists the pods that are not ready.
  selector:
    matchLabels:
      {{ include "kvorum.selector" . }}
      app.kubernetes.io/component: nodes
  endpoints:
    - port: http
      path: /metrics
      interval: {{ $monitor.interval }}
      basicAuth:
        username: { name: {{ $name }}-metrics, key: user }
        password: {{ include "kvorum.secretKey" (list . $monitor.passwordKey) }}
      {{- if .Values.tls.enabled }}
      scheme: https
      tlsConfig:
        serverName: {{ include "kvorum.host" . }}
        ca:
          secret: { name: {{ quote .Values.tls.existingSecret }}, key: ca.crt }
      {{- end }}
      relabelings:
        # The alert rules expect this job name.
        - { action: replace, targetLabel: job, replacement: kvorum }
        # A pod keeps its name when it restarts, but not its address.
        - { action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name] }
{{- end }}
