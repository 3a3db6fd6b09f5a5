{{/*
The name of the StatefulSet, and the prefix of all other names. Kubernetes cannot create the pods of
a StatefulSet whose name has more than 52 characters, and the backup's name adds 7.
*/}}
{{- define "kvorum.fullname" -}}
{{- $scoped := eq .Release.Name .Chart.Name | ternary .Chart.Name (printf "%s-%s" .Release.Name .Chart.Name) -}}
{{- $name := .Values.fullnameOverride | default $scoped -}}
{{- if not (regexMatch "^[a-z]([-a-z0-9]{0,43}[a-z0-9])?$" $name) -}}
{{- fail (printf "The name %q must start with a letter and have at most 45 lowercase letters, digits and hyphens. Set fullnameOverride." $name) -}}
{{- end -}}
{{- $name -}}
{{- end -}}

{{- define "kvorum.secretName" -}}
{{- .Values.auth.existingSecret | default (include "kvorum.fullname" .) -}}
{{- end -}}

{{/* The DNS name of the Service for clients. */}}
{{- define "kvorum.host" -}}
{{- include "kvorum.fullname" . }}.{{ .Release.Namespace }}.svc
{{- end -}}

{{/*
A StatefulSet's selector is immutable, and existing clusters select by this label only. Its value is
therefore the full name, which separates releases without a second label.
*/}}
{{- define "kvorum.selector" -}}
app.kubernetes.io/name: {{ include "kvorum.fullname" . }}
{{- end -}}

{{/* The labels of an object. Arguments: the root context, and additional labels. */}}
{{- define "kvorum.labelsWith" -}}
{{- $root := first . -}}
{{- $own := dict "app.kubernetes.io/name" (include "kvorum.fullname" $root) "app.kubernetes.io/instance" $root.Release.Name -}}
{{- merge $own (last .) $root.Values.commonLabels | toYaml -}}
{{- end -}}

{{- define "kvorum.labels" -}}
{{- include "kvorum.labelsWith" (list . dict) -}}
{{- end -}}

{{/* The fields of a container that select its image and restrict its privileges. */}}
{{- define "kvorum.container" -}}
{{- $image := .Values.image -}}
{{- $name := list ($image.registry | default .Values.global.imageRegistry) $image.repository | compact | join "/" -}}
image: {{ $name }}{{ if $image.digest }}@{{ $image.digest }}{{ else }}:{{ $image.tag | default .Chart.AppVersion }}{{ end }}
{{- with $image.pullPolicy }}
imagePullPolicy: {{ . }}
{{- end }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }
{{- end -}}

{{/* The fields that the pods of the nodes and of the backup have in common. */}}
{{- define "kvorum.pod" -}}
enableServiceLinks: false
securityContext:
  {{- toYaml .Values.podSecurityContext | nindent 2 }}
{{- with concat (.Values.global.imagePullSecrets | default list) .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ if kindIs "string" . }}{{ quote . }}{{ else }}{{ quote .name }}{{ end }}
  {{- end }}
{{- end }}
{{- range $field := list "nodeSelector" "tolerations" "priorityClassName" }}
{{- with get $.Values $field }}
{{ $field }}: {{ toJson . }}
{{- end }}
{{- end }}
{{- end -}}

{{/* A reference to a key of the Secret. Arguments: the root context, and the key. */}}
{{- define "kvorum.secretKey" -}}
{{- $root := first . -}}
{ name: {{ include "kvorum.secretName" $root | quote }}, key: {{ last . | default $root.Values.auth.passwordKey | quote }} }
{{- end -}}

{{/* The maxmemory setting. It is empty if the container has no memory limit and no request. */}}
{{- define "kvorum.maxmemory" -}}
{{- $resources := .Values.resources -}}
{{- $memory := ($resources.limits).memory | default ($resources.requests).memory -}}
{{- if .Values.maxmemory -}}
{{- .Values.maxmemory -}}
{{- else if $memory -}}
{{- $text := toJson $memory | trimAll "\"" -}}
{{- $units := dict "" 1 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 -}}
{{- $mebibytes := divf (mulf (regexFind "^[0-9.]+" $text) (get $units (regexFind "[A-Za-z]*$" $text))) 1048576 | int64 -}}
{{- if lt $mebibytes 128 -}}
{{- fail (printf "A node cannot run in %s bytes of memory. Set at least 128Mi in resources." $text) -}}
{{- end -}}
{{- eq .Values.engine "disk" | ternary (div $mebibytes 4) (div (mul $mebibytes 2) 3) }}mb
{{- end -}}
{{- end -}}

{{/* The text of a setting. YAML reads yes and no as booleans, and Go prints 1000000 as 1e+06. */}}
{{- define "kvorum.settingText" -}}
{{- if kindIs "bool" . }}{{ ternary "yes" "no" . }}{{ else if kindIs "string" . }}{{ . }}{{ else }}{{ toJson . }}{{ end -}}
{{- end -}}

{{/* The specification of the PersistentVolumeClaim of a node. */}}
{{- define "kvorum.claim" -}}
accessModes: [ReadWriteOnce]
{{- with .Values.storage.className | default .Values.global.storageClass }}
storageClassName: {{ quote . }}
{{- end }}
resources:
  requests: { storage: {{ .Values.storage.size }} }
{{- end -}}
