{{- if .Values.metrics.alerts.enabled }}
{{- $name := include "kvorum.fullname" . }}
{{- /*
Many rules aggregate over all nodes, so each metric is restricted to this release. Otherwise, the
leader of one cluster would hide that another cluster has none.
*/}}
{{- $scope := dict "namespace" .Release.Namespace "service" (printf "%s-nodes" $name) }}
{{- $metric := `\b(up|kvorum_\w+|process_\w+)\b(?:\{([^}]*)\})?` }}
{{- $scoped := printf "${1}{namespace=%q,service=%q,${2}}" $scope.namespace $scope.service }}
{{- $file := .Files.Get "files/kvorum-alerts.yml" | fromYaml }}
{{- range $file.groups }}
{{- $rules := list }}
{{- range .rules }}
{{- $_ := set . "expr" (regexReplaceAll $metric .expr $scoped | replace ",}" "}") }}
{{- $_ := set . "labels" (merge .labels $scope) }}
{{- /* A release without nodes is stopped on purpose, for example for a restore. */}}
{{- if or (ne .alert "KvorumClusterDown") (gt (int $.Values.nodes) 0) }}
{{- $rules = append $rules . }}
{{- end }}
{{- end }}
{{- $_ := set . "rules" $rules }}
{{- end }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  labels:
    {{- include "kvorum.labelsWith" (list . .Values.metrics.alerts.labels) | nindent 4 }}
spec:
  {{- toYaml $file | nindent 2 }}
{{- end }}
