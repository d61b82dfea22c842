/** Every limit of the traffic between members, with etcd's number where etcd has one. */
import { defaultHttp1Limits, type Http1Limits } from "./http1/limits.ts";

export interface PeerLimits {
  /** Messages, and their bytes, that wait for one stream. Beyond that messages are dropped, and Raft is told. */
  readonly streamMessages: number;
  readonly streamBytes: number;
  /** Messages other than proposals that wait for one member's pipeline, and posts of them at a time. */
  readonly pipelineMessages: number;
  readonly pipelinePosts: number;
  /** Messages that are encoded together, in bytes; one larger than this goes alone. */
  readonly batchBytes: number;
  /** What is handed to a socket at once: a heartbeat on the same connection waits for no more than this. */
  readonly writeBytes: number;
  /** A message from another member, and entries in it. */
  readonly messageBytes: number;
  readonly messageEntries: number;
  /** The head of a snapshot post: metadata and etcd's old description of the members. */
  readonly snapshotMessageBytes: number;
  /** Snapshots on their way out, to all members together; and on their way in. */
  readonly snapshotsSending: number;
  readonly snapshotsReceiving: number;
  /** Members that we know from their requests only. */
  readonly remotes: number;
  /** How long a stream may bring nothing before it is given up (`--raft-read-timeout`; etcd: 5 s). */
  readonly streamTimeoutMs: number;
  /** How long a stream may take nothing before it is given up (`--raft-write-timeout`; etcd: 5 s). */
  readonly streamStallTimeoutMs: number;
  /** The time between two signs of life on a stream. */
  readonly linkHeartbeatMs: number;
  /** Waits before a stream is dialled again: the first, and the longest; each is twice the one before. */
  readonly redialMinMs: number;
  readonly redialMaxMs: number;
  readonly postTimeoutMs: number;
  /** How long a member may take no bytes of a snapshot, and how long it may take to store the snapshot after the last byte. */
  readonly snapshotStallTimeoutMs: number;
  readonly snapshotResponseTimeoutMs: number;
  /** How often the round trip to a member is measured. */
  readonly probeIntervalMs: number;
  /** The time before the first log line about the round trip, and between two while something is wrong. */
  readonly probeReportMs: number;
  /** How long a question about a lease waits until this member has caught up (etcd: 1 s). */
  readonly leaseWaitMs: number;
  /** Concurrent renewal requests to one member, and requests that wait for a slot. TimeToLive has the same limits separately. */
  readonly leaseRequests: number;
  readonly leaseRequestsQueued: number;
  /** Bodies of small requests. */
  readonly smallBodyBytes: number;
  /** How long a member may take to say its version, or to answer what only a leader can. */
  readonly askTimeoutMs: number;
  /** How long a member may take to hash all its data: millions of keys take a while. */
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
  snapshotsReceiving: 4,
  remotes: 128,
  streamTimeoutMs: 5_000,
  streamStallTimeoutMs: 5_000,
  linkHeartbeatMs: 5_000 / 3,
  redialMinMs: 100,
  redialMaxMs: 1_000,
  postTimeoutMs: 5_000,
  snapshotStallTimeoutMs: 60_000,
  snapshotResponseTimeoutMs: 300_000,
  probeIntervalMs: 4_000,
  probeReportMs: 5_000,
  leaseWaitMs: 1_000,
  leaseRequests: 512,
  leaseRequestsQueued: 65_536,
  smallBodyBytes: 64 * 1024,
  askTimeoutMs: 5_000,
  hashTimeoutMs: 60_000,
  http: defaultHttp1Limits,
};
