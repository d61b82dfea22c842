# Example etclite configuration file, listing every key with its default value. Load it with --config-file; all other
# flags and ETCD_* environment variables are then ignored. The keys are the same as etcd's, except for those marked
# "etclite only". Each key has the name of its flag, unless its comment names a different flag.
#
# Durations are strings such as '10s' or '1h30m'. etcd accepts only integers in nanoseconds, which also work in its keys. Lists
# can also be comma-separated strings. A key without a value keeps its default. To find unknown keys, run
# "etclite check-config --config-file FILE".
#
# A value can refer to environment variables, so that one file serves many devices:
#
#   name: ${DEVICE}
#   initial-cluster-token: ${DEVICE}
#   backup-to: s3://fleet-backups/${DEVICE}
#   memory-limit: ${MEMORY:-128MiB}
#
# See docs/reference/configuration.md for the full reference.

# -------- Member --------

# Human-readable name of this member, as used in --initial-cluster.
name: 'default'

# Path to the data directory.
data-dir: ''

# Path to a dedicated WAL directory, for example on a separate disk.
wal-dir: ''

# Number of applied entries after which the Raft log is compacted.
snapshot-count: 10000

# Interval in milliseconds between the leader's heartbeats (one Raft tick).
heartbeat-interval: 100

# Time in milliseconds without a leader before a member starts an election. At least 5 heartbeat intervals, at most
# 50000.
election-timeout: 1000

# At startup, start an election after one or two heartbeat intervals instead of a full election timeout.
initial-election-tick-advance: true

# URLs to listen on for peer traffic.
listen-peer-urls: 'http://localhost:2380'

# URLs to listen on for client traffic: gRPC and, unless --listen-client-http-urls is set, HTTP.
listen-client-urls: 'http://localhost:2379'

# URLs to listen on for HTTP client traffic only. If set, --listen-client-urls no longer serves HTTP.
listen-client-http-urls: ''

# Maximum number of snapshot files to retain (0: unlimited). [deprecated, no effect]
max-snapshots: 5

# Maximum number of WAL files to retain in addition to those still needed, as far as the disk allows (0: unlimited).
max-wals: 5

# Lock the process's memory to prevent swapping. [no effect: the database is not held in memory]
memory-mlock: false

# Database size in bytes above which writes are rejected (0: 2 GiB; negative: no limit).
quota-backend-bytes: 0

# Freelist type of the bbolt backend: array or map. [no effect: etclite does not use bbolt]
backend-bbolt-freelist-type: 'map'

# Maximum time before the bbolt transaction is committed. [no effect: etclite does not use bbolt]
backend-batch-interval: '0s'

# Maximum number of operations before the bbolt transaction is committed. [no effect: etclite does not use bbolt]
backend-batch-limit: 0

# Maximum number of operations in a transaction.
max-txn-ops: 128

# Maximum size of a client request, in bytes.
max-request-bytes: 1572864

# Maximum number of concurrent streams (in-flight calls) per client connection.
max-concurrent-streams: 4294967295

# Disconnect clients that ping more often than this. With TLS, applies only if --listen-client-http-urls is set.
grpc-keepalive-min-time: '5s'

# Idle time before the server pings a client (0: disabled). With TLS, applies only if --listen-client-http-urls is
# set.
grpc-keepalive-interval: '2h0m0s'

# Time to wait for a ping response before closing the connection (0: disabled).
grpc-keepalive-timeout: '20s'

# Serve the API over HTTP: the JSON gateway (/v3/), WebSockets, Connect and gRPC-web. The console requires it.
enable-grpc-gateway: true

# Close a peer connection that receives no data for this long. At least 5s. (etclite only)
raft-read-timeout: '5s'

# Close a peer connection on which writes are blocked, if the peer is silent for this long. At least 5s. (etclite
# only)
raft-write-timeout: '5s'

# Serve the web console at /console on the client HTTP listeners. (etclite only)
enable-console: true

# Feature gates to enable or disable, as Name=true,Other=false. The available gates are listed separately.
feature-gates: ''

socket-options:
  # Set SO_REUSEPORT on listeners, so that another process can bind the same port. Flag: --socket-reuse-port.
  reuse-port: false

  # Set SO_REUSEADDR on listeners, so that they can bind an address with connections in TIME_WAIT. [no effect:
  # listeners always set SO_REUSEADDR] Flag: --socket-reuse-address.
  reuse-address: false

# -------- Storage --------

# Storage backend: 'sqlite', or 'memory', which loses all data on restart. (etclite only)
storage-backend: 'sqlite'

