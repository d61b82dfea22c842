/**
 * A member made of Raft and the peer transport alone, with its log and its state in memory: just enough to be one of a
 * cluster of real etcds. It never restarts.
 */
import { copyFileSync } from "node:fs";
import { join } from "node:path";
import { create, toBinary } from "@bufbuild/protobuf";
import { decodeRaftRequest, encodeRaftRequest } from "../../../src/codec/raft-internal.ts";
import { ClusterMemberAttrSetRequestSchema } from "../../../src/gen/membershippb/membership_pb.ts";
import { HostNames } from "../../../src/lib/host-names.ts";
import type { ClusterId, MemberId, RaftIndex, Term } from "../../../src/lib/ids.ts";
import type { Logger } from "../../../src/lib/logger.ts";
import { Metrics } from "../../../src/lib/metrics.ts";
import { type Entry, EntryType } from "../../../src/lib/raft-entry.ts";
import { type Message, MessageType } from "../../../src/lib/raft-message.ts";
import { type Member, memberFromJson } from "../../../src/membership/member.ts";
import type { LocalMember } from "../../../src/peers/local-member.ts";
import { PeerServer } from "../../../src/peers/peer-server.ts";
import { PeerTransport } from "../../../src/peers/peer-transport.ts";
import { clusterFinder } from "../../../src/peers/requests/cluster-finder.ts";
import { createPeerRoutes } from "../../../src/peers/routes.ts";
import { SnapshotDir } from "../../../src/peers/snapshot/snapshot-dir.ts";
import { stubMember } from "../../../src/peers/testing/stub-member.ts";
import { ConfChangeType } from "../../../src/raft/confchange/types.ts";
import { decodeConfChange, decodeConfChangeV2 } from "../../../src/raft/confchange/wire.ts";
import type { RaftLogger } from "../../../src/raft/config.ts";
import { freshStart } from "../../../src/raft/log/start.ts";
import { RawNode } from "../../../src/raft/raw-node.ts";
import { clusterMemberAttrSet } from "../../../src/requests/cluster/member-attr-set.ts";
import { put } from "../../../src/requests/kv/put.ts";
import { nodeDisk } from "../../../src/runtime/disk.ts";
import { lookupHost } from "../../../src/runtime/lookup-host.ts";
import { systemClock } from "../../../src/runtime/system-clock.ts";

export interface JoinOptions {
  /** Its peer URL, under which it was added to the cluster. */
  readonly url: string;
  readonly others: readonly string[];
  /** Where snapshots are kept. */
  readonly folder: string;
  readonly logger: Logger;
  /** A database file of the state at `index`, for a member that needs one. */
  readonly database: (index: RaftIndex) => Promise<Uint8Array>;
}

const tickMs = 100;
const electionTicks = 10;
/** What every lease is said to have left, to see that it was this member who said so. */
export const pretendedTtlSeconds = 4711;

export class BareMember {
  readonly id: MemberId;
  readonly node: RawNode;
  readonly transport: PeerTransport;
  readonly server: PeerServer;
  readonly members = new Map<MemberId, Member>();
  readonly metrics: Metrics;
  /** The newest value of each key that a put in the log has set. */
  readonly values = new Map<string, Uint8Array>();
  readonly snapshots: RaftIndex[] = [];
  readonly received = { messages: 0, entries: 0 };
  isRemoved = false;
  readonly #removed = new Set<MemberId>();
  readonly #options: JoinOptions;
  #turn = false;
  #timer: ReturnType<typeof setInterval> | undefined;

  private constructor(
    options: JoinOptions,
    cluster: { readonly id: ClusterId; readonly members: readonly Member[] },
    snapshots: SnapshotDir,
    metrics: Metrics,
  ) {
    this.#options = options;
    this.metrics = metrics;
    const local = cluster.members.find(({ peerUrls }) => peerUrls.includes(options.url));
    if (local === undefined) throw new Error(`the cluster has no member with ${options.url}`);
    this.id = local.id;
    for (const member of cluster.members) this.members.set(member.id, member);
    const { logger } = options;
    const config = {
      electionTicks,
      heartbeatTicks: 1,
      randomBelow: (bound: number) => Math.floor(Math.random() * bound),
    };
    this.node = new RawNode({ id: this.id, ...config, logger: raftLogger(logger) }, freshStart);
    this.transport = new PeerTransport({
      localId: this.id,
      clusterId: cluster.id,
      localUrls: [options.url],
      snapshots,
      clock: systemClock,
      logger,
      metrics,
      dialTimeoutMs: 1_000 + electionTicks * tickMs,
    });
    const member = this.#localMember(snapshots);
    this.transport.serve(member);
    const routes = createPeerRoutes({ transport: this.transport, member, clock: systemClock, logger });
    this.server = new PeerServer({ routes, clock: systemClock, logger });
  }

