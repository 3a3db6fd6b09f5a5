{{- $restore := .Values.restore | default dict }}
{{- if and $restore.url .Values.backup.enabled (eq (trimSuffix "/" $restore.url) (trimSuffix "/" .Values.backup.url)) }}
{{- fail "A restored cluster is a new cluster, so backup.url must differ from restore.url." }}
{{- end }}
{{- if $restore.run }}
{{- $name := include "kvorum.fullname" . }}
{{- /* No pod can start until restore.run is unset, so the value cannot be left in place. */}}
{{- if ne (int .Values.nodes) 0 }}
{{- fail "restore.run requires nodes: 0. To start the cluster after the restore, set restore.run to false." }}
{{- end }}
{{- range (lookup "v1" "PersistentVolumeClaim" .Release.Namespace "").items }}
{{- if regexMatch (printf "^data-%s-[1-9][0-9]*$" $name) .metadata.name }}
{{- fail (printf "A restore requires a release without volumes, but %s exists. Use another release name." .metadata.name) }}
{{- end }}
{{- end }}
# The StatefulSet later finds this claim by its name. The other pods get the data by replication.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: data-{{ $name }}-0
  labels:
    {{- include "kvorum.labels" . | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    argocd.argoproj.io/compare-options: IgnoreExtraneous
spec:
  {{- include "kvorum.claim" . | nindent 2 }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-restore
  labels:
    {{- include "kvorum.labels" . | nindent 4 }}
spec:
  # The command retries its own requests, and rejects a volume that is not empty.
  backoffLimit: 0
  template:
    metadata:
      labels:
        {{- merge (dict "app.kubernetes.io/name" (printf "%s-restore" $name)) .Values.podLabels | toYaml | nindent 8 }}
    spec:
      restartPolicy: Never
      serviceAccountName: {{ $name }}-backup
      {{- include "kvorum.pod" . | nindent 6 }}
      containers:
        - name: restore
          {{- include "kvorum.container" . | nindent 10 }}
          command:
            - bin/kvorum
            - restore
            - {{ quote $restore.url }}
            - --to=/data
            {{- with $restore.at }}
            - {{ printf "--at=%s" . | quote }}
            {{- end }}
            {{- if .Values.backup.encryptionSecret }}
            - --key-file=/encryption/backup.key
            {{- end }}
            {{- range $restore.extraArgs }}
            - {{ quote . }}
            {{- end }}
          env:
            {{- include "kvorum.backupEnv" . | trim | default "[]" | nindent 12 }}
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - { name: data, mountPath: /data }
            {{- include "kvorum.backupMounts" . | nindent 12 }}
      volumes:
        - { name: data, persistentVolumeClaim: { claimName: data-{{ $name }}-0 } }
        {{- include "kvorum.backupVolumes" . | nindent 8 }}
{{- end }}