# Memory for which caches and queues are sized, such as 128MiB. 0 selects the cgroup's limit, or else the host's
# memory. (etclite only)
memory-limit: '0'

# Files with the first keys, roles and users of a new store, in the format of `etclite ctl import`. Applied once.
# (etclite only)
seed-file: []

# -------- Backup --------

# Target of the continuous backup, which the leader writes: a directory or s3://bucket/prefix. (etclite only)
backup-to: ''

# File of age identities (see `etclite utl keygen`). The first encrypts the backup, and all of them decrypt it.
# (etclite only)
backup-key-file: ''

# On data loss: default repairs and can drop a corrupt WAL tail, automatic also restores, manual needs an operator,
# off acts as etcd. (etclite only)
recovery: 'default'

# Maximum backup lag (RPO) while the target is reachable. (etclite only)
backup-delay: '10s'

# Interval between full snapshots. In between, only changes are backed up, and a restore replays them. (etclite
# only)
backup-snapshot-interval: '24h0m0s'

# How long recovery points are retained (0: forever). (etclite only)
backup-retention: '168h0m0s'

# Maximum number of snapshots to retain per cluster, each with the changes that follow it (0: unlimited). (etclite
# only)
backup-keep: 0

# Maximum bytes of WAL retained while the backup is failing. Beyond this, the backup has a gap and resumes with a
# new snapshot. (etclite only)
backup-backlog-bytes: 268435456

# -------- Clustering --------

# Peer URLs of this member to advertise to the rest of the cluster.
initial-advertise-peer-urls: 'http://localhost:2380'

# Initial members for bootstrapping a cluster, as name=URL,name=URL. Once a member has data, it uses the stored
# membership.
initial-cluster: 'default=http://localhost:2380'

# 'new' bootstraps a cluster and 'existing' joins one; both are ignored once the member has data. 'auto' decides at
# each start.
initial-cluster-state: 'new'

# Cluster token for bootstrapping. A unique token per cluster prevents members of different clusters from being
# confused.
initial-cluster-token: 'etcd-cluster'

# Keep the replicated log in PostgreSQL instead of running Raft: postgres://USER@HOST[,HOST]/DATABASE?schema=NAME.
# (etclite only)
shared-log: ''

# File that contains the password for --shared-log. It is read again for each new connection. (etclite only)
shared-log-password-file: ''

# Third vote of a two-member cluster: a key in another etcd, as http(s)://HOST:PORT[,HOST:PORT]/KEY, or
# s3://BUCKET/KEY. (etclite only)
witness: ''

# CA bundle used to verify the certificate of an https --witness. Default: the host's CAs. (etclite only)
witness-cacert: ''

# Client certificate file for an https --witness. (etclite only)
witness-cert: ''

# Private key file for --witness-cert. (etclite only)
witness-key: ''

# User name for an etcd --witness. (etclite only)
witness-user: ''

# File that contains the password of --witness-user. Like the TLS files, it is read again for each connection.
# (etclite only)
witness-password-file: ''

# Client URLs of this member to advertise to clients. Required if --listen-client-urls is set.
advertise-client-urls: 'http://localhost:2379'

# DNS domain whose SRV records list the initial members.
discovery-srv: ''

# Suffix of the SRV service name queried during DNS discovery.
discovery-srv-name: ''

# Reject membership changes that would cause a loss of quorum.
strict-reconfig-check: true

# Enable Raft's pre-vote phase, which prevents a rejoining member from disrupting the cluster.
pre-vote: true

# History retained by auto-compaction: a duration (a bare number means hours) or a number of revisions. 0 disables
# it.
auto-compaction-retention: '0'

# How to interpret --auto-compaction-retention: 'periodic' for a duration, 'revision' for a number of revisions.
auto-compaction-mode: 'periodic'

# Compact the oldest history when the quota or the disk is nearly full, and clear the NOSPACE alarm once space is
# available. (etclite only)
auto-compaction-near-quota: false

# Deprecation stage of the v2 store. Has no effect, because etclite has no v2 store. [deprecated, no effect]
v2-deprecation: 'write-only'

