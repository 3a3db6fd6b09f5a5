{{- $name := include "kvorum.fullname" . -}}
{{- $selector := include "kvorum.selector" . -}}
{{- $nodes := int .Values.nodes -}}
{{- if and (gt $nodes 0) (lt $nodes (int .Values.bootstrapNodes)) -}}
{{- fail "nodes must be 0, or at least bootstrapNodes. For a new single-node cluster, set both to 1." -}}
{{- end -}}
{{- $stored := lookup "apps/v1" "StatefulSet" .Release.Namespace $name -}}
{{- if $stored -}}
{{- range (first $stored.spec.template.spec.containers).env -}}
{{- if and (eq .name "FOUNDERS") (gt (int .value) (int $.Values.bootstrapNodes)) -}}
{{- fail (printf "bootstrapNodes cannot be lowered from %s, because the cluster could lose its quorum." .value) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- /* A restored release never bootstraps, so a failed restore cannot become an empty cluster. */ -}}
{{- $restoredFrom := (.Values.restore).url | default (dig "metadata" "annotations" "kvorum/restored-from" "" $stored) -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels:
    {{- include "kvorum.labels" . | nindent 4 }}
  {{- with $restoredFrom }}
  annotations: { kvorum/restored-from: {{ quote . }} }
  {{- end }}
spec:
  # Change the cluster size here. If you use `kubectl scale`, the next `kubectl apply` reverts it
  # and decommissions the extra nodes.
  replicas: {{ $nodes }}
  serviceName: {{ $name }}-nodes
  # With OrderedReady, the first pod would wait for a quorum, and the second pod for the first.
  podManagementPolicy: Parallel
  # An update may delete a pod while another one is down. The preStop hook then keeps its node
  # running until the other one is back.
  updateStrategy: { type: RollingUpdate }
  minReadySeconds: {{ int .Values.minReadySeconds }}
  # If a node could not be decommissioned, its volume may still be needed for a quorum.
  persistentVolumeClaimRetentionPolicy: { whenDeleted: Retain, whenScaled: Retain }
  selector:
    matchLabels: { {{ $selector }} }
  template:
    metadata:
      labels:
        {{- merge (fromYaml $selector) .Values.podLabels | toYaml | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      serviceAccountName: {{ $name }}
      # The time that the preStop hook has to move replicas away, or to wait for other nodes.
      terminationGracePeriodSeconds: {{ int .Values.terminationGracePeriodSeconds }}
      {{- include "kvorum.pod" . | nindent 6 }}
      affinity:
        podAntiAffinity:
          {{- if eq .Values.antiAffinity "required" }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: { {{ $selector }} }
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: { {{ $selector }} }
          {{- end }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { {{ $selector }} }
      containers:
        - name: kvorum
          {{- include "kvorum.container" . | nindent 10 }}
          command:
            - sh
            - -c
            - |
              {{- if not $restoredFrom }}
              # Only the initial pods bootstrap, so that later pods never form a second cluster.
              if [ "${POD_NAME##*-}" -lt "$FOUNDERS" ]; then
                export KVORUM_BOOTSTRAP_EXPECT="$FOUNDERS"
              fi
              {{- end }}
              if [ -n "$POD_ZONE" ]; then export KVORUM_ZONE="$POD_ZONE"; fi
              exec bin/kvorum server
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: POD_NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
            - name: POD_IP
              valueFrom: { fieldRef: { fieldPath: status.podIP } }
            # Empty if Kubernetes does not copy this label from the host to the pod.
            - name: POD_ZONE
              valueFrom:
                fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" }
            # The number of pods that bootstrap the cluster. They are never decommissioned.
            - { name: FOUNDERS, value: "{{ int .Values.bootstrapNodes }}" }
            - { name: KVORUM_PORT, value: "6379" }
            - { name: KVORUM_DATA, value: /data }
            - { name: KVORUM_ANNOUNCE, value: "$(POD_NAME).{{ $name }}-nodes.$(POD_NAMESPACE).svc" }
            - { name: KVORUM_JOIN, value: "{{ $name }}-nodes.$(POD_NAMESPACE).svc:16379" }
            # After a scale-down and a scale-up, a pod has the volume of a decommissioned node.
            - { name: KVORUM_REJOIN, value: "yes" }
            {{- with include "kvorum.maxmemory" . }}
            # Adjust this together with the memory limit below.
            - { name: KVORUM_MAXMEMORY, value: {{ quote . }} }
            {{- end }}
            {{- if not (hasKey .Values.settings "shutdown-delay-ms") }}
            # Keeps serving until the Service has stopped routing new connections to this pod.
            - { name: KVORUM_SHUTDOWN_DELAY_MS, value: "5000" }
            {{- end }}
            - name: KVORUM_CLUSTER_SECRET
              valueFrom:
                secretKeyRef: {{ include "kvorum.secretKey" (list . .Values.auth.clusterSecretKey) }}
            - name: KVORUM_REQUIREPASS
              valueFrom:
                secretKeyRef: {{ include "kvorum.secretKey" (list . .Values.auth.passwordKey) }}
            - name: KVORUM_CLI_AUTH
              valueFrom:
                secretKeyRef: {{ include "kvorum.secretKey" (list . .Values.auth.admin.passwordKey) }}
            {{- with .Values.engine }}
            - { name: KVORUM_ENGINE, value: {{ . }} }
            {{- end }}
            {{- if .Values.tls.enabled }}
            - { name: KVORUM_TLS_CERT_FILE, value: /tls/tls.crt }
            - { name: KVORUM_TLS_KEY_FILE, value: /tls/tls.key }
            - { name: KVORUM_TLS_CA_CERT_FILE, value: /tls/ca.crt }
            {{- end }}
            {{- if .Values.sentinel.enabled }}
            - { name: KVORUM_SENTINEL_PORT, value: "26379" }
            - { name: KVORUM_SENTINEL_NAME, value: {{ quote .Values.sentinel.name }} }
            {{- with .Values.sentinel.passwordKey }}
            - name: KVORUM_SENTINEL_PASSWORD
              valueFrom:
                secretKeyRef: {{ include "kvorum.secretKey" (list $ .) }}
            {{- end }}
            {{- end }}
            {{- range $setting, $value := .Values.settings }}
            - name: KVORUM_{{ $setting | upper | replace "-" "_" }}
              value: {{ include "kvorum.settingText" $value | quote }}
            {{- end }}
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - { name: redis, containerPort: 6379 }
            - { name: http, containerPort: 8379 }
            - { name: peers, containerPort: 16379 }
            {{- if .Values.sentinel.enabled }}
            - { name: sentinel, containerPort: 26379 }
            {{- end }}
          # /livez also responds while the node loads its data, so no startup probe is needed.
          livenessProbe:
            httpGet: { path: /livez, port: http{{ if .Values.tls.enabled }}, scheme: HTTPS{{ end }} }
            periodSeconds: 10
            timeoutSeconds: 10
            failureThreshold: 6
            terminationGracePeriodSeconds: 30
          # The probe tolerates failures for longer than an election takes.
          readinessProbe:
            httpGet: { path: /readyz, port: http{{ if .Values.tls.enabled }}, scheme: HTTPS{{ end }} }
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 3
          lifecycle:
            preStop:
              exec:
                command:
                  - sh
                  - -c
                  - >-
                    exec node deploy/kubernetes/before-stop.mjs
                    /var/run/secrets/kubernetes.io/serviceaccount
                    {{- if .Values.tls.enabled }}
                    --host "$KVORUM_ANNOUNCE" --port "$KVORUM_PORT"
                    --cacert "$KVORUM_TLS_CA_CERT_FILE"
                    {{- else }}
                    --host "$POD_IP" --port "$KVORUM_PORT"
                    {{- end }}
                    {{- if ne .Values.auth.admin.user "default" }}
                    --user {{ .Values.auth.admin.user }}
                    {{- end }}
          # Do not set a CPU limit, because a throttled leader loses its leader lease.
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: tmp, mountPath: /tmp }
            {{- if .Values.tls.enabled }}
            - { name: tls, mountPath: /tls, readOnly: true }
            {{- end }}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        - { name: tmp, emptyDir: {} }
        {{- if .Values.tls.enabled }}
        - { name: tls, secret: { secretName: {{ quote .Values.tls.existingSecret }} } }
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        {{- include "kvorum.claim" . | nindent 8 }}
