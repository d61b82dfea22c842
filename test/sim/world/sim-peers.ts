/** The simulated implementation of `Peers`. */

import { errors } from "../../../src/codec/errors/table.ts";
import type { Message } from "../../../src/codec/raftpb/message.ts";
import type { LeaseId, MemberId } from "../../../src/lib/ids.ts";
import { isPause } from "../../../src/lib/steps.ts";
import type { MemberVersions } from "../../../src/lib/versions.ts";
import type { JoinOrigin, JoinRequest, JoinResponse } from "../../../src/replication/raft/auto/protocol.ts";
import type { OutgoingSnapshot } from "../../../src/replication/raft/options.ts";
import type { ClusterFinder } from "../../../src/replication/raft/start/join-cluster.ts";
import type { WitnessStatus } from "../../../src/replication/raft/witness/store.ts";
import type { MemberReport } from "../../../src/server/members/member-report.ts";
import type { LeaseTimes, PeerHash, Peers } from "../../../src/server/peers.ts";
import type { RaftServer } from "../../../src/server/raft-server.ts";
import type { Member } from "../../../src/state/membership/member.ts";
import type { MemberClock } from "./member-clock.ts";
import type { Network, Station } from "./network.ts";
import type { MemberHooks, SimMember } from "./sim-member.ts";

/** Snapshot throughput of a simulated connection. */
const snapshotBytesPerMs = 20_000;

export class SimPeers implements Peers {
  readonly #network: Network;
  readonly #local: SimMember;
  /** The process that this transport belongs to. */
  readonly #incarnation: number;
  readonly #clock: MemberClock;
  /** Peer URLs by member. A member known only from its requests is reachable at any address. */
  readonly #known = new Map<MemberId, readonly string[] | "anywhere">();
  readonly #checkingSeenMs = new Map<MemberId, number>();

  readonly #hosts: (() => readonly SimMember[]) | undefined;

  /** Pass `hosts` if several processes may have the same ID at once. Messages are then routed by peer URL. */
  constructor(network: Network, local: SimMember, hosts?: () => readonly SimMember[]) {
    this.#hosts = hosts;
    this.#network = network;
    this.#local = local;
    this.#incarnation = local.incarnation;
    this.#clock = local.clock!;
  }

