# Settings of etclite, with their defaults: a file like this, given with --config-file, stands for all flags and
# ETCD_* variables, which are then ignored. The keys are etcd's, except where it says "etclite only". A key has the name
# of its flag, except where another flag is named.
#
# Durations are texts such as '10s' or '1h30m', or whole numbers of nanoseconds (all that etcd itself takes). Lists may
# also be texts with commas. A key without a value leaves the default. A key that does not exist stops the start.
#
# docs/configuration.md has the whole story.

# -------- Member --------

# The member's name, for people and for --initial-cluster.
name: 'default'

# The folder that holds everything the member must not lose.
data-dir: ''

# Another folder for the Raft log, perhaps on a disk of its own.
wal-dir: ''

# After so many applied entries the older part of the Raft log is let go.
snapshot-count: 10000

# Milliseconds between a leader's heartbeats; Raft's tick.
heartbeat-interval: 100

# Milliseconds without a leader before a member stands for election. At least 5 heartbeats, at most 50000.
election-timeout: 1000

# At a start, wait for one heartbeat or two and not for a whole election timeout before standing.
initial-election-tick-advance: true

# Where to listen for other members.
listen-peer-urls: 'http://localhost:2380'

# Where to listen for clients: gRPC and, unless --listen-client-http-urls is set, HTTP.
listen-client-urls: 'http://localhost:2379'

# Where to listen for HTTP clients only. Takes HTTP away from --listen-client-urls.
listen-client-http-urls: ''

# How many snapshot files to keep (0: all). [deprecated, no effect]
max-snapshots: 5

# How many files of the Raft log to keep beyond those that are needed (0: all).
max-wals: 5

# Keep the process's memory from being swapped out. [no effect: data is not kept in memory as a whole]
memory-mlock: false

# The size the store may reach before writes are refused. 0: 2 GiB; negative: no limit.
quota-backend-bytes: 0

# How bbolt keeps its list of free pages (array or map). [no effect: the store is not bbolt]
backend-bbolt-freelist-type: 'map'

# The longest time before bbolt's transaction is committed. [no effect: the store is not bbolt]
backend-batch-interval: '0s'

# The most operations before bbolt's transaction is committed. [no effect: the store is not bbolt]
backend-batch-limit: 0

# The most operations in one transaction.
max-txn-ops: 128

# The largest request of a client, in bytes.
max-request-bytes: 1572864

# The most streams (calls under way) on one connection.
max-concurrent-streams: 4294967295

# A client that pings more often than this is disconnected (with TLS only if HTTP has a port of its own).
grpc-keepalive-min-time: '5s'

# A connection that was quiet for so long is pinged (0: never; with TLS only if HTTP has a port of its own).
grpc-keepalive-interval: '2h0m0s'

# A connection that leaves a ping unanswered for so long is closed (0: never).
grpc-keepalive-timeout: '20s'

# Serve the API over HTTP: the JSON gateway (/v3/), WebSockets, Connect and gRPC-web. The console needs it.
enable-grpc-gateway: true

# A peer connection that brings nothing for so long is closed. At least 5s. (etclite only)
raft-read-timeout: '5s'

# A peer connection that takes nothing for so long is closed. At least 5s. (etclite only)
raft-write-timeout: '5s'

# Serve the console, a page for browsers, at /console on the clients' HTTP. (etclite only)
enable-console: true

# Switches for unfinished features, as Name=true,Other=false. They are listed at the end.
feature-gates: ''

socket-options:
  # Listen with SO_REUSEPORT: another process may listen on the same port. Flag: --socket-reuse-port.
  reuse-port: false

  # Listen with SO_REUSEADDR: on addresses whose old connections are in TIME_WAIT. [no effect: listeners always have
  # SO_REUSEADDR] Flag: --socket-reuse-address.
  reuse-address: false

# -------- Storage --------

# What keeps the data: 'sqlite', or 'memory', which is empty after a restart. (etclite only)
storage-backend: 'sqlite'

# How much memory SQLite may take for its pages, at most a 64th of the machine's. (etclite only)
storage-cache-bytes: 8388608

# How much may wait in memory for the store, at most a 16th of the machine's; past it, writes wait. (The log has
# it.) (etclite only)
storage-overlay-bytes: 33554432

# -------- Backup --------

# Where the member that leads keeps a backup up to date: a folder, or s3://bucket/prefix. (etclite only)
backup-to: ''

# How much may be missing from the backup, while its place answers. (etclite only)
backup-delay: '10s'

# How often all data go to the backup. In between only the changes do, which a restore has to repeat. (etclite only)
backup-snapshot-interval: '24h0m0s'

# How far back a restore can go (0: without an end). (etclite only)
backup-retention: '168h0m0s'

# At most so many snapshots of a cluster are kept, with the changes behind them (0: any number). (etclite only)
backup-keep: 0

# How much of the Raft log is kept for a backup that cannot be written. Beyond it a time is missing, and a snapshot
# comes next. (etclite only)
backup-backlog-bytes: 268435456

