/**
 * A minimal member built from only Raft and the peer transport, with its log and state in memory. It
 * implements just enough to join a cluster of real etcd members, and cannot restart.
 */
import { copyFileSync } from "node:fs";
import { join } from "node:path";
import { create, toBinary } from "@bufbuild/protobuf";
import { ConfChangeType } from "../../../src/codec/conf-change.ts";
import { decodeConfChange, decodeConfChangeV2 } from "../../../src/codec/conf-change-wire.ts";
import { ClusterMemberAttrSetRequestSchema } from "../../../src/codec/gen/membershippb/membership_pb.ts";
import { decodeRaftRequest, encodeRaftRequest } from "../../../src/codec/raft-internal.ts";
import { type Entry, EntryType } from "../../../src/codec/raftpb/entry.ts";
import { type Message, MessageType } from "../../../src/codec/raftpb/message.ts";
import { HostNames } from "../../../src/lib/host-names.ts";
import type { ClusterId, MemberId, RaftIndex, Term } from "../../../src/lib/ids.ts";
import type { Logger } from "../../../src/lib/logger.ts";
import { Metrics } from "../../../src/lib/metrics.ts";
import type { LocalMember } from "../../../src/peer/local-member.ts";
import { PeerServer } from "../../../src/peer/peer-server.ts";
import { PeerTransport } from "../../../src/peer/peer-transport.ts";
import { clusterFinder } from "../../../src/peer/requests/cluster-finder.ts";
import { createPeerRoutes } from "../../../src/peer/routes.ts";
import { SnapshotDir } from "../../../src/peer/snapshot/snapshot-dir.ts";
import { stubMember } from "../../../src/peer/testing/stub-member.ts";
import type { RaftLogger } from "../../../src/raft/config.ts";
import { freshStart } from "../../../src/raft/log/start.ts";
import { RawNode } from "../../../src/raft/raw-node.ts";
import { nodeDisk } from "../../../src/runtime/disk/disk.ts";
import { lookupHost } from "../../../src/runtime/dns/lookup-host.ts";
import { systemClock } from "../../../src/runtime/system-clock.ts";
import { type Member, memberFromJson } from "../../../src/state/membership/member.ts";
import { clusterMemberAttrSet } from "../../../src/state/requests/cluster/member-attr-set.ts";
import { put } from "../../../src/state/requests/kv/put.ts";

export interface JoinOptions {
  /** The peer URL with which the member was added to the cluster. */
  readonly url: string;
  readonly peerUrls: readonly string[];
  /** Directory for snapshots. */
  readonly dir: string;
  readonly logger: Logger;
  /** Returns a database file with the state at `index`, to send as a snapshot. */
  readonly database: (index: RaftIndex) => Promise<Uint8Array>;
}

const tickMs = 100;
const electionTicks = 10;
/** The TTL reported for every lease. The distinctive value shows that a response came from this member. */
export const fakeTtlSeconds = 4711;

export class BareMember {
  readonly id: MemberId;
  readonly node: RawNode;
  readonly transport: PeerTransport;
  readonly server: PeerServer;
  readonly members = new Map<MemberId, Member>();
  readonly metrics: Metrics;
  /** The latest value of each key, from the puts in the log. */
  readonly values = new Map<string, Uint8Array>();
  readonly snapshots: RaftIndex[] = [];
  readonly received = { messages: 0, entries: 0 };
  isRemoved = false;
  readonly #removed = new Set<MemberId>();
  readonly #options: JoinOptions;
  #isProcessScheduled = false;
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
    if (local === undefined) throw new Error(`the cluster has no member with peer URL ${options.url}`);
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
      leaseCalls: {
        renewHere: async (ids) => ids.map(() => fakeTtlSeconds),
        timesHere: async (id) => ({
          remainingSeconds: fakeTtlSeconds,
          grantedTtlSeconds: fakeTtlSeconds + 1,
          keys: [new TextEncoder().encode(`key of ${id}`)],
        }),
      },
    });
  }

  /** Fetches the membership from the existing members, checks the cluster version, and starts. */
  static async join(options: JoinOptions): Promise<BareMember> {
    const { logger, dir } = options;
    const names = new HostNames({ lookup: lookupHost, logger });
    const finder = clusterFinder({ clock: systemClock, logger, names, dialTimeoutMs: 1_000 });
    const cluster = await finder.cluster(options.peerUrls, 5_000);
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

  /** Path of the database received with the last snapshot. */
  get snapshotFile(): string {
    return join(this.#options.dir, "received.db");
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

  /** Proposes the member's name and client URLs through the leader, as every member does at startup. */
  publish(name: string): void {
    const memberAttributes = { name, clientUrls: [this.#options.url] };
    const request = create(ClusterMemberAttrSetRequestSchema, { memberID: this.id, memberAttributes });
    const header = { id: 1n, username: "", authRevision: 0 };
    const bytes = toBinary(ClusterMemberAttrSetRequestSchema, request);
    const data = encodeRaftRequest(header, clusterMemberAttrSet.field, bytes);
    const entry: Entry = { type: EntryType.normal, term: 0 as Term, index: 0 as RaftIndex, data };
    const error = this.node.propose([entry]);
    if (error !== undefined) throw new Error(`cannot propose: ${error}`);
    this.#process();
  }

  /** Compacts the log up to the applied index, so that followers that are behind it receive a snapshot. */
  compact(): void {
    this.node.createSnapshot(this.node.appliedIndex, this.node.confState);
    this.node.compactLog(this.node.appliedIndex);
  }

  #receive(message: Message): void {
    this.received.messages++;
    this.received.entries += message.entries.length;
    this.node.step(message);
    // Messages that arrive in one event-loop iteration are processed as a batch.
    if (this.#isProcessScheduled) return;
    this.#isProcessScheduled = true;
    setImmediate(() => {
      this.#isProcessScheduled = false;
      this.#process();
    });
  }

  #process(): void {
    while (this.node.hasReady()) {
      const ready = this.node.ready();
      const isSnapshot = ({ type }: Message) => type === MessageType.snap;
      this.transport.send(ready.messages.filter((message) => !isSnapshot(message)));
      for (const message of ready.messages.filter(isSnapshot)) {
        // The etcd member that supplies the database may be at a different applied index. Raft retries after
        // the failure.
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
