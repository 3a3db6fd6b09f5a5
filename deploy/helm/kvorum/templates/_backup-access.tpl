{{/* The variables and volumes with which both the backup and the restore reach the storage. */}}

{{- define "kvorum.backupEnv" -}}
{{- $backup := .Values.backup -}}
{{- with $backup.region }}
- { name: AWS_REGION, value: {{ quote . }} }
{{- end }}
{{- with $backup.endpoint }}
- { name: AWS_ENDPOINT_URL_S3, value: {{ quote . }} }
{{- /* A compatible server also provides STS, but an endpoint of Amazon S3 does not. */}}
{{- if not (regexMatch `^https?://([^/]+\.)?s3(-fips|-accesspoint|-accelerate)?\.([^/]+\.)?amazonaws\.com(\.cn)?([:/]|$)` (lower .)) }}
- { name: AWS_ENDPOINT_URL, value: {{ quote . }} }
{{- end }}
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
{{- toYaml . | nindent 0 }}
{{- end }}
{{- end -}}

{{- define "kvorum.backupMounts" -}}
{{- $backup := .Values.backup -}}
- { name: tmp, mountPath: /tmp }
{{- if $backup.encryptionSecret }}
- { name: encryption, mountPath: /encryption, readOnly: true }
{{- end }}
{{- if $backup.roleArn }}
- { name: identity, mountPath: /identity, readOnly: true }
{{- end }}
{{- with $backup.extraVolumeMounts }}
{{- toYaml . | nindent 0 }}
{{- end }}
{{- end -}}

{{- define "kvorum.backupVolumes" -}}
{{- $backup := .Values.backup -}}
- { name: tmp, emptyDir: {} }
{{- with $backup.encryptionSecret }}
- { name: encryption, secret: { secretName: {{ quote . }} } }
{{- end }}
{{- if $backup.roleArn }}
- name: identity
  projected:
    sources:
      - serviceAccountToken: { audience: sts.amazonaws.com, path: token }
{{- end }}
{{- with $backup.extraVolumes }}
{{- toYaml . | nindent 0 }}
{{- end }}
{{- end -}}
