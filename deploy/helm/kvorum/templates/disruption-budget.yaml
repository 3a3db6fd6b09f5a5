apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "kvorum.fullname" . }}
  labels:
    {{- include "kvorum.labels" . | nindent 4 }}
spec:
  # Keep this at 1 for any cluster size: any two pods may hold two of the three replicas of a shard.
  maxUnavailable: 1
  selector:
    matchLabels: { {{ include "kvorum.selector" . }} }