# -------- Clustering --------

# Under which URLs the other members reach this one.
initial-advertise-peer-urls: 'http://localhost:2380'

# The members of a new cluster, as name=URL,name=URL. A member that has data ignores it.
initial-cluster: 'default=http://localhost:2380'

# 'new' to begin a cluster, 'existing' to join one; a member that has data ignores both. 'auto' to find out which at
# each start.
initial-cluster-state: 'new'

# With --initial-cluster-state auto: a member whose data is damaged gets a copy from the others. The damaged data is
# kept aside. (etclite only)
replace-damaged-data: true

# Clusters that begin with different tokens never mistake each other's members for their own.
initial-cluster-token: 'etcd-cluster'

# Under which URLs clients reach this member. Needed when --listen-client-urls is set.
advertise-client-urls: 'http://localhost:2379'

# The DNS domain whose SRV records name the members.
discovery-srv: ''

# A suffix of the service names asked for in DNS.
discovery-srv-name: ''

# Refuse a change of members that would lose the quorum.
strict-reconfig-check: true

# Ask whether an election could be won before holding it, so that a returning member does not disturb.
pre-vote: true

# How much history to keep: a duration (a bare number means hours) or a number of revisions. 0: all of it.
auto-compaction-retention: '0'

# What --auto-compaction-retention counts: 'periodic' time, or 'revision' revisions.
auto-compaction-mode: 'periodic'

# Forget the oldest history when the quota or the disk is nearly full, and end the alarm NOSPACE when there is room.
# (etclite only)
auto-compaction-near-quota: false

# The stage of the v2 store's removal. Has no effect: there is no v2 store. [deprecated, no effect]
v2-deprecation: 'write-only'

discovery-config:
  # The new cluster's token at the discovery service. Flag: --discovery-token.
  token: ''

  client:
    # Addresses of the discovery service (another etcd cluster). Flag: --discovery-endpoints.
    endpoints: []

    # How long connecting to the discovery service may take. Flag: --discovery-dial-timeout.
    dial-timeout: '2s'

    # How long a call to the discovery service may take. Flag: --discovery-request-timeout.
    request-timeout: '5s'

    # How often to ping the discovery service. Flag: --discovery-keepalive-time.
    keepalive-time: '2s'

    # How long the discovery service may leave a ping unanswered. Flag: --discovery-keepalive-timeout.
    keepalive-timeout: '6s'

    secure:
      # Talk to the discovery service without TLS. Flag: --discovery-insecure-transport.
      insecure-transport: true

      # Believe any certificate of the discovery service. For tests only. Flag:
      # --discovery-insecure-skip-tls-verify.
      insecure-skip-tls-verify: false

      # The certificate to show to the discovery service. Flag: --discovery-cert.
      cert: ''

      # The key of that certificate. Flag: --discovery-key.
      key: ''

      # Who may have signed the discovery service's certificate. Flag: --discovery-cacert.
      cacert: ''

    auth:
      # The user at the discovery service, as name or name:password. Flag: --discovery-user.
      username: ''

      # That user's password, if it is not given with the name. Flag: --discovery-password.
      password: ''

# -------- Security --------

# For how many years certificates made at the start are good.
self-signed-cert-validity: 1

# The cipher suites of TLS 1.2, best first, by Go's names (empty: the runtime's choice).
cipher-suites: []

# Pages of which origins may call from a browser (*: all).
cors: '*'

# Under which host names HTTP without TLS answers (* or nothing: all).
host-whitelist: '*'

# The oldest version of TLS to accept: TLS1.2 or TLS1.3.
tls-min-version: 'TLS1.2'

# The newest version of TLS to accept: TLS1.2 or TLS1.3 (empty: the newest there is).
tls-max-version: ''

client-transport-security:
  # The server's certificate for clients. Flag: --cert-file.
  cert-file: ''

  # The key of that certificate. Flag: --key-file.
  key-file: ''

  # Let in only clients with a certificate signed by --trusted-ca-file. Flag: --client-cert-auth.
  client-cert-auth: false

  # The certificate the server shows when it is its own client (else --cert-file). Flag: --client-cert-file.
  client-cert-file: ''

  # The key of that certificate (else --key-file). Flag: --client-key-file.
  client-key-file: ''

  # The list of revoked client certificates. (etclite only) Flag: --client-crl-file.
  crl-file: ''

  # Let in only clients whose certificate is for one of these host names. Flag: --client-cert-allowed-hostname.
  allowed-hostname: []

  # Who may have signed clients' certificates. Flag: --trusted-ca-file.
  trusted-ca-file: ''

  # Serve clients with a certificate made at the start. Flag: --auto-tls.
  auto-tls: false

