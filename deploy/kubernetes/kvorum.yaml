# Generated from deploy/helm/kvorum. To update: node tools/chart-files.mjs
# Runs Kvorum as a StatefulSet. See docs/operations/kubernetes.md.
# Build an image from deploy/Dockerfile, set `image` in a copy of this file, and then run:
#   kubectl create secret generic kvorum \
#     --from-literal=password=$(openssl rand -hex 16) \
#     --from-literal=cluster-secret=$(openssl rand -hex 32)
#   kubectl apply -f kvorum.yaml
# To grow or shrink the cluster, change `replicas` in your copy and apply it again.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: kvorum
  labels:
    app.kubernetes.io/instance: kvorum
    app.kubernetes.io/name: kvorum
spec:
  # Keep this at 1 for any cluster size: any two pods may hold two of the three replicas of a shard.
  maxUnavailable: 1
  selector:
    matchLabels: { app.kubernetes.io/name: kvorum }
---
# The preStop hook reads the desired number of pods. The account has no other permissions.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: kvorum
  labels:
    app.kubernetes.io/instance: kvorum
    app.kubernetes.io/name: kvorum
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: kvorum
  labels:
    app.kubernetes.io/instance: kvorum
    app.kubernetes.io/name: kvorum
rules:
  - apiGroups: [apps]
    resources: [statefulsets/scale]
    resourceNames: [kvorum]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: kvorum
  labels:
    app.kubernetes.io/instance: kvorum
    app.kubernetes.io/name: kvorum
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: kvorum }
subjects:
  - { kind: ServiceAccount, name: kvorum }
---
apiVersion: v1
kind: Service
metadata:
  name: kvorum
  labels:
    app.kubernetes.io/instance: kvorum
    app.kubernetes.io/name: kvorum
spec:
  type: ClusterIP
  selector: { app.kubernetes.io/name: kvorum }
  ports:
    - { name: redis, port: 6379, targetPort: redis }
    - { name: http, port: 8379, targetPort: http }
---
# A headless service that gives each pod a DNS name, and lists all pods for --join and Prometheus.
apiVersion: v1
kind: Service
metadata:
  name: kvorum-nodes
  labels:
    app.kubernetes.io/component: nodes
    app.kubernetes.io/instance: kvorum
    app.kubernetes.io/name: kvorum
spec:
  clusterIP: None
  # No pod is ready until a quorum has formed, so pods must find each other before they are ready.
  publishNotReadyAddresses: true
  selector: { app.kubernetes.io/name: kvorum }
  ports:
    - { name: peers, port: 16379, targetPort: peers }
    - { name: http, port: 8379, targetPort: http }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: kvorum
  labels:
    app.kubernetes.io/instance: kvorum
    app.kubernetes.io/name: kvorum
spec:
  # Change the cluster size here. If you use `kubectl scale`, the next `kubectl apply` reverts it
  # and decommissions the extra nodes.
  replicas: 3
  serviceName: kvorum-nodes
  # With OrderedReady, the first pod would wait for a quorum, and the second pod for the first.
  podManagementPolicy: Parallel
  # An update may delete a pod while another one is down. The preStop hook then keeps its node
  # running until the other one is back.
  updateStrategy: { type: RollingUpdate }
  minReadySeconds: 30
  # If a node could not be decommissioned, its volume may still be needed for a quorum.
  persistentVolumeClaimRetentionPolicy: { whenDeleted: Retain, whenScaled: Retain }
  selector:
    matchLabels: { app.kubernetes.io/name: kvorum }
  template:
    metadata:
      labels:
        app.kubernetes.io/name: kvorum
    spec:
      serviceAccountName: kvorum
      # The time that the preStop hook has to move replicas away, or to wait for other nodes.
      terminationGracePeriodSeconds: 3600
      enableServiceLinks: false
      securityContext:
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 1000
        runAsNonRoot: true
        runAsUser: 1000
        seccompProfile:
          type: RuntimeDefault
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: { app.kubernetes.io/name: kvorum }
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app.kubernetes.io/name: kvorum }
      containers:
        - name: kvorum
          image: kvorum:0.7.0-dev
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          command:
            - sh
            - -c
            - |
              # Only the initial pods bootstrap, so that later pods never form a second cluster.
              if [ "${POD_NAME##*-}" -lt "$FOUNDERS" ]; then
                export KVORUM_BOOTSTRAP_EXPECT="$FOUNDERS"
              fi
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
            - { name: FOUNDERS, value: "3" }
            - { name: KVORUM_PORT, value: "6379" }
            - { name: KVORUM_DATA, value: /data }
            - { name: KVORUM_ANNOUNCE, value: "$(POD_NAME).kvorum-nodes.$(POD_NAMESPACE).svc" }
            - { name: KVORUM_JOIN, value: "kvorum-nodes.$(POD_NAMESPACE).svc:16379" }
            # After a scale-down and a scale-up, a pod has the volume of a decommissioned node.
            - { name: KVORUM_REJOIN, value: "yes" }
            # Adjust this together with the memory limit below.
            - { name: KVORUM_MAXMEMORY, value: "2730mb" }
            # Keeps serving until the Service has stopped routing new connections to this pod.
            - { name: KVORUM_SHUTDOWN_DELAY_MS, value: "5000" }
            - name: KVORUM_CLUSTER_SECRET
              valueFrom:
                secretKeyRef: { name: "kvorum", key: "cluster-secret" }
            - name: KVORUM_REQUIREPASS
              valueFrom:
                secretKeyRef: { name: "kvorum", key: "password" }
            - name: KVORUM_CLI_AUTH
              valueFrom:
                secretKeyRef: { name: "kvorum", key: "password" }
          ports:
            - { name: redis, containerPort: 6379 }
            - { name: http, containerPort: 8379 }
            - { name: peers, containerPort: 16379 }
          # /livez also responds while the node loads its data, so no startup probe is needed.
          livenessProbe:
            httpGet: { path: /livez, port: http }
            periodSeconds: 10
            timeoutSeconds: 10
            failureThreshold: 6
            terminationGracePeriodSeconds: 30
          # The probe tolerates failures for longer than an election takes.
          readinessProbe:
            httpGet: { path: /readyz, port: http }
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
                    --host "$POD_IP" --port "$KVORUM_PORT"
          # Do not set a CPU limit, because a throttled leader loses its leader lease.
          resources:
            limits:
              memory: 4Gi
            requests:
              cpu: "2"
              memory: 4Gi
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: tmp, mountPath: /tmp }
      volumes:
        - { name: tmp, emptyDir: {} }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 16Gi }
