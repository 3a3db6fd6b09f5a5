{{- if or .Values.backup.enabled (.Values.restore).run }}
{{- $name := printf "%s-backup" (include "kvorum.fullname" .) }}
{{- $backup := .Values.backup }}
{{- $hasAccess := or $backup.credentialsSecret $backup.roleArn $backup.serviceAccountAnnotations $backup.extraEnv }}
{{- if and (not $hasAccess) (or $backup.enabled (hasPrefix "s3:" .Values.restore.url)) }}
{{- fail "The backup has no credentials. Set backup.credentialsSecret or backup.roleArn." }}
{{- end }}
{{- if and $backup.credentialsSecret $backup.roleArn }}
{{- fail "Set either backup.credentialsSecret or backup.roleArn, but not both." }}
{{- end }}
# The nodes use another account, so they do not get access to the bucket.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  labels:
    {{- include "kvorum.labels" . | nindent 4 }}
  {{- with $backup.serviceAccountAnnotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
automountServiceAccountToken: false
{{- if $backup.enabled }}
---
# A backup allows only one writer. Unlike a Deployment, a StatefulSet never starts a replacement
# before the previous pod has stopped.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels:
    {{- include "kvorum.labels" . | nindent 4 }}
spec:
  replicas: {{ min 1 .Values.nodes }}
  serviceName: {{ $name }}
  # With OrderedReady, an update would not replace a pod that fails because of a wrong value.
  podManagementPolicy: Parallel
  selector:
    matchLabels: { app.kubernetes.io/name: {{ $name }} }
  template:
    metadata:
      labels:
        {{- merge (dict "app.kubernetes.io/name" $name) .Values.podLabels | toYaml | nindent 8 }}
    spec:
      serviceAccountName: {{ $name }}
      # Before it exits, the backup fetches and uploads the latest writes.
      terminationGracePeriodSeconds: 120
      {{- include "kvorum.pod" . | nindent 6 }}
      containers:
        - name: backup
          {{- include "kvorum.container" . | nindent 10 }}
          command:
            - bin/kvorum
            - backup
            - {{ quote $backup.url }}
            - --follow
            - --spool=/data/spool
            - --host={{ include "kvorum.host" . }}
            - --port=6379
            {{- with $backup.keep }}
            - --keep={{ . }}
            {{- end }}
            {{- if ne $backup.user "default" }}
            - --user={{ $backup.user }}
            {{- end }}
            {{- if .Values.tls.enabled }}
            - --cacert=/tls/ca.crt
            {{- end }}
            {{- if $backup.encryptionSecret }}
            - --key-file=/encryption/backup.key
            {{- end }}
          env:
            - name: KVORUM_CLI_AUTH
              valueFrom:
                secretKeyRef: {{ include "kvorum.secretKey" (list . $backup.passwordKey) }}
            {{- include "kvorum.backupEnv" . | trim | nindent 12 }}
          resources:
            {{- toYaml $backup.resources | nindent 12 }}
          volumeMounts:
            - { name: spool, mountPath: /data }
            {{- include "kvorum.backupMounts" . | nindent 12 }}
            {{- if .Values.tls.enabled }}
            - { name: tls, mountPath: /tls, readOnly: true }
            {{- end }}
      volumes:
        - { name: spool, emptyDir: { sizeLimit: {{ $backup.spoolSize }} } }
        {{- include "kvorum.backupVolumes" . | nindent 8 }}
        {{- if .Values.tls.enabled }}
        - name: tls
          secret:
            secretName: {{ quote .Values.tls.existingSecret }}
            items: [{ key: ca.crt, path: ca.crt }]
        {{- end }}
{{- end }}
{{- end }}