peer-transport-security:
  # The member's certificate for other members. Flag: --peer-cert-file.
  cert-file: ''

  # The key of that certificate. Flag: --peer-key-file.
  key-file: ''

  # Let in only members with a certificate signed by --peer-trusted-ca-file. Flag: --peer-client-cert-auth.
  client-cert-auth: false

  # The certificate shown when connecting to other members (else --peer-cert-file). Flag: --peer-client-cert-file.
  client-cert-file: ''

  # The key of that certificate (else --peer-key-file). Flag: --peer-client-key-file.
  client-key-file: ''

  # Who may have signed members' certificates. Flag: --peer-trusted-ca-file.
  trusted-ca-file: ''

  # Let in only members whose certificate has one of these common names. Flag: --peer-cert-allowed-cn.
  allowed-cn: []

  # Let in only members whose certificate is for one of these host names. Flag: --peer-cert-allowed-hostname.
  allowed-hostname: []

  # Talk to members with a certificate made at the start. Flag: --peer-auto-tls.
  auto-tls: false

  # The list of revoked members' certificates. (etclite only) Flag: --peer-crl-file.
  crl-file: ''

  # Do not compare a connecting member's address with its certificate. Flag: --peer-skip-client-san-verification.
  skip-client-san-verification: false

# -------- Auth --------

# The kind of token: 'simple', 'jwt,pub-key=...,priv-key=...,sign-method=...', or one's own (docs/tokens.md).
auth-token: 'simple'

# How much work a password's hash is: 4 to 31, one more doubles it.
bcrypt-cost: 10

# For how many seconds a simple token is good after it was last used, and with --auth-token-persistent each login.
auth-token-ttl: 300

# Logins outlive restarts and changes of roles and of other users; needs --auth-token=jwt,... (docs/tokens.md).
# (etclite only)
auth-token-persistent: false

# Start with authentication on; the password of a root user made for it is shown once, or put in a file
# (docs/tokens.md). (etclite only)
enable-authorization: false

# Holds the password of a root user that --enable-authorization makes. (etclite only)
root-password-file: ''

# -------- Profiling and monitoring --------

# Serve profiles under /debug/pprof/.
enable-pprof: false

# 'extensive' adds histograms of calls to the metrics.
metrics: 'basic'

# Where else to serve /metrics and /health.
listen-metrics-urls: ''

# -------- Logging --------

# The form of the log. There is only 'zap'.
logger: 'zap'

# Where the log goes: stderr ('default' too), stdout, systemd/journal, files.
log-outputs: ['default']

# The least important lines to log: debug, info, warn, error, panic or fatal.
log-level: 'info'

# json, or console: for people.
log-format: 'json'

# Begin a new log file when the old one is full.
enable-log-rotation: false

# When a log file is full (maxsize, MB), and how long old ones stay (maxage, days; maxbackups).
log-rotation-config-json: '{"maxsize": 100, "maxage": 0, "maxbackups": 0, "localtime": false, "compress": false}'

# A call that takes longer is logged as a warning.
warning-unary-request-duration: '300ms'

# File that gets a line of JSON for each change: time, user, address, keys. Denials go to NAME.denied.EXT beside it.
# (etclite only)
audit-log: ''

# MB after which the audit log begins a new file. (etclite only)
audit-log-maxsize: 100

# How many full files of the audit log stay. 0: all. (etclite only)
audit-log-maxbackup: 10

# After how many days full files of the audit log go. 0: never. (etclite only)
audit-log-maxage: 0

# -------- Distributed tracing --------

# Send spans to a collector.
enable-distributed-tracing: false

# The collector's address (OTLP over gRPC).
distributed-tracing-address: 'localhost:4317'

# The name of the service in the spans: the same for all members.
distributed-tracing-service-name: 'etcd'

# The name of this member in the spans: another for each.
distributed-tracing-instance-id: ''

# How many of a million requests are traced.
distributed-tracing-sampling-rate: 0

# -------- Features --------

# How often members compare the hashes of all their data (0: never).
corrupt-check-time: '0s'

# How often the leader compares the hashes of compactions.
compact-hash-check-time: '1m0s'

# How many revisions a compaction removes at a time.
compaction-batch-limit: 1000

# How long a compaction rests after each batch.
compaction-sleep-interval: '10ms'

# How often a quiet watcher that asked for it hears how far it has got.
watch-progress-notify-interval: '10m0s'

# A change that takes longer to apply is logged as a warning.
warning-apply-duration: '100ms'

# Defragment at the start if that frees so many megabytes (0: never).
bootstrap-defrag-threshold-megabytes: 0

# The most learners in the cluster.
max-learners: 1

# How often the leader looks whether a downgrade is done (0: never).
downgrade-check-time: '5s'

# Number of entries kept for lagging followers, in up to 1 GiB of WAL. A follower that lacks more gets a snapshot.
snapshot-catchup-entries: 5000

# -------- Unsafe --------

# Start with this member's data as a new cluster of one.
force-new-cluster: false

# Do not wait for the disk. Acknowledged writes are lost when the machine stops.
unsafe-no-fsync: false