discovery-config:
  # Token that identifies the new cluster in the discovery service. Flag: --discovery-token.
  token: ''

  client:
    # Endpoints of the discovery service (another etcd cluster). Flag: --discovery-endpoints.
    endpoints: []

    # Timeout for connecting to the discovery service. Flag: --discovery-dial-timeout.
    dial-timeout: '2s'

    # Timeout for a request to the discovery service. Flag: --discovery-request-timeout.
    request-timeout: '5s'

    # Interval between keepalive pings to the discovery service. Flag: --discovery-keepalive-time.
    keepalive-time: '2s'

    # Timeout for the discovery service's response to a keepalive ping. Flag: --discovery-keepalive-timeout.
    keepalive-timeout: '6s'

    secure:
      # Connect to the discovery service without TLS. Flag: --discovery-insecure-transport.
      insecure-transport: true

      # Skip verification of the discovery service's certificate. For testing only. Flag:
      # --discovery-insecure-skip-tls-verify.
      insecure-skip-tls-verify: false

      # Client certificate file for the discovery service. Flag: --discovery-cert.
      cert: ''

      # Private key file for --discovery-cert. Flag: --discovery-key.
      key: ''

      # CA bundle used to verify the discovery service's certificate. Flag: --discovery-cacert.
      cacert: ''

    auth:
      # User for the discovery service, as name or name:password. Flag: --discovery-user.
      username: ''

      # Password for the discovery service, if --discovery-user does not include it. Flag: --discovery-password.
      password: ''

# -------- Security --------

# File with the secret from which members derive their certificates and token key (see `etclite init`). Enables
# authentication. (etclite only)
cluster-secret-file: ''

# Name to verify in the certificate of a dialed peer, instead of the host in its peer URL. (etclite only)
peer-server-name: ''

# Validity in years of the certificates generated by --auto-tls and --peer-auto-tls.
self-signed-cert-validity: 1

# TLS 1.2 cipher suites in order of preference, by their Go names (empty: etcd's defaults).
cipher-suites: []

# Origins allowed to call the server from a browser (*: all, but without the browser's certificate or cookie).
cors: '*'

# Hostnames accepted in the Host header of HTTP requests without TLS, on every port (* or empty: all).
host-whitelist: '*'

# Minimum TLS version: TLS1.2 or TLS1.3.
tls-min-version: 'TLS1.2'

# Maximum TLS version: TLS1.2 or TLS1.3 (empty: the latest supported).
tls-max-version: ''

client-transport-security:
  # TLS certificate file for the client listeners. Flag: --cert-file.
  cert-file: ''

  # Private key file for --cert-file. Flag: --key-file.
  key-file: ''

  # Require clients to present a certificate signed by a CA in --trusted-ca-file (mTLS). Flag: --client-cert-auth.
  client-cert-auth: false

  # Certificate file that the server presents when it connects to its own client port (default: --cert-file). Flag:
  # --client-cert-file.
  client-cert-file: ''

  # Private key file for --client-cert-file (default: --key-file). Flag: --client-key-file.
  client-key-file: ''

  # Certificate revocation list (CRL) file for client certificates. (etclite only) Flag: --client-crl-file.
  crl-file: ''

  # Accept only client certificates that are valid for one of these hostnames. Flag: --client-cert-allowed-hostname.
  allowed-hostname: []

  # Accept only client certificates with one of these common names (CN). etcd has only the YAML key. (etclite only)
  # Flag: --client-cert-allowed-cn.
  allowed-cn: []

  # Do not verify a client's address against its certificate on an https metrics URL. etcd has only the YAML key.
  # (etclite only) Flag: --client-skip-client-san-verification.
  skip-client-san-verification: false

  # CA bundle used to verify client certificates. Flag: --trusted-ca-file.
  trusted-ca-file: ''

  # Use an automatically generated, self-signed certificate for client TLS. Flag: --auto-tls.
  auto-tls: false

peer-transport-security:
  # TLS certificate file for peer connections. Flag: --peer-cert-file.
  cert-file: ''

  # Private key file for --peer-cert-file. Flag: --peer-key-file.
  key-file: ''

  # Require peers to present a certificate signed by a CA in --peer-trusted-ca-file (mTLS). Flag:
  # --peer-client-cert-auth.
  client-cert-auth: false

  # Certificate file that this member presents when it connects to peers (default: --peer-cert-file). Flag:
  # --peer-client-cert-file.
  client-cert-file: ''

  # Private key file for --peer-client-cert-file (default: --peer-key-file). Flag: --peer-client-key-file.
  client-key-file: ''

  # CA bundle used to verify peer certificates. Flag: --peer-trusted-ca-file.
  trusted-ca-file: ''

  # Accept only peer certificates with one of these common names (CN). Flag: --peer-cert-allowed-cn.
  allowed-cn: []

  # Accept only peer certificates that are valid for one of these hostnames. Flag: --peer-cert-allowed-hostname.
  allowed-hostname: []

  # Use an automatically generated, self-signed certificate for peer TLS. Flag: --peer-auto-tls.
  auto-tls: false

  # Certificate revocation list (CRL) file for peer certificates. (etclite only) Flag: --peer-crl-file.
  crl-file: ''

  # Do not verify a connecting peer's address against the subject alternative names (SAN) in its certificate. Flag:
  # --peer-skip-client-san-verification.
  skip-client-san-verification: false

