/**
 * Exchanges messages with the other members over etcd's peer protocol. `send` is the outgoing path; incoming
 * requests arrive through `routes.ts`. DESIGN.md shows the connections.
 */

import { type Message, MessageType } from "../codec/raftpb/message.ts";
import { assert } from "../lib/assert.ts";
import type { Clock } from "../lib/clock.ts";
import type { ClusterId, LeaseId, MemberId } from "../lib/ids.ts";
import type { Logger } from "../lib/logger.ts";
import type { Metrics } from "../lib/metrics.ts";
import type { MemberVersions } from "../lib/versions.ts";
import { messageName } from "../raft/message.ts";
import type { JoinOrigin, JoinRequest, JoinResponse } from "../replication/raft/auto/protocol.ts";
import type { OutgoingSnapshot } from "../replication/raft/options.ts";
import type { IncomingSnapshot } from "../replication/raft/snapshot/receive-snapshot.ts";
import type { WitnessStatus } from "../replication/raft/witness/store.ts";
import type { MemberReport } from "../server/members/member-report.ts";
import type { LeaseTimes, MaintenanceTask, PeerHash, Peers, ReportQuery } from "../server/peers.ts";
import { formatId, type Member } from "../state/membership/member.ts";
import { HttpClient } from "../transport/http1/client/client.ts";
import type { Redirect, TlsSource } from "../transport/http1/client/dial.ts";
import { fetchBackupPosition } from "./backup-position.ts";
import { instanceHeaders, type LocalIdentity } from "./cluster-headers.ts";
import { defaultPeerLimits, type PeerLimits } from "./limits.ts";
import type { LocalMember, LocalRaftLog } from "./local-member.ts";
import { LostMessages } from "./lost-messages.ts";
import { requestMaintenance } from "./maintenance.ts";
import { Peer, type PeerEnvironment } from "./peer.ts";
import { PeerMetrics, type PeerSeries } from "./peer-metrics.ts";
import { Remote } from "./remote.ts";
import { fetchAddresses } from "./requests/addresses.ts";
import { fetchAuditLines } from "./requests/audit-lines.ts";
import { fetchPage, parseMembers, type RequestOptions, textOf } from "./requests/cluster.ts";
import { atFirstUrl } from "./requests/first-url.ts";
import { fetchHash } from "./requests/hash-kv.ts";
import { requestJoin } from "./requests/join.ts";
import { fetchLeaseTimes, promote, renewLeases, revokeOverdue } from "./requests/leader.ts";
import { fetchReport } from "./requests/report.ts";
import { fetchVersions } from "./requests/versions.ts";
import type { SnapshotDir } from "./snapshot/snapshot-dir.ts";
import { fetchWitnessStatus } from "./witness.ts";

/** The leader may wait two election timeouts before it admits a member. */
const joinTimeoutMs = 30_000;

export interface PeerTransportOptions {
  readonly localId: MemberId;
  readonly clusterId: ClusterId;
  /** `--initial-advertise-peer-urls`, sent so that members that do not know this one yet can reach it. */
  readonly localUrls: readonly string[];
  /** Identifies this run of the member, so that it can reject its own requests. */
  readonly instanceId?: string | undefined;
  /** Where incoming snapshots are stored. */
  readonly snapshots: SnapshotDir;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: Metrics;
  /** etcd uses one second plus the election timeout. */
  readonly dialTimeoutMs: number;
  readonly tls?: TlsSource | undefined;
  /** Source address for outgoing connections; chosen by the OS if unset. */
  readonly localAddress?: string | undefined;
  readonly redirect?: Redirect | undefined;
  readonly limits?: Partial<PeerLimits>;
  /**
   * Whether a peer is also dialed at the URLs that it or another peer reports. Every connection in both
   * directions must then be authenticated. Default: false.
   */
  readonly followsMoves?: boolean | undefined;
}

