# The values of the Kvorum chart. See docs/operations/kubernetes.md.

# Defaults that a parent chart can share with all of its subcharts.
global:
  imageRegistry: ""
  imagePullSecrets: []
  storageClass: ""

# Replaces the name of the objects, which is RELEASE-kvorum, or kvorum for a release of that name.
fullnameOverride: ""
# Added to every object, but not to pods.
commonLabels: {}

# There is no published image. Build one from deploy/Dockerfile.
image:
  registry: ""
  repository: kvorum
  # The default is the chart's version.
  tag: ""
  # Takes precedence over the tag.
  digest: ""
  pullPolicy: ""
  pullSecrets: []

# The number of pods. Zero stops the cluster and keeps its data.
nodes: 3
# The number of pods that form the cluster and are never decommissioned: 3, or 1 for development.
bootstrapNodes: 3

# The engine is memory or disk. If it is empty, a volume keeps its engine and a new one uses memory.
engine: ""
# The default is two thirds of the memory limit, or a quarter of it with the disk engine.
maxmemory: ""
# Other settings from docs/reference/configuration.md, such as `maxmemory-policy: allkeys-lru`.
settings: {}
extraEnv: []
extraVolumes: []
extraVolumeMounts: []

# There is no CPU limit, because a throttled leader loses its leader lease.
resources:
  requests: { cpu: "2", memory: 4Gi }
  limits: { memory: 4Gi }

# Kubernetes does not allow changes to these values after the installation.
storage:
  size: 16Gi
  className: ""

auth:
  # If this is empty, the chart generates a Secret, and keeps it on upgrades and on uninstallation.
  existingSecret: ""
  passwordKey: password
  clusterSecretKey: cluster-secret
  # The administrator as whom the preStop hook connects. Here and below, `passwordKey` is a key of
  # the Secret above, and an empty one means `auth.passwordKey`.
  admin: { user: default, passwordKey: "" }

tls:
  enabled: false
  # A Secret with the keys tls.crt, tls.key and ca.crt.
  existingSecret: ""

service:
  type: ClusterIP
  # With PreferDualStack, the Service for clients gets an address of each IP family.
  ipFamilyPolicy: ""
  annotations: {}

sentinel:
  enabled: false
  name: mymaster
  # The key of the Sentinel password in the Secret. If it is empty, no Sentinel password is set.
  passwordKey: sentinel-password

metrics:
  # Both objects require the Prometheus Operator.
  serviceMonitor:
    enabled: false
    labels: {}
    interval: 10s
    # The user needs the permission +info.
    user: default
    passwordKey: ""
  alerts:
    enabled: false
    labels: {}

# A continuous backup to S3-compatible storage.
backup:
  enabled: false
  # For example, s3://bucket/prefix.
  url: ""
  # If this is empty, all recovery points are kept.
  keep: 14d
  region: ""
  # The URL of a service other than Amazon S3, which then also provides STS for `roleArn`, or of a
  # private endpoint of Amazon S3. To choose another STS, set AWS_ENDPOINT_URL_STS in `extraEnv`.
  endpoint: ""
  # A Secret with AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and optionally AWS_SESSION_TOKEN.
  credentialsSecret: ""
  # The role that the pod assumes with a token of its service account, instead of using keys.
  roleArn: ""
  serviceAccountAnnotations: {}
  # A Secret whose key backup.key was created by `kvorum backup --new-key`.
  encryptionSecret: ""
  # The user needs the permission +kv.backup.
  user: default
  passwordKey: ""
  # The limit of the temporary volume for files that are waiting to be uploaded.
  spoolSize: 16Gi
  resources:
    requests: { cpu: 250m, memory: 512Mi }
    limits: { memory: 1Gi }
  extraEnv: []
  extraVolumes: []
  extraVolumeMounts: []

# Creates the cluster from a backup. The restore uses the region, endpoint, credentials, encryption
# key, variables and volumes under `backup`, even if that is not enabled.
restore:
  # An S3 URL, or a path in one of `backup.extraVolumes`. If it is set, the pods never form an empty
  # cluster. It restores nothing without `run`, so leave it in place.
  url: ""
  # For example, "2026-03-01 12:03:07Z". The default is the newest recovery point.
  at: ""
  # Other flags of `kvorum restore`, such as --expiries=moved.
  extraArgs: []
  # Runs the Job that restores. It requires `nodes: 0`.
  run: false

# With required, each pod needs a separate host. Use preferred for development.
antiAffinity: required
# The backup and the restore also use these five values.
nodeSelector: {}
tolerations: []
priorityClassName: ""
podLabels: {}
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 1000
  runAsGroup: 1000
  fsGroup: 1000
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }
podAnnotations: {}
# The time for which an updated pod must be ready before the update continues.
minReadySeconds: 30
# The time that the preStop hook has to move replicas away, or to wait for other nodes.
terminationGracePeriodSeconds: 3600
