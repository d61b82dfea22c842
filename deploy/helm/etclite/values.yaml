# All values with their defaults. The table in README.md and the descriptions in values.schema.json are generated from this file.

image:
  # Required. Repository that holds a release image (see docs/operations/installation.md).
  repository: null
  # Image tag. Defaults to the chart's appVersion.
  tag: ""
  # Image digest, such as sha256:.... Takes precedence over the tag.
  digest: ""
  # Always, IfNotPresent or Never.
  pullPolicy: IfNotPresent
  # Image pull Secrets: [{name: ...}].
  pullSecrets: []

# Number of members. With Raft, 3 tolerate one failure and 5 tolerate two; change it by one at a time. With sharedLog, 2 are enough.
replicas: 3
# With `auto`, members join, and rejoin after losing their data, automatically. `new` and `existing` behave as in etcd.
initialClusterState: auto
# Token that distinguishes this cluster from others. Defaults to NAMESPACE.NAME. Do not change it after installation.
initialClusterToken: ""
# Release revision in which an upgrade may restart a member while another is down. It has no effect on other revisions.
forceUpgradeRevision: 0
# Replaces the object name that is derived from the release name and the chart name.
fullnameOverride: ""
# Namespace of all objects. Defaults to the release namespace.
namespaceOverride: ""

sharedLog:
  # Keep the log in PostgreSQL and run a Deployment without volumes: postgres://USER@HOST/DATABASE, without a password. Empty selects Raft.
  url: ""
  # Secret with the password of the database user.
  passwordSecret: ""
  # Key of the password in that Secret.
  passwordKey: password
  # Secret with the CA that signed the database's certificate. Defaults to the system's CAs.
  caSecret: ""
  # Key of the CA certificate in that Secret.
  caKey: ca.crt
  # Set it if the primary address of a Pod is an IPv6 address.
  ipv6: false

auth:
  # Secret with the password of the root user. If set, authentication is enabled before the first client is served.
  rootPasswordSecret: ""
  # Key of the password in that Secret.
  rootPasswordKey: password

tls:
  clients:
    # Secret with tls.crt, tls.key and ca.crt. Enables TLS on the client port.
    secretName: ""
    # Reject clients that do not present a certificate signed by ca.crt.
    requireCertificate: false
  members:
    # Require mutual TLS on the peer port. Without it, any Pod that reaches the port can read all data. Cannot change after installation.
    enabled: true
    # Secret with tls.crt, tls.key and ca.crt for the peer port. If empty, cert-manager or the chart generates one.
    secretName: ""
  certManager:
    # cert-manager issuer, such as {name: ca, kind: ClusterIssuer}. It issues the certificates whose secretName is empty.
    issuerRef: {}
    # Additional DNS names for the certificate of the client port.
    dnsNames: []

networkPolicy:
  # Create a NetworkPolicy that admits only members to the peer port.
  enabled: true
  # NetworkPolicy peers that may reach the client port. Empty admits all sources.
  clientsFrom: []
  # NetworkPolicy peers that may reach the metrics port. Empty admits all sources.
  metricsFrom: []

backup:
  # Target of continuous backups: s3://bucket/prefix, or the path of a shared volume. Empty disables backups.
  to: ""
  # Secret with the key backup.key, written by `etclite utl keygen`. Empty disables the encryption of backups.
  keySecret: ""
  # Maximum backup lag (RPO) while the target is reachable. Defaults to 10s.
  delay: ""
  # Interval between snapshots. Defaults to 24h.
  snapshotInterval: ""
  # How long recovery points are kept. Defaults to 168h.
  retention: ""
  # What members do about missing or corrupt data: automatic, manual or off. By default they repair their databases, rejoin their peers and restore the backup.
  recovery: ""
  s3:
    # Secret with the keys AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY. Leave it empty to use the role of the service account.
    credentialsSecret: ""
    # Region of the bucket.
    region: ""
    # Endpoint URL of an S3-compatible server. Leave it empty for Amazon S3.
    endpoint: ""

restore:
  # Restore each member from a backup before it starts, and suspend backups. Follow the procedure in README.md.
  enabled: false
  # Backup to restore from. Defaults to backup.to.
  from: ""
  # Additional flags of `etclite utl restore`, such as --to-revision=1234. Without them, the latest recovery point is restored.
  args: []

serviceAccount:
  # Create a ServiceAccount for the members. It has no permissions in the Kubernetes API.
  create: true
  # Name of the ServiceAccount. Defaults to the name of the StatefulSet or Deployment if create is true.
  name: ""
  # Annotations of the created ServiceAccount, such as eks.amazonaws.com/role-arn.
  annotations: {}

persistence:
  # Give each member a PersistentVolumeClaim. Without one, all data is lost if a majority of the Pods is deleted at once.
  enabled: true
  # Size of each volume. Cannot change after installation.
  size: 8Gi
  # Storage class. Defaults to the cluster's default class. Cannot change after installation.
  storageClassName: ""

# Name of the data directory on each member's volume. Change it only as part of a restore.
dataDirectory: data

service:
  # Type of the client Service: ClusterIP, NodePort or LoadBalancer.
  type: ClusterIP
  # Annotations of the client Service.
  annotations: {}

metrics:
  # Annotate the Pods with prometheus.io/scrape, port and path.
  annotations: false
  serviceMonitor:
    # Create a ServiceMonitor for the Prometheus Operator.
    enabled: false
    # Labels by which Prometheus selects the ServiceMonitor.
    labels: {}

# Container resources. A member sizes its caches and queues for the memory limit, which should be at least 128Mi.
resources:
  requests: { cpu: 100m, memory: 128Mi }
  limits: { memory: 1Gi }

spread:
  # Spread members across nodes: DoNotSchedule requires it, ScheduleAnyway prefers it.
  nodes: ScheduleAnyway
  # Spread members across zones: DoNotSchedule or ScheduleAnyway.
  zones: ScheduleAnyway

# Additional server flags, such as --quota-backend-bytes=8589934592. A flag replaces the chart's variable for the same setting.
extraArgs: []
# Additional environment variables, as in a container's `env`. A variable replaces the chart's variable of the same name.
extraEnv: []
# Additional Secrets and ConfigMaps with environment variables, as in a container's `envFrom`.
extraEnvFrom: []
# Additional Pod volumes, for example a ConfigMap with a CA bundle.
extraVolumes: []
# Mounts of the additional volumes.
extraVolumeMounts: []
# Additional init containers, which run before the server. They can mount the volume `data`.
extraInitContainers: []

# Additional Pod labels.
podLabels: {}
# Additional Pod annotations.
podAnnotations: {}
# Node selector of the Pods.
nodeSelector: {}
# Tolerations of the Pods.
tolerations: []
# Affinity rules of the Pods.
affinity: {}
# Priority class of the Pods.
priorityClassName: ""
# Pod security context. On platforms that assign user IDs (OpenShift), set runAsUser, runAsGroup and fsGroup to null.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }
# Time allowed for a member to stop: a pause of 5 s (at most half of this time), then about a second for leadership transfer and shutdown, and up to 5 s for a snapshot.
terminationGracePeriodSeconds: 30