  #localMember(snapshots: SnapshotDir): LocalMember {
    return stubMember({
      cluster: {
        members: () => [...this.members.values()].sort((a, b) => (a.id < b.id ? -1 : 1)),
        downgrade: { enabled: false, targetVersion: "" },
      },
      receive: (message) => this.#receive(message),
      receiveSnapshot: async ({ message }) => {
        const { index } = message.snapshot!.metadata;
        copyFileSync(snapshots.pathOf(index), this.snapshotFile);
        this.snapshots.push(index);
        this.#receive(message);
      },
      reportUnreachable: (id) => this.node.reportUnreachable(id),
      isRemoved: (id) => this.#removed.has(id),
      wasRemoved: () => {
        this.isRemoved = true;
      },
      renewLeasesHere: async (ids) => ids.map(() => pretendedTtlSeconds),
      leaseTimesHere: async (id) => ({
        remainingSeconds: pretendedTtlSeconds,
        grantedTtlSeconds: pretendedTtlSeconds + 1,
        keys: [new TextEncoder().encode(`key of ${id}`)],
      }),
    });
  }

  /** Learns the cluster from those that are there, checks that it fits, and begins. */
  static async join(options: JoinOptions): Promise<BareMember> {
    const { logger, folder: dir } = options;
    const names = new HostNames({ lookup: lookupHost, logger });
    const finder = clusterFinder({ clock: systemClock, logger, names, dialTimeoutMs: 1_000 });
    const cluster = await finder.cluster(options.others, 5_000);
    const metrics = new Metrics();
    const snapshots = await SnapshotDir.open({ disk: nodeDisk, dir, clock: systemClock, metrics });
    const member = new BareMember(options, cluster, snapshots, metrics);
    for (const other of cluster.members.filter(({ id }) => id !== member.id)) {
      const versions = await finder.versions(other, 5_000).catch(() => undefined);
      if (versions?.cluster === "3.7.0") {
        await member.#start();
        return member;
      }
    }
    throw new Error("incompatible with current running cluster");
  }

  /** The database that came with the last snapshot. */
  get snapshotFile(): string {
    return join(this.#options.folder, "received.db");
  }

  async #start(): Promise<void> {
    await this.server.listenAll([this.#options.url]);
    for (const member of this.members.values()) if (member.id !== this.id) this.transport.add(member);
    this.#timer = setInterval(() => {
      this.node.tick();
      this.#process();
    }, tickMs);
  }

  async stop(): Promise<void> {
    clearInterval(this.#timer);
    this.transport.stop();
    await this.server.close(500);
  }

  /** Tells the cluster its name, as every member does when it has started: a proposal that the leader gets. */
  publish(name: string): void {
    const memberAttributes = { name, clientUrls: [this.#options.url] };
    const request = create(ClusterMemberAttrSetRequestSchema, { memberID: this.id, memberAttributes });
    const header = { id: 1n, username: "", authRevision: 0 };
    const bytes = toBinary(ClusterMemberAttrSetRequestSchema, request);
    const data = encodeRaftRequest(header, clusterMemberAttrSet.field, bytes);
    const entry: Entry = { type: EntryType.normal, term: 0 as Term, index: 0 as RaftIndex, data };
    const refusal = this.node.propose([entry]);
    if (refusal !== undefined) throw new Error(`cannot propose: ${refusal}`);
    this.#process();
  }

  /** From now on members that need what is older than the newest entry get a snapshot. */
  compact(): void {
    this.node.createSnapshot(this.node.appliedIndex, this.node.confState);
    this.node.compactLog(this.node.appliedIndex);
  }

  #receive(message: Message): void {
    this.received.messages++;
    this.received.entries += message.entries.length;
    this.node.step(message);
    // What came in one turn is worked on together.
    if (this.#turn) return;
    this.#turn = true;
    setImmediate(() => {
      this.#turn = false;
      this.#process();
    });
  }

  #process(): void {
    while (this.node.hasReady()) {
      const ready = this.node.ready();
      const isSnapshot = ({ type }: Message) => type === MessageType.snap;
      this.transport.send(ready.messages.filter((message) => !isSnapshot(message)));
      for (const message of ready.messages.filter(isSnapshot)) {
        // Raft asks again: the other etcd may have applied more, or less, than this member when it was asked for its database.
        this.#sendSnapshot(message).catch(() => this.node.reportSnapshot(message.to, false));
      }
      if (ready.token !== 0) this.node.persisted(ready.token);
      if (ready.committedEntries.length === 0) continue;
      for (const entry of ready.committedEntries) this.#apply(entry);
      this.node.applied(ready.committedEntries.at(-1)!.index);
    }
  }

  #apply(entry: Entry): void {
    if (entry.type === EntryType.confChangeV2) {
      this.node.applyConfChange(decodeConfChangeV2(entry.data));
    } else if (entry.type === EntryType.confChange) {
      const change = decodeConfChange(entry.data);
      this.node.applyConfChange(change);
      this.#applyMembership(change.type, change.nodeId, new TextDecoder().decode(change.context));
    } else if (entry.data.length > 0) {
      const { body } = decodeRaftRequest(entry.data);
      if (body.kind !== "request" || body.field !== put.field) return;
      const { key, value } = put.decode(body.bytes);
      this.values.set(new TextDecoder().decode(key), value);
    }
  }

  #applyMembership(type: number, id: MemberId, json: string): void {
    if (type === ConfChangeType.removeNode) {
      this.members.delete(id);
      this.#removed.add(id);
      if (id !== this.id) this.transport.remove(id);
      return;
    }
    const { isPromote: _, ...member } = memberFromJson(id, json);
    this.members.set(id, member);
    if (id !== this.id) this.transport.add(member);
  }

  async #sendSnapshot(message: Message): Promise<void> {
    const { appliedIndex, confState } = this.node;
    const metadata = this.node.createSnapshot(appliedIndex, confState);
    const database = await this.#options.database(appliedIndex);
    const chunks = (function* () {
      for (let at = 0; at < database.length; at += 65_536) yield database.subarray(at, at + 65_536);
    })();
    const snapshot = { metadata, data: new Uint8Array(0) };
    this.transport.sendSnapshot(
      { message: { ...message, snapshot }, totalBytes: database.length, chunks },
      (ok) => this.node.reportSnapshot(message.to, ok),
    );
  }
}

function raftLogger(logger: Logger): RaftLogger {
  return {
    debug: (message) => logger.debug(message),
    info: (message) => logger.info(message),
    warn: (message) => logger.warn(message),
  };
}
