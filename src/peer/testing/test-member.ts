/** Test members with a transport but no Raft. They record what they receive. */

import type { TlsOptions } from "node:tls";
import { type Entry, emptyConfState } from "../../codec/raftpb/entry.ts";
import { createMessage, type Message, MessageType } from "../../codec/raftpb/message.ts";
import type { Disk } from "../../lib/disk.ts";
import type { ClusterId, MemberId, RaftIndex, Term } from "../../lib/ids.ts";
import { Metrics } from "../../lib/metrics.ts";
import { eventually } from "../../lib/testing/eventually.ts";
import { FaultDisk } from "../../lib/testing/fault-disk.ts";
import { type RecordedLine, recordingLogger } from "../../lib/testing/recording-logger.ts";
import { silentLogger } from "../../lib/testing/silent-logger.ts";
import { systemClock } from "../../runtime/system-clock.ts";
import { HttpClient } from "../../transport/http1/client/client.ts";
import { defaultHttp1Limits } from "../../transport/http1/limits.ts";
import type { PeerLimits } from "../limits.ts";
import { PeerServer, type PeerServerOptions } from "../peer-server.ts";
import { PeerTransport, type PeerTransportOptions } from "../peer-transport.ts";
import type { RequestOptions } from "../requests/cluster.ts";
import { createPeerRoutes } from "../routes.ts";
import { SnapshotDir } from "../snapshot/snapshot-dir.ts";
import { type StubOverrides, stubMember } from "./stub-member.ts";

const testCluster = 0xc1n as ClusterId;

/** Shorter than the defaults, to keep tests fast. */
const testLimits: Partial<PeerLimits> = {
  redialMinMs: 10,
  redialMaxMs: 50,
  streamTimeoutMs: 1_000,
  linkHeartbeatMs: 300,
  probeIntervalMs: 50,
  keepAliveProbeIntervalMs: 50,
  probeReportMs: 100,
};

export interface TestMemberOptions extends Partial<PeerTransportOptions> {
  readonly id: number;
  readonly port?: number;
  /** Overrides the default of a port on 127.0.0.1. */
  readonly listenUrl?: string;
  readonly serverTls?: TlsOptions;
  readonly admission?: PeerServerOptions["admission"];
  /** Overrides for the default member, which only records what it receives. */
  readonly member?: StubOverrides;
  /** Replaces `disk` for incoming snapshots; `member` must then implement `receiveSnapshot`. */
  readonly snapshotDisk?: Disk;
}

/** For requests to test members from outside the cluster. */
export const requestOptions: RequestOptions = {
  client: new HttpClient({ clock: systemClock, limits: defaultHttp1Limits, dialTimeoutMs: 1_000 }),
  logger: silentLogger,
  timeoutMs: 5_000,
};

export class TestMember {
  readonly id: MemberId;
  readonly transport: PeerTransport;
  readonly server: PeerServer;
  readonly metrics = new Metrics();
  readonly received: Message[] = [];
  readonly unreachable: MemberId[] = [];
  readonly removed = new Set<MemberId>();
  readonly log: RecordedLine[] = [];
  /** The databases of received snapshots, by index. */
  readonly snapshots = new Map<number, Uint8Array>();
  /** Holds snapshots while they are received. */
  readonly disk: FaultDisk;
  localRemoved = 0;
  port = 0;
  url = "";

  private constructor(options: TestMemberOptions, disk: FaultDisk, snapshots: SnapshotDir) {
    this.id = BigInt(options.id) as MemberId;
    this.disk = disk;
    const logger = recordingLogger(this.log);
    this.transport = new PeerTransport({
      localId: this.id,
      clusterId: testCluster,
      localUrls: [],
      snapshots,
      clock: systemClock,
      logger,
      metrics: this.metrics,
      dialTimeoutMs: 1_000,
      ...options,
      limits: { ...testLimits, ...options.limits },
    });
    const member = stubMember({
      receive: (message) => void this.received.push(message),
      receiveSnapshot: async ({ message }) => {
        const { index } = message.snapshot!.metadata;
        this.snapshots.set(index, disk.contentOf(snapshots.pathOf(index)));
        this.received.push(message);
      },
      reportUnreachable: (id) => void this.unreachable.push(id),
      isRemoved: (id) => this.removed.has(id),
      wasRemoved: () => {
        this.localRemoved++;
      },
      ...options.member,
    });
    this.transport.serve(member);
    const { limits } = this.transport;
    const routes = createPeerRoutes({ transport: this.transport, member, clock: systemClock, logger });
    this.server = new PeerServer({
      routes,
      clock: systemClock,
      logger,
      limits,
      admission: options.admission,
    });
  }

