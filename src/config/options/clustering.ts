/** Cluster bootstrap, discovery and cluster-wide options. */
import {
  bool,
  choice,
  choices,
  deprecated,
  duration,
  type OptionTable,
  retention,
  set,
  text,
  urls,
} from "../option.ts";

const v2Stages = ["not-yet", "write-only", "write-only-skip-check", "write-only-drop-data", "gone"];

export const clusteringOptions = {
  initialAdvertisePeerUrls: urls("initial-advertise-peer-urls", {
    default: "http://localhost:2380",
    help: "Peer URLs of this member to advertise to the rest of the cluster.",
  }),
  /** As given, or derived from the name and the advertised peer URLs. Parsed by `parseInitialCluster`. */
  initialCluster: text("initial-cluster", {
    default: "default=http://localhost:2380",
    help: "Initial members for bootstrapping a cluster, as name=URL,name=URL. Once a member has data, it uses the stored membership.",
  }),
  initialClusterState: choice("initial-cluster-state", ["new", "existing", "auto"], {
    default: "new",
    help: "'new' bootstraps a cluster and 'existing' joins one; both are ignored once the member has data. 'auto' decides at each start.",
  }),
  initialClusterToken: text("initial-cluster-token", {
    default: "etcd-cluster",
    help: "Cluster token for bootstrapping. A unique token per cluster prevents members of different clusters from being confused.",
  }),
  /**
   * Empty selects Raft. Parsed by `parseSharedLogUrl`. It may contain a password: display it with
   * `redactValue`.
   */
  sharedLog: text("shared-log", {
    default: "",
    isExtension: true,
    help: "Keep the replicated log in PostgreSQL instead of running Raft: postgres://USER@HOST[,HOST]/DATABASE?schema=NAME.",
  }),
  sharedLogPasswordFile: text("shared-log-password-file", {
    default: "",
    isExtension: true,
    help: "File that contains the password for --shared-log. It is read again for each new connection.",
  }),
  /** Empty if there is none. Parsed by `parseWitnessUrl`. */
  witness: text("witness", {
    default: "",
    isExtension: true,
    help: "Third vote of a two-member cluster: a key in another etcd, as http(s)://HOST:PORT[,HOST:PORT]/KEY, or s3://BUCKET/KEY.",
  }),
  witnessCacert: text("witness-cacert", {
    default: "",
    isExtension: true,
    help: "CA bundle used to verify the certificate of an https --witness. Default: the host's CAs.",
  }),
  witnessCert: text("witness-cert", {
    default: "",
    isExtension: true,
    help: "Client certificate file for an https --witness.",
  }),
  witnessKey: text("witness-key", {
    default: "",
    isExtension: true,
    help: "Private key file for --witness-cert.",
  }),
  witnessUser: text("witness-user", {
    default: "",
    isExtension: true,
    help: "User name for an etcd --witness.",
  }),
  witnessPasswordFile: text("witness-password-file", {
    default: "",
    isExtension: true,
    help: "File that contains the password of --witness-user. Like the TLS files, it is read again for each connection.",
  }),
  advertiseClientUrls: urls("advertise-client-urls", {
    default: "http://localhost:2379",
    help: "Client URLs of this member to advertise to clients. Required if --listen-client-urls is set.",
  }),
  discoveryToken: text("discovery-token", {
    default: "",
    yaml: "discovery-config.token",
    help: "Token that identifies the new cluster in the discovery service.",
  }),
  discoveryEndpoints: set("discovery-endpoints", {
    default: "",
    yaml: "discovery-config.client.endpoints",
    help: "Endpoints of the discovery service (another etcd cluster).",
  }),
  discoveryDialTimeoutMs: duration("discovery-dial-timeout", {
    default: 2_000,
    defaultText: "2s",
    yaml: "discovery-config.client.dial-timeout",
    help: "Timeout for connecting to the discovery service.",
  }),
  discoveryRequestTimeoutMs: duration("discovery-request-timeout", {
    default: 5_000,
    defaultText: "5s",
    yaml: "discovery-config.client.request-timeout",
    help: "Timeout for a request to the discovery service.",
  }),
  discoveryKeepaliveTimeMs: duration("discovery-keepalive-time", {
    default: 2_000,
    defaultText: "2s",
    yaml: "discovery-config.client.keepalive-time",
    help: "Interval between keepalive pings to the discovery service.",
  }),
  discoveryKeepaliveTimeoutMs: duration("discovery-keepalive-timeout", {
    default: 6_000,
    defaultText: "6s",
    yaml: "discovery-config.client.keepalive-timeout",
    help: "Timeout for the discovery service's response to a keepalive ping.",
  }),
  discoveryInsecureTransport: bool("discovery-insecure-transport", {
    default: true,
    yaml: "discovery-config.client.secure.insecure-transport",
    help: "Connect to the discovery service without TLS.",
  }),
  discoveryInsecureSkipTlsVerify: bool("discovery-insecure-skip-tls-verify", {
    default: false,
    yaml: "discovery-config.client.secure.insecure-skip-tls-verify",
    help: "Skip verification of the discovery service's certificate. For testing only.",
  }),
  discoveryCert: text("discovery-cert", {
    default: "",
    yaml: "discovery-config.client.secure.cert",
    help: "Client certificate file for the discovery service.",
  }),
  discoveryKey: text("discovery-key", {
    default: "",
    yaml: "discovery-config.client.secure.key",
    help: "Private key file for --discovery-cert.",
  }),
  discoveryCacert: text("discovery-cacert", {
    default: "",
    yaml: "discovery-config.client.secure.cacert",
    help: "CA bundle used to verify the discovery service's certificate.",
  }),
  discoveryUser: text("discovery-user", {
    default: "",
    yaml: "discovery-config.client.auth.username",
    help: "User for the discovery service, as name or name:password.",
    secret: true,
  }),
  discoveryPassword: text("discovery-password", {
    default: "",
    yaml: "discovery-config.client.auth.password",
    help: "Password for the discovery service, if --discovery-user does not include it.",
    secret: true,
  }),
  discoveryFallback: choice("discovery-fallback", ["exit", "proxy"], {
    default: "exit",
    help: "Action to take when discovery fails. 'proxy' is treated as 'exit'.",
    yaml: "none",
  }),
  discoverySrv: text("discovery-srv", {
    default: "",
    help: "DNS domain whose SRV records list the initial members.",
  }),
  discoverySrvName: text("discovery-srv-name", {
    default: "",
    help: "Suffix of the SRV service name queried during DNS discovery.",
  }),
  strictReconfigCheck: bool("strict-reconfig-check", {
    default: true,
    help: "Reject membership changes that would cause a loss of quorum.",
  }),
  preVote: bool("pre-vote", {
    default: true,
    help: "Enable Raft's pre-vote phase, which prevents a rejoining member from disrupting the cluster.",
  }),
  /** The raw value; `Config.autoCompaction` is the parsed form. */
  autoCompactionRetention: retention("auto-compaction-retention", {
    default: "0",
    help: "History retained by auto-compaction: a duration (a bare number means hours) or a number of revisions. 0 disables it.",
  }),
  autoCompactionMode: text("auto-compaction-mode", {
    default: "periodic",
    help: "How to interpret --auto-compaction-retention: 'periodic' for a duration, 'revision' for a number of revisions.",
  }),
  autoCompactionNearQuota: bool("auto-compaction-near-quota", {
    default: false,
    isExtension: true,
    help: "Compact the oldest history when the quota or the disk is nearly full, and clear the NOSPACE alarm once space is available.",
  }),
  v2Deprecation: choices("v2-deprecation", v2Stages, {
    default: "write-only",
    help: "Deprecation stage of the v2 store. Has no effect, because etclite has no v2 store.",
    status: deprecated(
      "--v2-deprecation is deprecated and scheduled for removal in v3.8. The default value is enforced, ignoring user input.",
    ),
  }),
} satisfies OptionTable;