  get #isOver(): boolean {
    return this.#local.incarnation !== this.#incarnation;
  }

  send(messages: readonly Message[]): void {
    if (this.#isOver) return;
    for (const message of messages) {
      if (this.#reaches(message.to))
        this.#network.sendMessage(this.#local, message, () => this.#station(message.to));
    }
  }

  sendSnapshot(snapshot: OutgoingSnapshot, done: (ok: boolean) => void): void {
    const { chunks } = snapshot;
    const received: Uint8Array[] = [];
    const clock = this.#local.clock!;
    const pull = () => {
      if (this.#isOver) return;
      let bytes = 0;
      try {
        while (bytes < snapshotBytesPerMs) {
          const { done: ended, value } = chunks.next();
          if (ended) {
            this.#deliver(snapshot, received, done);
            return;
          }
          // The source may reuse a chunk's buffer.
          if (!isPause(value)) received.push(value.slice());
          bytes += isPause(value) ? 1000 : value.length;
        }
      } catch {
        done(false);
        return;
      }
      clock.after(1, pull);
    };
    clock.nextIteration(pull);
  }

  #deliver(
    { message, baseNonce }: OutgoingSnapshot,
    chunks: readonly Uint8Array[],
    done: (ok: boolean) => void,
  ): void {
    const bytes = joined(chunks);
    const response =
      baseNonce === undefined
        ? this.#request(message.to, (to) => to.receiveSnapshot(message, bytes))
        : this.#network.requestAt(
            this.#local,
            () => this.#station(message.to),
            (to) => (to as SimMember).auto.receiveBase(baseNonce, message, bytes),
            (to) => (to as SimMember).isRunning,
          );
    response.then(
      () => done(true),
      () => done(false),
    );
  }

  add(member: Member): void {
    this.#known.set(member.id, member.peerUrls);
  }

  #reaches(id: MemberId): boolean {
    const urls = this.#known.get(id);
    if (urls === undefined || urls === "anywhere") return urls !== undefined;
    const to = this.#station(id);
    return to === undefined || urls.includes(to.peerUrl);
  }

  #station(id: MemberId): SimMember | undefined {
    const urls = this.#known.get(id);
    if (this.#hosts === undefined) return this.#network.station(id) as SimMember | undefined;
    return this.#hosts().findLast(
      (host) => host.isUp && host.id === id && (urls === "anywhere" || urls?.includes(host.peerUrl)),
    );
  }

  /**
   * Requests carry the sender's URLs, so that a joining member can reply to peers that it does not know yet.
   */
  recordContact(id: MemberId): void {
    if (!this.#known.has(id)) this.#known.set(id, "anywhere");
  }

  remove(id: MemberId): void {
    this.#known.delete(id);
  }

  // Simulated connections have no streams to pause.
  pauseAppends(): void {}
  resumeAppends(): void {}

  activeSinceMs(id: MemberId): number | undefined {
    const sinceMs = this.#network.connectedSinceMs(this.#local, id);
    if (sinceMs === undefined || !this.#reaches(id)) return undefined;
    return this.#local.clock!.monotonicAt(sinceMs);
  }

  /** Called when a dial of `peerUrl` has found a member that announces its check. */
  noteCheckAt(peerUrl: string): void {
    for (const [id, urls] of this.#known) {
      const isThere = urls !== "anywhere" && urls.includes(peerUrl);
      if (isThere) this.#checkingSeenMs.set(id, this.#clock.monotonicMs());
    }
  }

  checkingSeenMs(id: MemberId): number | undefined {
    return this.#checkingSeenMs.get(id);
  }

  versions(member: Member): Promise<MemberVersions> {
    return this.#request(member.id, async ({ server }) => server.status.versions);
  }

  report(member: Member): Promise<MemberReport> {
    const atUrl = [...this.#known].findLast(([, urls]) => urls[0] === member.peerUrls[0])?.[0];
    return this.#request(member.id || (atUrl ?? member.id), async ({ server }) => server.status.report());
  }

  witnessStatus(member: Member): Promise<WitnessStatus> {
    return this.#request(member.id, ({ server }) => (server as RaftServer).log.witness.inspectHere());
  }

  maintain(): Promise<void> {
    return Promise.reject(new Error("simulated clients do not forward maintenance"));
  }

  auditLines(member: Member, revisions: readonly number[]): Promise<readonly string[]> {
    return this.#request(member.id, async ({ server }) => (await server.audit?.linesAt(revisions)) ?? []);
  }

  hashKv(member: Member, _url: string, revision: number): Promise<PeerHash> {
    return this.#request(member.id, ({ server }) => server.hashes.forPeer(revision));
  }

  renewLeases(leader: Member, ids: readonly LeaseId[]): Promise<number[]> {
    return this.#request(leader.id, ({ server }) => server.leaseCalls.renewHere(ids));
  }

  leaseTimes(leader: Member, id: LeaseId, withKeys: boolean): Promise<LeaseTimes> {
    return this.#request(leader.id, ({ server }) => server.leaseCalls.timesHere(id, withKeys));
  }

  promote(leader: Member, id: MemberId): Promise<Member[]> {
    return this.#request(leader.id, ({ server }) => server.log.reconfiguration.promoteHere(id));
  }

  join(leader: Member, request: JoinRequest, origin: JoinOrigin): Promise<JoinResponse> {
    return this.#request(
      leader.id,
      ({ server }) => server.log.admission?.joinHere(request, origin) ?? Promise.reject(errors.notLeader()),
    );
  }

  #request<T>(id: MemberId, handle: (to: LiveMember) => Promise<T>): Promise<T> {
    if (!this.#reaches(id)) return Promise.reject(new Error("unknown peer"));
    const there = () => this.#station(id);
    const respond = (station: Station) => {
      const to = station as SimMember;
      return to.server === undefined ? Promise.reject(errors.stopped()) : handle(to as LiveMember);
    };

    // Even a lost connection would let a dead process continue, and append to its log.
    return this.#clock.whileAlive(() => this.#network.requestAt(this.#local, there, respond));
  }
}

/** What a member without data uses to find its cluster. */
export function finderOf({ findByUrl }: Pick<MemberHooks, "findByUrl">): ClusterFinder {
  return {
    async cluster(urls) {
      const views = urls.map((url) => findByUrl(url)?.server?.cluster);
      const found = views.find((view) => view !== undefined && view.members().length > 0);
      if (found === undefined) throw new Error("could not retrieve cluster information from the given URLs");
      return { id: found.id, members: found.members() };
    },
    async versions(member) {
      const server = findByUrl(member.peerUrls[0]!)?.server;
      if (server === undefined) throw new Error("connection refused");
      return server.status.versions;
    },
    difference: async (a, b) => (a.join() === b.join() ? undefined : "other URLs"),
  };
}

type LiveMember = SimMember & { readonly server: NonNullable<SimMember["server"]> };

function joined(chunks: readonly Uint8Array[]): Uint8Array {
  const buffer = new Uint8Array(chunks.reduce((sum, chunk) => sum + chunk.length, 0));
  let at = 0;
  for (const chunk of chunks) {
    buffer.set(chunk, at);
    at += chunk.length;
  }
  return buffer;
}