# -------- Auth --------

# 'simple', 'jwt,pub-key=...,priv-key=...,sign-method=...', or a pre-shared token (see
# docs/operations/authentication.md).
auth-token: 'simple'

# bcrypt cost factor for password hashes, from 4 to 31. Each increment doubles the hashing time.
bcrypt-cost: 10

# Lifetime in seconds of a simple token after its last use, or of a token issued with --auth-token-persistent.
auth-token-ttl: 300

# Keep auth tokens valid across restarts and changes to roles or other users. Requires JWTs (--auth-token). (etclite
# only)
auth-token-persistent: false

# Enable authentication at startup. A generated root password is printed once or written to a file. (etclite only)
enable-authorization: false

# File containing the password for the root user that --enable-authorization creates. (etclite only)
root-password-file: ''

# -------- Profiling and monitoring --------

# Serve runtime profiles at /debug/pprof/.
enable-pprof: false

# Level of detail of the metrics: 'basic', or 'extensive' to add gRPC latency histograms.
metrics: 'basic'

# Additional URLs on which to serve /metrics and /health.
listen-metrics-urls: ''

# -------- Logging --------

# Logger implementation. Only 'zap' is supported.
logger: 'zap'

# Log destinations: stderr (or 'default'), stdout, systemd/journal, or file paths.
log-outputs: ['default']

# Minimum log level: debug, info, warn, error, panic or fatal.
log-level: 'info'

# Log format: 'json', or 'console' for human-readable output.
log-format: 'json'

# Rotate the log file according to --log-rotation-config-json.
enable-log-rotation: false

# Log rotation settings: file size limit (maxsize, in MB) and retention of rotated files (maxage, in days;
# maxbackups).
log-rotation-config-json: '{"maxsize": 100, "maxage": 0, "maxbackups": 0, "localtime": false, "compress": false}'

# Log a warning if a unary request takes longer than this.
warning-unary-request-duration: '300ms'

# Audit log file, with one JSON line per change: time, user, address and keys. Denied requests are logged to
# NAME.denied.EXT. (etclite only)
audit-log: ''

# Size in MB at which the audit log is rotated. (etclite only)
audit-log-maxsize: 100

# Maximum number of rotated audit log files to retain (0: unlimited). (etclite only)
audit-log-maxbackup: 10

# Delete rotated audit log files older than this many days (0: no age limit). (etclite only)
audit-log-maxage: 0

# -------- Distributed tracing --------

# Export OpenTelemetry spans to a collector.
enable-distributed-tracing: false

# Address of the OpenTelemetry collector (OTLP over gRPC), such as HOST:PORT or unix:///PATH.
distributed-tracing-address: 'localhost:4317'

# Service name reported in spans. Use the same name for all members.
distributed-tracing-service-name: 'etcd'

# Instance ID reported in spans. Use a unique ID for each member.
distributed-tracing-instance-id: ''

# Number of requests to sample per million.
distributed-tracing-sampling-rate: 0

# -------- Features --------

# Interval between corruption checks, which compare the hashes of all members' data (0: disabled).
corrupt-check-time: '0s'

# Interval at which the leader compares the members' compaction hashes.
compact-hash-check-time: '1m0s'

# Maximum number of revisions deleted in one compaction batch.
compaction-batch-limit: 1000

# Pause between compaction batches.
compaction-sleep-interval: '10ms'

# Interval between progress notifications to idle watchers that requested them.
watch-progress-notify-interval: '10m0s'

# Log a warning if applying a request takes longer than this.
warning-apply-duration: '100ms'

# Defragment at startup if that would free at least this many megabytes (0: disabled).
bootstrap-defrag-threshold-megabytes: 0

# Maximum number of learners in the cluster.
max-learners: 1

# Interval at which the leader checks whether a downgrade has completed (0: disabled).
downgrade-check-time: '5s'

# Number of entries retained for lagging followers, in up to 1 GiB of WAL. A follower that lags further may get a
# snapshot.
snapshot-catchup-entries: 5000

# -------- Unsafe --------

# Create a new single-member cluster from this member's data.
force-new-cluster: false

# Disable fsync. Acknowledged writes can be lost if the host crashes or loses power.
unsafe-no-fsync: false
