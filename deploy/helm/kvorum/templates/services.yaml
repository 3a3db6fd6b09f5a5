{{- $name := include "kvorum.fullname" . -}}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels:
    {{- include "kvorum.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  {{- with .Values.service.ipFamilyPolicy }}
  ipFamilyPolicy: {{ . }}
  {{- end }}
  selector: { {{ include "kvorum.selector" . }} }
  ports:
    - { name: redis, port: 6379, targetPort: redis }
    - { name: http, port: 8379, targetPort: http }
    {{- if .Values.sentinel.enabled }}
    - { name: sentinel, port: 26379, targetPort: sentinel }
    {{- end }}
---
# A headless service that gives each pod a DNS name, and lists all pods for --join and Prometheus.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-nodes
  labels:
    {{- include "kvorum.labelsWith" (list . (dict "app.kubernetes.io/component" "nodes")) | nindent 4 }}
spec:
  clusterIP: None
  # No pod is ready until a quorum has formed, so pods must find each other before they are ready.
  publishNotReadyAddresses: true
  selector: { {{ include "kvorum.selector" . }} }
  ports:
    - { name: peers, port: 16379, targetPort: peers }
    - { name: http, port: 8379, targetPort: http }
    {{- if .Values.sentinel.enabled }}
    - { name: sentinel, port: 26379, targetPort: sentinel }
    {{- end }}
