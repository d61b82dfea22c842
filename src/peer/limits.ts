/** All limits on peer traffic. The values are etcd's where etcd has an equivalent. */

import type { ByteLimit } from "../lib/byte-limit.ts";
import { defaultHttp1Limits, type Http1Limits } from "../transport/http1/limits.ts";

export interface PeerLimits {
  /** Maximum messages and bytes queued per stream. Further messages are dropped and reported to Raft. */
  readonly streamMessages: number;
  readonly streamBytes: ByteLimit;
  /**
   * Maximum messages (other than proposals and appends) queued in a peer's pipeline, and maximum concurrent
   * POSTs.
   */
  readonly pipelineMessages: number;
  readonly pipelinePosts: number;
  /** Target size of a batch of messages encoded together; a larger message is not split. */
  readonly batchBytes: number;
  /**
   * Maximum size of one socket write. A heartbeat on the same connection waits for at most this much data.
   */
  readonly writeBytes: number;
  /** Maximum size of an incoming message, and maximum entries in it. */
  readonly messageBytes: number;
  readonly messageEntries: number;
  /** Maximum size of the MsgSnap that starts a snapshot upload: metadata and etcd's v2 membership. */
  readonly snapshotMessageBytes: number;
  /** Maximum concurrent outgoing snapshots, to all peers together. */
  readonly snapshotsSending: number;
  /** Maximum number of members that are known only from their requests. */
  readonly remotes: number;
  /** A stream is closed if nothing is received for this long (`--raft-read-timeout`; etcd: 5 s). */
  readonly streamTimeoutMs: number;
  /**
   * A stream is closed if writes are blocked and the peer is silent for this long (`--raft-write-timeout`;
   * etcd: 5 s).
   */
  readonly streamStallTimeoutMs: number;
  /**
   * A link heartbeat is sent on a stream that was idle for this long: a third of the read timeout, as in
   * etcd.
   */
  readonly linkHeartbeatMs: number;
  /** Initial and maximum backoff before a stream is redialed. The delay doubles on each attempt. */
  readonly redialMinMs: number;
  readonly redialMaxMs: number;
  readonly postTimeoutMs: number;
  /**
   * How long a snapshot upload may make no progress. The peer imports the data as it arrives, and on a slow
   * disk it reads nothing for minutes while it writes the index.
   */
  readonly snapshotTimeoutMs: number;
  /**
   * Interval between round-trip probes. Below `http.idleTimeoutMs`, or each probe would need a TLS handshake.
   */
  readonly probeIntervalMs: number;
  /** The same for a peer that keeps the connection alive. Below `http.keepAliveTimeoutMs`. */
  readonly keepAliveProbeIntervalMs: number;
  /** Delay before the first probe report, and interval between reports while probes fail. */
  readonly probeReportMs: number;
  /** How long a forwarded lease request waits for this member to catch up (etcd: 1 s). */
  readonly leaseWaitMs: number;
  /**
   * Maximum concurrent renewal requests to one member, and maximum requests queued for a slot. TimeToLive
   * requests have separate limits of the same size.
   */
  readonly leaseRequests: number;
  readonly leaseRequestsQueued: number;
  /** Maximum body size of small requests. */
  readonly smallBodyBytes: number;
  /** Timeout of version requests and of requests forwarded to the leader. */
  readonly requestTimeoutMs: number;
  /**
   * Timeout of hash requests. Hashing millions of keys is slow. A longer request checks at this interval that
   * the peer is still active.
   */
  readonly hashTimeoutMs: number;
  readonly http: Http1Limits;
}

const mib = 1024 * 1024;

export const defaultPeerLimits: PeerLimits = {
  streamMessages: 8192,
  streamBytes: 128 * mib,
  pipelineMessages: 64,
  pipelinePosts: 4,
  batchBytes: 64 * 1024,
  writeBytes: 256 * 1024,
  messageBytes: 64 * mib,
  messageEntries: 256 * 1024,
  snapshotMessageBytes: 64 * mib,
  snapshotsSending: 16,
  remotes: 128,
  streamTimeoutMs: 5_000,
  streamStallTimeoutMs: 5_000,
  linkHeartbeatMs: 5_000 / 3,
  redialMinMs: 100,
  redialMaxMs: 1_000,
  postTimeoutMs: 5_000,
  snapshotTimeoutMs: 300_000,
  probeIntervalMs: 3_500,
  keepAliveProbeIntervalMs: 20_000,
  probeReportMs: 5_000,
  leaseWaitMs: 1_000,
  leaseRequests: 512,
  leaseRequestsQueued: 65_536,
  smallBodyBytes: 64 * 1024,
  requestTimeoutMs: 5_000,
  hashTimeoutMs: 60_000,
  http: defaultHttp1Limits,
};
