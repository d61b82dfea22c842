/** Member options: name, directories, timing, listeners and limits. */
import {
  accepted,
  bool,
  choice,
  deprecated,
  duration,
  gates,
  integer,
  list,
  type OptionTable,
  size,
  text,
  urls,
} from "../option.ts";

const bboltOnly = accepted("etclite does not use bbolt");

export const memberOptions = {
  name: text("name", {
    default: "default",
    help: "Human-readable name of this member, as used in --initial-cluster.",
  }),
  /** Never empty in a `Config`: defaults to the member name followed by ".etcd". */
  dataDir: text("data-dir", {
    default: "",
    defaultText: "<name>.etcd",
    help: "Path to the data directory.",
  }),
  /** If empty, the WAL is stored in `dataDir`. */
  walDir: text("wal-dir", {
    default: "",
    help: "Path to a dedicated WAL directory, for example on a separate disk.",
  }),
  snapshotCount: integer("snapshot-count", "uint64", {
    default: 10_000,
    help: "Number of applied entries after which the Raft log is compacted.",
  }),
  heartbeatIntervalMs: integer("heartbeat-interval", "uint", {
    unit: "milliseconds",
    default: 100,
    help: "Interval in milliseconds between the leader's heartbeats (one Raft tick).",
  }),
  electionTimeoutMs: integer("election-timeout", "uint", {
    unit: "milliseconds",
    default: 1000,
    help: "Time in milliseconds without a leader before a member starts an election. At least 5 heartbeat intervals, at most 50000.",
  }),
  initialElectionTickAdvance: bool("initial-election-tick-advance", {
    default: true,
    help: "At startup, start an election after one or two heartbeat intervals instead of a full election timeout.",
  }),
  listenPeerUrls: urls("listen-peer-urls", {
    default: "http://localhost:2380",
    help: "URLs to listen on for peer traffic.",
  }),
  listenClientUrls: urls("listen-client-urls", {
    default: "http://localhost:2379",
    help: "URLs to listen on for client traffic: gRPC and, unless --listen-client-http-urls is set, HTTP.",
  }),
  listenClientHttpUrls: urls("listen-client-http-urls", {
    default: "",
    help: "URLs to listen on for HTTP client traffic only. If set, --listen-client-urls no longer serves HTTP.",
  }),
  maxSnapshots: integer("max-snapshots", "uint", {
    default: 5,
    help: "Maximum number of snapshot files to retain (0: unlimited).",
    status: deprecated("--max-snapshots is deprecated in 3.6 and will be decommissioned in 3.8."),
  }),
  maxWals: integer("max-wals", "uint", {
    default: 5,
    help: "Maximum number of WAL files to retain in addition to those still needed, as far as the disk allows (0: unlimited).",
  }),
  memoryMlock: bool("memory-mlock", {
    default: false,
    help: "Lock the process's memory to prevent swapping.",
    status: accepted("the database is not held in memory"),
  }),
  /** Negative: no limit. */
  quotaBackendBytes: integer("quota-backend-bytes", "int64", {
    unit: "bytes",
    default: 2_147_483_648,
    defaultText: "0",
    zeroIsDefault: true,
    help: "Database size in bytes above which writes are rejected (0: 2 GiB; negative: no limit).",
  }),
  backendBboltFreelistType: text("backend-bbolt-freelist-type", {
    default: "map",
    help: "Freelist type of the bbolt backend: array or map.",
    status: bboltOnly,
  }),
  backendBatchIntervalMs: duration("backend-batch-interval", {
    default: 0,
    defaultText: "0s",
    help: "Maximum time before the bbolt transaction is committed.",
    status: bboltOnly,
  }),
  backendBatchLimit: integer("backend-batch-limit", "int", {
    default: 0,
    help: "Maximum number of operations before the bbolt transaction is committed.",
    status: bboltOnly,
  }),
  maxTxnOps: integer("max-txn-ops", "uint", {
    default: 128,
    help: "Maximum number of operations in a transaction.",
  }),
  maxRequestBytes: integer("max-request-bytes", "uint", {
    unit: "bytes",
    default: 1_572_864,
    help: "Maximum size of a client request, in bytes.",
  }),
  maxConcurrentStreams: integer("max-concurrent-streams", "uint32", {
    default: 4_294_967_295,
    help: "Maximum number of concurrent streams (in-flight calls) per client connection.",
  }),
  grpcKeepaliveMinTimeMs: duration("grpc-keepalive-min-time", {
    default: 5_000,
    defaultText: "5s",
    help: "Disconnect clients that ping more often than this. With TLS, applies only if --listen-client-http-urls is set.",
  }),
  grpcKeepaliveIntervalMs: duration("grpc-keepalive-interval", {
    default: 7_200_000,
    defaultText: "2h0m0s",
    help: "Idle time before the server pings a client (0: disabled). With TLS, applies only if --listen-client-http-urls is set.",
  }),
  grpcKeepaliveTimeoutMs: duration("grpc-keepalive-timeout", {
    default: 20_000,
    defaultText: "20s",
    help: "Time to wait for a ping response before closing the connection (0: disabled).",
  }),
  socketReusePort: bool("socket-reuse-port", {
    default: false,
    yaml: "socket-options.reuse-port",
    help: "Set SO_REUSEPORT on listeners, so that another process can bind the same port.",
  }),
  socketReuseAddress: bool("socket-reuse-address", {
    default: false,
    yaml: "socket-options.reuse-address",
    help: "Set SO_REUSEADDR on listeners, so that they can bind an address with connections in TIME_WAIT.",
    status: accepted("listeners always set SO_REUSEADDR"),
  }),
  enableGrpcGateway: bool("enable-grpc-gateway", {
    default: true,
    help: "Serve the API over HTTP: the JSON gateway (/v3/), WebSockets, Connect and gRPC-web. The console requires it.",
  }),
  /** At least 5000. */
  raftReadTimeoutMs: duration("raft-read-timeout", {
    default: 5_000,
    defaultText: "5s",
    yamlIsExtension: true,
    help: "Close a peer connection that receives no data for this long. At least 5s.",
  }),
  /** At least 5000. */
  raftWriteTimeoutMs: duration("raft-write-timeout", {
    default: 5_000,
    defaultText: "5s",
    yamlIsExtension: true,
    help: "Close a peer connection on which writes are blocked, if the peer is silent for this long. At least 5s.",
  }),
  enableConsole: bool("enable-console", {
    default: true,
    isExtension: true,
    help: "Serve the web console at /console on the client HTTP listeners.",
  }),
  featureGates: gates("feature-gates", {
    help: "Feature gates to enable or disable, as Name=true,Other=false. The available gates are listed separately.",
  }),
} satisfies OptionTable;

/** Storage options, an etclite extension. */
export const storageOptions = {
  storageBackend: choice("storage-backend", ["sqlite", "memory"], {
    default: "sqlite",
    isExtension: true,
    help: "Storage backend: 'sqlite', or 'memory', which loses all data on restart.",
  }),
  memoryLimitBytes: size("memory-limit", {
    default: 0,
    isExtension: true,
    help: "Memory for which caches and queues are sized, such as 128MiB. 0 selects the cgroup's limit, or else the host's memory.",
  }),
  seedFile: list("seed-file", {
    default: "",
    isExtension: true,
    help: "Files with the first keys, roles and users of a new store, in the format of `etclite ctl import`. Applied once.",
  }),
} satisfies OptionTable;