  static async start(options: TestMemberOptions): Promise<TestMember> {
    const disk = new FaultDisk();
    const snapshots = await SnapshotDir.open({
      disk: options.snapshotDisk ?? disk,
      dir: "snapshots",
      clock: systemClock,
      metrics: new Metrics(),
      verify: async () => {},
    });
    const member = new TestMember(options, disk, snapshots);
    const scheme = options.serverTls === undefined ? "http" : "https";
    const url = options.listenUrl ?? `${scheme}://127.0.0.1:${options.port ?? 0}`;
    const [listener] = await member.server.listenAll([url], options.serverTls);
    member.port = listener!.port ?? 0;
    member.url = url.replace(/:\d+$/, `:${member.port}`);
    return member;
  }

  async stop(): Promise<void> {
    this.transport.stop();
    await this.server.close(500);
  }

  logged(pattern: RegExp): RecordedLine | undefined {
    return this.log.find(({ message, fields }) => pattern.test(`${message} ${JSON.stringify(fields)}`));
  }

  /** Sends a snapshot with `database`. Resolves to true if the peer accepted it. */
  sendSnapshot(message: Message, database: Iterable<Uint8Array>): Promise<boolean> {
    const chunks = (function* () {
      yield* database;
    })();
    return new Promise((resolve) => {
      this.transport.sendSnapshot({ message, totalBytes: 0, chunks }, resolve);
    });
  }
}

/** Starts members that know each other. */
export async function startMembers(
  count: number,
  options: Partial<TestMemberOptions> = {},
): Promise<TestMember[]> {
  const members: TestMember[] = [];
  for (let id = 1; id <= count; id++) members.push(await TestMember.start({ ...options, id }));
  for (const member of members) introduce(member, members);
  return members;
}

/** The argument for `PeerTransport.add` that refers to this member. */
export const peerOf = ({ id, url }: TestMember) => ({ id, peerUrls: [url] });

export function introduce(member: TestMember, members: readonly TestMember[]): void {
  for (const other of members) if (other.id !== member.id) member.transport.add(peerOf(other));
}

/** Waits until each member has established all four streams with each peer, in a cluster of `count`. */
export async function untilConnected(members: readonly TestMember[], count = members.length): Promise<void> {
  const pattern = "established TCP streaming connection with remote peer";
  const wanted = (count - 1) * 4;
  await eventually("all streams are open", () =>
    members.every(({ log }) => log.filter(({ message }) => message === pattern).length >= wanted),
  );
}

export function heartbeat(from: TestMember, to: TestMember, commit = 0): Message {
  const numbers = { term: 1 as Term, commit: commit as RaftIndex };
  return createMessage({ type: MessageType.heartbeat, from: from.id, to: to.id, ...numbers });
}

/** An append of `count` entries of `bytes` each after `index`. */
export function append(
  from: TestMember,
  to: TestMember,
  index: number,
  count: number,
  bytes: number,
): Message {
  const term = 1 as Term;
  const entries: Entry[] = Array.from({ length: count }, (_, i) => ({
    type: 0,
    term,
    index: (index + i + 1) as RaftIndex,
    data: new Uint8Array(bytes).fill(index + i),
  }));
  const at = { index: index as RaftIndex, term, logTerm: term, commit: index as RaftIndex };
  return createMessage({ type: MessageType.app, from: from.id, to: to.id, entries, ...at });
}

export function snapshotMessage(from: TestMember, to: TestMember, index: number): Message {
  const term = 1 as Term;
  const metadata = { index: index as RaftIndex, term, confState: emptyConfState };
  const snapshot = { metadata, data: new Uint8Array(0) };
  return createMessage({ type: MessageType.snap, from: from.id, to: to.id, term, snapshot });
}
