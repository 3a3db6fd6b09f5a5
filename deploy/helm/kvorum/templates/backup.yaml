{{- if .Values.backup.enabled }}
{{- $name := printf "%s-backup" (include "kvorum.fullname" .) }}
{{- $backup := .Values.backup }}
{{- $hasAccess := or $backup.credentialsSecret $backup.roleArn $backup.serviceAccountAnnotations $backup.extraEnv }}
{{- if not $hasAccess }}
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
            {{- with $backup.region }}
            - { name: AWS_REGION, value: {{ quote . }} }
            {{- end }}
            {{- with $backup.endpoint }}
            - { name: AWS_ENDPOINT_URL, value: {{ quote . }} }
            {{- end }}
            {{- if $backup.credentialsSecret }}
            {{- range list "AWS_ACCESS_KEY_ID" "AWS_SECRET_ACCESS_KEY" "AWS_SESSION_TOKEN" }}
            - name: {{ . }}
              valueFrom:
                secretKeyRef:
                  name: {{ quote $backup.credentialsSecret }}
                  key: {{ . }}
                  optional: {{ eq . "AWS_SESSION_TOKEN" }}
            {{- end }}
            {{- end }}
            {{- with $backup.roleArn }}
            - { name: AWS_ROLE_ARN, value: {{ quote . }} }
            - { name: AWS_WEB_IDENTITY_TOKEN_FILE, value: /identity/token }
            {{- end }}
            {{- with $backup.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          resources:
            {{- toYaml $backup.resources | nindent 12 }}
          volumeMounts:
            - { name: spool, mountPath: /data }
            - { name: tmp, mountPath: /tmp }
            {{- if .Values.tls.enabled }}
            - { name: tls, mountPath: /tls, readOnly: true }
            {{- end }}
            {{- if $backup.encryptionSecret }}
            - { name: encryption, mountPath: /encryption, readOnly: true }
            {{- end }}
            {{- if $backup.roleArn }}
            - { name: identity, mountPath: /identity, readOnly: true }
            {{- end }}
      volumes:
        - { name: spool, emptyDir: { sizeLimit: {{ $backup.spoolSize }} } }
        - { name: tmp, emptyDir: {} }
        {{- if .Values.tls.enabled }}
        - name: tls
          secret:
            secretName: {{ quote .Values.tls.existingSecret }}
            items: [{ key: ca.crt, path: ca.crt }]
        {{- end }}
        {{- with $backup.encryptionSecret }}
        - { name: encryption, secret: { secretName: {{ quote . }} } }
        {{- end }}
        {{- if $backup.roleArn }}
        - name: identity
          projected:
            sources:
              - serviceAccountToken: { audience: sts.amazonaws.com, path: token }
        {{- end }}
{{- end }}