export class PeerTransport implements Peers {
  readonly local: LocalIdentity;
  readonly limits: PeerLimits;
  readonly snapshots: SnapshotDir;
  readonly followsMoves: boolean;
  readonly #client: HttpClient;
  readonly #requestOptions: RequestOptions;
  readonly #logger: Logger;
  readonly #metrics: PeerMetrics;
  readonly #lost: LostMessages;
  readonly #environment: PeerEnvironment;
  readonly #peers = new Map<MemberId, Peer>();
  readonly #remotes = new Map<MemberId, Remote>();
  #member: LocalMember | undefined;
  #appendsPaused = false;
  #isStopped = false;
  #hasReportedRemoval = false;

  constructor(options: PeerTransportOptions) {
    const { clock, dialTimeoutMs, tls, localAddress, redirect } = options;
    const logger = options.logger.at("peer");
    this.#logger = logger;
    this.limits = { ...defaultPeerLimits, ...options.limits };
    this.snapshots = options.snapshots;
    this.followsMoves = options.followsMoves ?? false;
    this.local = {
      id: options.localId,
      clusterId: options.clusterId,
      urls: options.localUrls,
      instanceId: options.instanceId,
    };
    const client = new HttpClient({
      clock,
      limits: this.limits.http,
      dialTimeoutMs,
      tls,
      localAddress,
      redirect,
      headers: instanceHeaders(options.instanceId),
    });
    this.#client = client;
    // Every request names this cluster, so that a foreign member at a reused address rejects it.
    const clusterHeader = { "X-Etcd-Cluster-ID": formatId(options.clusterId) };
    const request: HttpClient["request"] = (url, message, limits) =>
      client.request(url, { ...message, headers: { ...message.headers, ...clusterHeader } }, limits);
    this.#requestOptions = { client: { request }, logger, timeoutMs: this.limits.requestTimeoutMs };
    this.#metrics = new PeerMetrics(options.metrics, options.localId);
    this.#lost = new LostMessages((id) => {
      if (!this.#isStopped) this.#member?.log.reportUnreachable(id);
    });
    this.#environment = {
      local: this.local,
      client,
      limits: this.limits,
      clock,
      logger,
      dialTimeoutMs,
      snapshots: { sending: 0 },
      onMessages: (messages) => this.#onMessages(messages),
      onReceiving: (id) => this.reportReceiving(id),
      onDown: (id) => this.#member?.log.reportDown?.(id),
      onStreamEnded: () => {
        if (!this.#hasAcceptedStream) this.#member?.log.reportDisplaced?.();
      },
      onUnreachable: (id) => this.#lost.add(id),
      onLocalRemoved: () => this.#onLocalRemoved(),
    };
  }

  /** Starts delivering incoming messages to `member`. Earlier messages are dropped. */
  serve(member: LocalMember): void {
    this.#member = member;
  }

  /** Replaces the connections to all peers, without losing a message. */
  reconnect(): void {
    for (const peer of this.#peers.values()) peer.reconnect();
  }

  // Implementation of `Peers`.

  /**
   * Never blocks, and invokes no callback before it returns. A message that cannot be sent, now or later, is
   * dropped and reported asynchronously through `reportUnreachable`. Messages to unknown members or to ID 0
   * are ignored.
   */
  send(messages: readonly Message[]): void {
    if (this.#isStopped) return;
    for (const message of messages) {
      const peer = this.#peers.get(message.to);
      if (peer !== undefined) peer.send(message);
      else this.#sendToRemote(message);
    }
    // Write now, so that the peers work while this member applies entries.
    for (const peer of this.#peers.values()) peer.flush();
  }

  sendSnapshot(snapshot: OutgoingSnapshot, done: (ok: boolean) => void): void {
    const peer = this.#peers.get(snapshot.message.to);
    if (peer === undefined) done(false);
    else peer.sendSnapshot(snapshot, done);
  }

  #sendToRemote(message: Message): void {
    const remote = this.#remotes.get(message.to);
    if (remote !== undefined) {
      remote.send(message);
      return;
    }
    if (message.to === 0n || message.to === this.local.id || !this.#logger.enabled("debug")) return;
    this.#logger.debug("ignored message send request; unknown remote peer target", {
      type: messageName(message.type),
      "unknown-target-peer-id": formatId(message.to),
    });
  }

  /**
   * Adds a peer, or updates the URLs of a known one.
   * @throws Error if the member's peer URLs are missing or invalid.
   */
  add({ id, peerUrls }: Pick<Member, "id" | "peerUrls">): void {
    assert(id !== this.local.id, "peer: cannot add the local member as a peer");
    if (this.#isStopped) return;
    const known = this.#peers.get(id);
    if (known !== undefined) {
      known.update(peerUrls);
      this.#log("updated remote peer", {
        "updated-remote-peer-id": formatId(id),
        "updated-remote-peer-urls": peerUrls,
      });
      return;
    }
    this.#remotes.get(id)?.stop();
    this.#remotes.delete(id);
    const peer = new Peer(id, peerUrls, this.#metrics.of(id), this.#environment);
    if (this.#appendsPaused) peer.pauseAppends();
    this.#peers.set(id, peer);
    this.#log("added remote peer", { "remote-peer-id": formatId(id), "remote-peer-urls": peerUrls });
  }

  remove(id: MemberId): void {
    const peer = this.#peers.get(id);
    const fields = { "removed-remote-peer-id": formatId(id) };
    if (peer === undefined) {
      this.#logger.warn("skipped removing already removed peer", {
        "local-member-id": formatId(this.local.id),
        ...fields,
      });
      return;
    }
    this.#peers.delete(id);
    peer.stop();
    this.#log("removed remote peer", fields);
  }

  activeSinceMs(id: MemberId): number | undefined {
    return this.#peers.get(id)?.status.activeSinceMs;
  }

  checkingSeenMs(id: MemberId): number | undefined {
    return this.#peers.get(id)?.status.checkingSeenMs;
  }

  isUnreached(): boolean {
    return !this.#hasAcceptedStream && [...this.#peers.values()].some((peer) => peer.hasDialedStream);
  }

  /** Read at every tick, so it allocates no list. */
  get #hasAcceptedStream(): boolean {
    for (const peer of this.#peers.values()) if (peer.hasAcceptedStream) return true;
    return false;
  }

  isInboundOnly(id: MemberId): boolean {
    return this.#peers.get(id)?.isInboundOnly === true;
  }

  async locatePeers(): Promise<boolean> {
    if (!this.followsMoves) return this.activePeers > 0;

    // After a swap, a peer's URL leads to another member, so each URL is queried by itself.
    const urls = new Set([...this.#peers.values()].flatMap((peer) => peer.urls));
    const responses = await Promise.all([...urls].map((url) => this.#learnAddressesAt(url)));
    return responses.includes(true);
  }

  /** Resolves with whether a peer has responded at `url`. Never rejects. */
  async #learnAddressesAt(url: string): Promise<boolean> {
    const found = await fetchAddresses(url, this.local.clusterId, this.#requestOptions).catch(
      () => undefined,
    );
    if (found === undefined || !this.#peers.has(found.responder)) return false;

    for (const [id, urls] of found.urlsById) {
      const peer = this.#peers.get(id);
      peer?.setReportedUrls([...urls, ...peer.reportedUrls]);
    }
    return true;
  }

  versions(member: Member): Promise<MemberVersions> {
    return fetchVersions(this.#routed(member), this.#requestOptions);
  }

  membersOf(member: Member): Promise<readonly Member[]> {
    return atFirstUrl(this.#routed(member).peerUrls, async (url) => {
      const response = await fetchPage(url, "/members", this.#requestOptions);
      return parseMembers(textOf(response));
    });
  }

  report(member: Member, query?: ReportQuery): Promise<MemberReport> {
    return fetchReport(this.#routed(member), this.#requestOptions, query);
  }

  auditLines(member: Member, revisions: readonly number[]): Promise<readonly string[]> {
    return fetchAuditLines(this.#routed(member), revisions, this.#requestOptions);
  }

  maintain(member: Member, task: MaintenanceTask): Promise<void> {
    return requestMaintenance(this.#routed(member), task, this.local, this.#requestOptions);
  }

  witnessStatus(member: Member): Promise<WitnessStatus | undefined> {
    return fetchWitnessStatus(this.#routed(member), this.local, this.#requestOptions);
  }

  backupPosition(member: Member): Promise<string> {
    return fetchBackupPosition(member, this.local, this.#requestOptions);
  }

  async hashKv(
    { id }: Member,
    url: string,
    revision: number,
    timeoutMs = this.limits.hashTimeoutMs,
  ): Promise<PeerHash> {
    // The request's own connection does not reveal a peer that has frozen or lost its power, but the peer's
    // streams do.
    const { clock } = this.#environment;
    const sinceMs = this.activeSinceMs(id);
    const lost = new AbortController();
    const checkPeer = (): void => {
      const hasStayedActive = sinceMs !== undefined && this.activeSinceMs(id) === sinceMs;
      if (hasStayedActive) timer = clock.after(this.limits.hashTimeoutMs, checkPeer);
      else lost.abort();
    };
    let timer = clock.after(this.limits.hashTimeoutMs, checkPeer);

    try {
      const options = { ...this.#requestOptions, timeoutMs };
      return await fetchHash(url, revision, this.local.clusterId, options, lost.signal);
    } catch (cause) {
      if (!lost.signal.aborted) throw cause;
      throw new Error("lost the connection to the peer while waiting for its hash", { cause });
    } finally {
      timer.cancel();
    }
  }

  renewLeases(leader: Member, ids: readonly LeaseId[], signal: AbortSignal): Promise<number[]> {
    return renewLeases(this.#routed(leader), ids, this.#limited(leader, "renew", signal));
  }

  leaseTimes(leader: Member, id: LeaseId, withKeys: boolean, signal: AbortSignal): Promise<LeaseTimes> {
    return fetchLeaseTimes(this.#routed(leader), id, withKeys, this.#limited(leader, "timeToLive", signal));
  }

  revokeOverdue(leader: Member, ids: readonly LeaseId[], signal: AbortSignal): Promise<void> {
    return revokeOverdue(this.#routed(leader), ids, this.#limited(leader, "timeToLive", signal));
  }

  promote(leader: Member, id: MemberId, token: string | undefined): Promise<Member[]> {
    return promote(this.#routed(leader), id, token, this.#requestOptions);
  }

  join(leader: Member, request: JoinRequest, origin: JoinOrigin): Promise<JoinResponse> {
    const { peerUrls } = this.#routed(leader);
    return requestJoin(peerUrls, request, { ...this.#requestOptions, timeoutMs: joinTimeoutMs }, origin);
  }

  /**
   * Orders the member's peer URLs so that a request does not first wait for the timeout of one that is known
   * to be dead.
   */
  #routed(member: Member): Member {
    const peer = this.#peers.get(member.id);
    return peer === undefined ? member : { ...member, peerUrls: peer.activeUrlFirst(member.peerUrls) };
  }

  /**
   * Returns options whose requests first wait for one of the member's `leaseSlots`. A request is not sent if
   * `signal` has aborted by the time it gets a slot.
   */
  #limited(member: Member, kind: keyof Peer["leaseSlots"], signal: AbortSignal): RequestOptions {
    const request: HttpClient["request"] = async (...args) => {
      const peer = this.#peers.get(member.id);
      if (peer === undefined) throw new Error(`member ${formatId(member.id)} is not a peer`);
      return peer.leaseSlots[kind].run(() => {
        signal.throwIfAborted();
        return this.#requestOptions.client.request(...args);
      });
    };
    return { ...this.#requestOptions, client: { request } };
  }

  /** The number of active peers. */
  get activePeers(): number {
    return [...this.#peers.values()].filter((peer) => peer.status.isActive).length;
  }

  pauseAppends(): void {
    this.#appendsPaused = true;
    for (const peer of this.#peers.values()) peer.pauseAppends();
  }

  resumeAppends(): void {
    this.#appendsPaused = false;
    for (const peer of this.#peers.values()) peer.resumeAppends();
  }

  /** Closes all connections. */
  stop(): void {
    if (this.#isStopped) return;
    this.#isStopped = true;
    for (const peer of this.#peers.values()) peer.stop();
    for (const remote of this.#remotes.values()) remote.stop();
    this.#peers.clear();
    this.#remotes.clear();
    this.#client.close();
  }

  // The following members are used by handlers/.

  peer(id: MemberId): Peer | undefined {
    return this.#peers.get(id);
  }

  /** The URLs that have been reported for each peer, and that the membership lacks. */
  reportedUrls(): [MemberId, readonly string[]][] {
    return [...this.#peers].map(([id, peer]) => [id, peer.reportedUrls]);
  }

  isRemoved(id: MemberId): boolean {
    return this.#member?.log.isRemoved(id) ?? false;
  }

  get snapshotSpace(): LocalRaftLog["snapshotSpace"] {
    return this.#member?.log.snapshotSpace;
  }

  /** Resolves when Raft has accepted the snapshot; rejects otherwise. */
  async deliverSnapshot(snapshot: IncomingSnapshot): Promise<void> {
    if (this.#isStopped || this.#member === undefined) throw new Error("stopped");
    await this.#member.log.receiveSnapshot(snapshot);
  }

  get isStopped(): boolean {
    return this.#isStopped;
  }

  /**
   * The metric series for a sender. Unknown senders share one set, so that they cannot exhaust memory with
   * series.
   */
  seriesOf(id: MemberId | undefined): PeerSeries {
    const isKnown = id !== undefined && (this.#peers.has(id) || this.#remotes.has(id));
    return isKnown ? this.#metrics.of(id) : this.#metrics.ofUnknownSenders;
  }

  /** Records the URLs of a member of this cluster that is not known yet. */
  addRemote(id: MemberId, urls: readonly string[]): void {
    if (this.#isStopped || id === this.local.id || this.#peers.has(id) || this.#remotes.has(id)) return;
    if (this.isRemoved(id) || this.#remotes.size >= this.limits.remotes) return;
    try {
      this.#remotes.set(id, new Remote(id, urls, this.#metrics.of(id), this.#environment));
    } catch (error) {
      this.#logger.warn("ignored URLs of a remote peer", {
        "remote-peer-id": formatId(id),
        error: (error as Error).message,
      });
      return;
    }
    this.#log("added new remote peer", { "remote-peer-id": formatId(id), "remote-peer-urls": urls });
  }

  /** Reports that part of a large message or of a snapshot has arrived from member `id`. */
  reportReceiving(id: MemberId): void {
    if (!this.#isStopped) this.#member?.log.reportReceiving?.(id);
  }

  /** Delivers a validated message that arrived in a POST. */
  deliver(message: Message): void {
    if (!this.#isStopped) this.#member?.log.receive(message);
  }

  #onMessages(messages: readonly Message[]): void {
    if (this.#isStopped) return;
    for (const message of messages) {
      if (this.#isForUs(message)) this.#member?.log.receive(message);
    }
  }

  #isForUs(message: Message): boolean {
    if (message.to !== this.local.id) {
      this.#logger.warn("rejected Raft message to mismatch member", {
        "local-member-id": formatId(this.local.id),
        "mismatch-member-id": formatId(message.to),
      });
      return false;
    }
    if (this.isRemoved(message.from)) {
      this.#logger.warn("rejected Raft message from removed member", {
        "local-member-id": formatId(this.local.id),
        "removed-member-id": formatId(message.from),
      });
      return false;
    }
    // Snapshots have their own endpoint; a MsgSnap is useless without its file.
    return message.type !== MessageType.snap;
  }

  #onLocalRemoved(): void {
    if (this.#hasReportedRemoval || this.#isStopped) return;
    this.#hasReportedRemoval = true;
    this.#member?.log.wasRemoved();
  }

  #log(text: string, fields: Record<string, string | readonly string[]>): void {
    this.#logger.info(text, { "local-member-id": formatId(this.local.id), ...fields });
  }
}
