/**
 * Responds to Raft's vote requests on the witness's behalf, and keeps the witness in the configuration. See
 * DESIGN.md.
 */

import { EntryType } from "../../../codec/raftpb/entry.ts";
import { createMessage, type Message, MessageType } from "../../../codec/raftpb/message.ts";
import { noBytes } from "../../../lib/bytes.ts";
import { toError } from "../../../lib/caught.ts";
import { type MemberId, newWitnessId, noMember, type RaftIndex, type Term } from "../../../lib/ids.ts";
import { waitAtMost } from "../../../lib/wait-at-most.ts";
import type { RawNode } from "../../../raft/raw-node.ts";
import type { EmptyTail } from "../../../raft/witness.ts";
import { witnessError } from "../../../state/membership/cluster.ts";
import { formatId, type Member, parseMemberId } from "../../../state/membership/member.ts";
import { electionTimeoutMs } from "../../log.ts";
import type { RaftPeers, RaftSettings } from "../options.ts";
import { Claims, type ClaimsOptions, precedes, predates } from "./claims.ts";
import { ballotOf, finalTerm, retireRecord, timeoutMs, WitnessRegister } from "./register.ts";
import type { Claim, WitnessControl, WitnessRecord, WitnessStatus } from "./store.ts";

/** Between two reads of a record that is in order. With its TLS handshake, a read takes about 10 kB. */
const probeIntervalMs = 3_600_000;
const retryMinMs = 1_000;
const retryMaxMs = 300_000;
/** Each election that finds the store failing delays the next request by this much more, up to the limit. */
const voteDelayStepMs = 100;
const voteDelayMaxMs = 30_000;
/** How long a member that has just started waits for its peer. */
export const startWaitMs = (settings: RaftSettings): number => 10 * electionTimeoutMs(settings);
/** Between two identical log messages. */
const logIntervalMs = 60_000;
/** Between two reports of a split brain. */
const alarmIntervalMs = 600_000;

export interface WitnessOptions extends ClaimsOptions {
  readonly node: ClaimsOptions["node"] & Pick<RawNode, "role" | "leader" | "isRecovering" | "emptyTail">;
  readonly peers: Pick<RaftPeers, "witnessStatus" | "activeSinceMs">;
  readonly changes: () => { changeWitness(change: "add" | "remove", id: MemberId): Promise<unknown> };
}

/** The status of a peer that has not reported one. */
const unknownView = {
  location: undefined,
  record: undefined,
  isReachable: false,
  isSolo: false,
  canTakeOver: false,
};

/** Only for a member without a leader: next to a running peer, it causes a split brain. */
const lastResort =
  "If the peer is gone for good, start this member once with --force-new-cluster (force-new-cluster: true in a configuration file). " +
  "With --backup-to, it then takes the writes that it lacks from the backup, or logs how to";

export class Witness implements WitnessControl {
  readonly claims: Claims;
  readonly #options: WitnessOptions;
  /** Undefined without `--witness`, and after `remove`. */
  #register: WitnessRegister | undefined;
  /** The record that this member has created. It adds no other, so two clusters never share one. */
  #createdId: string | undefined;
  /** The ID of the next record. Failed attempts share it, so that they evict no other cluster's record. */
  #nextId: string | undefined;
  /** Why this leader's latest attempt to add or replace the witness failed. */
  #obstacle: string | undefined;
  /** The term in which the witness last rejected this member. */
  #rejectedTerm = -1;
  /** The term of the latest release that was offered to Raft. */
  #adoptedTerm = 0;
  #isVoting = false;
  #voteDelayMs = 0;
  /** While the store fails, pre-votes are dropped until this time. */
  #voteAtMs = 0;
  /** When this member stops waiting for its peer after a start; 0 once it has known a leader. */
  #startEndMs: number;
  #isChecking = false;
  #wasSolo = false;
  /** What the latest check was based on. A change makes the next one due. */
  #checkedBasis = "";
  #checkAtMs = 0;
  #alarmAtMs = 0;
  #retryMs = retryMinMs;
  #logged = { text: "", atMs: 0 };

  constructor(options: WitnessOptions) {
    this.#options = options;
    this.claims = new Claims(options);
    this.#register = options.witnessStore && new WitnessRegister(options.witnessStore, options);
    this.#startEndMs = options.clock.monotonicMs() + startWaitMs(options.settings);
  }

  get status(): WitnessStatus {
    const { cluster, node, settings, witnessStore } = this.#options;
    const witnessId = cluster.isLearner ? undefined : cluster.witnessId;
    const register = cluster.isLearner ? undefined : this.#register;
    const problem = witnessId === undefined ? this.#obstacle : this.#takeoverProblem;

    return {
      memberId: formatId(cluster.localId),
      name: settings.name,
      witnessId: witnessId && formatId(witnessId),
      location: register && witnessStore?.displayName,
      isReachable: register !== undefined && register.error === undefined,
      record: witnessId === undefined ? register?.records[0] : this.#record,
      isSolo: node.isSolo,
      canTakeOver: witnessId !== undefined && problem === undefined,
      problem,
    };
  }

  get hasSplitBrain(): boolean {
    return this.claims.problem !== undefined;
  }

  /** Why this member has no leader, if the witness has rejected it or it has lost a split brain. */
  get problem(): string | undefined {
    const { leader, term } = this.#options.node;
    if (this.claims.hasYielded) return this.claims.problem;

    const isRejected = leader === noMember && term === this.#rejectedTerm;
    return isRejected ? this.status.problem : undefined;
  }

  /** Reads the record, and resolves with this member's view. Never rejects. */
  async inspectHere(): Promise<WitnessStatus> {
    // The request may take longer, but only after another was slow or has timed out.
    await waitAtMost(this.#options.clock, timeoutMs + 100, this.#probe());
    if (this.#mustRecreate) this.#checkAtMs = 0;
    return this.status;
  }

  inspect(): Promise<WitnessStatus[]> {
    const here = this.#options.cluster.isLearner ? [] : [this.inspectHere()];
    return Promise.all([...here, ...this.#peers.map((peer) => this.#inspectPeer(peer))]);
  }

  async remove(): Promise<void> {
    const { cluster, changes, logger, peers, witnessStore } = this.#options;
    const id = cluster.witnessId;
    if (id === undefined) throw witnessError("the cluster has no witness");

    const absent = this.#peers.find((peer) => peers.activeSinceMs(peer.id) === undefined);
    if (absent !== undefined) {
      throw witnessError(
        `without the witness, the cluster needs ${absent.name} for its quorum: start it, or run \`etclite ctl member remove ${formatId(absent.id)}\``,
      );
    }

    // Without a register, this member's next check does not add a witness again.
    const register = this.#register;
    this.#register = undefined;
    await changes()
      .changeWitness("remove", id)
      .catch((error: unknown) => {
        this.#register ??= register;
        throw error;
      });
    this.#obstacle = undefined;
    logger.info("removed the witness; remove --witness from both members, or a restart adds it again");

    if (witnessStore === undefined) return;
    await new WitnessRegister(witnessStore, this.#options).delete(formatId(id)).catch(() => {});
  }

  /** @throws EtcdError if the voter that would remain after removing member `id` could not be elected. */
  async checkRemoval(id: MemberId): Promise<void> {
    const { cluster, node } = this.#options;
    const isVoter = cluster.member(id)?.isLearner === false;
    if (cluster.witnessId === undefined || !isVoter) return;

    const alreadyLeadsWithoutIt = node.isSolo && id !== cluster.localId;
    if (alreadyLeadsWithoutIt) return;

    const statuses = await this.inspect();
    const remaining = statuses.find(({ memberId }) => memberId !== formatId(id));
    if (remaining === undefined) return;
    if (remaining.isSolo || remaining.canTakeOver) return;

    throw witnessError(
      `${remaining.name} could not lead alone: ${remaining.problem}. With both members running, \`etclite ctl witness remove\` lifts this check`,
    );
  }

  prepareToStop(): void {
    this.#options.loop.withNode((raft) => raft.prepareToStop());
  }

  /** Before a shutdown, lets the peer continue alone without waiting for its timeout. Never rejects. */
  async handOver(): Promise<void> {
    const { cluster, node, loop, clock, settings } = this.#options;
    if (cluster.witnessId === undefined) return;

    const pause = () => new Promise<void>((resolve) => clock.after(settings.tickMs / 4, resolve));
    loop.withNode((raft) => raft.handOver());

    // A vote that is on its way would lock the peer out.
    const voteEndMs = clock.monotonicMs() + timeoutMs;
    while (node.role === "candidate" && clock.monotonicMs() < voteEndMs) await pause();

    if (this.#release !== undefined) return this.#releaseRecord();

    // A new term shows that the peer has started its election.
    const { term } = node;
    const endMs = clock.monotonicMs() + electionTimeoutMs(settings) / 2;
    while (node.term === term && clock.monotonicMs() < endMs) {
      const mayPeerTakeOver = this.status.canTakeOver && this.#hasActivePeer;
      if (!mayPeerTakeOver) return;
      await pause();
    }
  }

  /** Handles a vote or pre-vote request that Raft has addressed to the witness. */
  vote(request: Message): Promise<void> {
    if (this.claims.hasYielded) return Promise.resolve();
    return request.type === MessageType.preVote ? this.#handlePreVote(request) : this.#handleVote(request);
  }

  /** A pre-vote only reads the record. Raft gets no response unless it is granted. */
  async #handlePreVote(request: Message): Promise<void> {
    const register = this.#register;
    const isFailing = register?.error !== undefined;
    const isDelayed = isFailing && this.#options.clock.monotonicMs() < this.#voteAtMs;
    if (this.#isVoting || isDelayed) return;

    this.#isVoting = true;
    const ballot = ballotOf(request);
    if (isFailing) {
      await this.#probe();
    } else if (register?.allows(ballot)) {
      // Only new entries can turn a rejection into a grant, so a stale member causes no traffic.
      await register.read();
    }
    const isGranted = register?.error === undefined && register?.allows(ballot);
    this.#endVote(register);

    if (!isGranted) {
      // With the entries of a release, the next pre-vote may be granted.
      const hasLogChanged = this.#adoptRelease();
      if (!hasLogChanged) this.#noteRejection();
      return;
    }

    if (this.#awaitsPeer) return;
    // In a new term, this member could no longer write the record again.
    if (this.#mustRecreate) return;

    this.#respond(request, { type: MessageType.preVoteResp, reject: false });
  }

  /** A vote is a compare-and-swap of the record. The claim is saved before Raft learns that it leads. */
  async #handleVote(request: Message): Promise<void> {
    const { node } = this.#options;
    const register = this.#register;

    this.#isVoting = true;
    const isGranted = await register?.grant(ballotOf(request));
    const isStillCandidate = node.role === "candidate" && node.term === request.term;
    if (isGranted && isStillCandidate) await this.claims.extend(request.to);
    this.#endVote(register);

    if (!isGranted) this.#noteRejection();
    this.#respond(request, { type: MessageType.voteResp, reject: !isGranted });
  }

  /** Allows the next pre-vote, after a growing delay if the store fails. */
  #endVote(register: WitnessRegister | undefined): void {
    this.#isVoting = false;

    const isFailing = register?.error !== undefined;
    this.#voteDelayMs = isFailing ? Math.min(this.#voteDelayMs + voteDelayStepMs, voteDelayMaxMs) : 0;
    this.#voteAtMs = this.#options.clock.monotonicMs() + this.#voteDelayMs;
  }

  #noteRejection(): void {
    this.#rejectedTerm = this.#options.node.term;
    this.#log("error", "the witness does not elect this member", this.status.problem);
  }

  #respond(request: Message, { type, reject }: Pick<Message, "type" | "reject">): void {
    const response = createMessage({ type, to: request.from, reject }, request.to, request.term);
    this.#options.loop.withNode((raft) => raft.step(response));
  }

  /** Must be called on every Raft tick. */
  tick(nowMs: number): void {
    const { cluster, node, logger } = this.#options;
    const usesWitness = cluster.witnessId !== undefined || this.#register !== undefined;
    if (node.leader !== noMember) this.#startEndMs = 0;
    if (this.claims.hasYielded) this.claims.commitOwn();

    if (nowMs >= this.#alarmAtMs && this.hasSplitBrain) {
      this.#alarmAtMs = nowMs + alarmIntervalMs;
      logger.error("split brain: the members of the pair have diverged", { reason: this.claims.problem });
    }

    if (cluster.isLearner || !usesWitness) return;

    if (node.isSolo && !this.#wasSolo)
      logger.warn("the witness has elected this member; new writes have one copy until its peer catches up");
    this.#wasSolo = node.isSolo;

    this.#checkIfDue(nowMs);
  }

  #checkIfDue(nowMs: number): void {
    if (this.#isChecking || this.claims.hasYielded) return;

    // A vote would have to wait for the check.
    const isInElection = this.#isVoting || this.#options.node.role === "candidate";
    if (isInElection) return;

    const basis = this.#checkBasis;
    const hasChanged = basis !== this.#checkedBasis;
    if (!hasChanged && nowMs < this.#checkAtMs) return;

    if (hasChanged) this.#retryMs = retryMinMs;
    this.#checkedBasis = basis;
    void this.#check();
  }

  /** Everything that the outcome of a check depends on, as a text that can be compared. */
  get #checkBasis(): string {
    const { cluster, node, peers } = this.#options;
    const { witnessId } = cluster;
    const isReachable = this.#register?.error === undefined;

    // Until there is a witness, a new connection counts too: a peer that has restarted may have `--witness`
    // now.
    const connections = this.#peers.map(({ id }) => witnessId ?? peers.activeSinceMs(id));
    return [
      witnessId,
      node.commitTerm,
      this.#record?.id,
      isReachable,
      this.#mustRecreate,
      ...connections,
    ].join();
  }

  /** The record of the configuration's witness, as last read. */
  get #record(): WitnessRecord | undefined {
    const { witnessId } = this.#options.cluster;
    return witnessId && this.#register?.find(formatId(witnessId));
  }

  /** Rule 8: what the peer needs to rebuild this solo leader's log, if that is possible. */
  get #release(): WitnessRecord["released"] {
    const { own, rival } = this.claims;
    if (own === undefined || rival !== undefined) return undefined;

    const tail = this.#options.node.emptyTail(own.base.index);
    return tail && { ...tail, base: own.base };
  }

  async #releaseRecord(): Promise<void> {
    const { loop, logger, node } = this.#options;
    const released = this.#release;
    const { term, holder } = this.claims.own!;

    loop.withNode((raft) => raft.stepDown());
    await this.#register?.read();

    // Once its claim has ended, this member can no longer write a lost record again. The record must
    // therefore be intact now.
    const record = this.#record;
    const isIntact = record?.term === term && record.holder === holder;
    if (this.#storeProblem || !isIntact) return;
    if (node.term !== term) return;

    const hasEnded = await this.claims.end();
    if (!hasEnded) return;

    const isWritten = await this.#register!.write({ ...record, released }).catch(() => false);
    if (isWritten) logger.info("released the witness; either member can start alone");
  }

  /**
   * Appends the empty entries with which the peer has stopped, as if it had sent them. Returns whether the
   * log has changed.
   */
  #adoptRelease(): boolean {
    const { loop, node } = this.#options;
    const record = this.#record;
    if (record?.released === undefined) return false;

    // The peer's log may lack what this member has committed alone.
    const { own } = this.claims;
    if (own !== undefined && !precedes(own, record.released.base)) return false;

    const isObsolete = node.term > record.term;
    if (isObsolete || this.#adoptedTerm === record.term) return false;
    this.#adoptedTerm = record.term;

    // A contradiction means that the peer has led from a rolled-back disk.
    const append = this.#appendOf(record, record.released);
    if (node.contradicts(append)) return false;

    const { lastIndex, lastTerm } = node;
    loop.withNode((raft) => raft.step(append));
    return node.lastIndex !== lastIndex || node.lastTerm !== lastTerm;
  }

  /** The message with which the record's holder would have sent the entries of its release. */
  #appendOf(record: WitnessRecord, { after, terms }: EmptyTail): Message {
    const { cluster, node } = this.#options;
    const entries = terms.map((term, at) => ({
      type: EntryType.normal,
      term,
      index: (after.index + 1 + at) as RaftIndex,
      data: noBytes,
    }));

    // An append that starts before the commit index is only acknowledged.
    const previous = entries.find(({ index }) => index === node.commitIndex) ?? after;
    const append = {
      type: MessageType.app,
      to: cluster.localId,
      index: previous.index,
      logTerm: previous.term,
      entries: entries.slice(previous.index - after.index),
    };
    return createMessage(append, parseMemberId(record.holder), record.term as Term);
  }

  /** Rule 9: whether the store has lost a vote for this member, after which its peer cannot have led. */
  get #mustRecreate(): boolean {
    const { node } = this.#options;
    const { own, rival } = this.claims;
    if (own === undefined || own.hasYielded) return false;
    if (node.isRecovering || this.#storeProblem) return false;

    // The winner of a split brain takes the record, unless that was retired.
    const record = this.#record;
    if (rival?.hasYielded && record?.holder !== own.holder) return record?.term !== finalTerm;

    const isClaimOpen = own.term === node.term && own.endIndex === undefined;
    if (!isClaimOpen || this.#mayBeOldImage(own)) return false;

    return predates(record, own);
  }

  /**
   * Whether `own` may come from an old image of the disk, such as one from before the witness was replaced.
   */
  #mayBeOldImage(own: Claim): boolean {
    const { cluster, node } = this.#options;
    if (node.isSolo) return false;
    if (this.#awaitsPeer) return true;

    const isSuccessor = ({ id, holder }: WitnessRecord) =>
      id !== own.id && cluster.member(parseMemberId(holder)) !== undefined;
    return this.#register!.records.some(isSuccessor);
  }

  async #recreate(): Promise<void> {
    const { id, term, holder } = this.claims.own!;
    this.#log("warn", "writing the witness's record again", "its store has lost the vote for this member");

    const isValid = () => this.#mustRecreate && this.claims.own!.term === term;
    await this.#register!.create({ id, term, holder, isRecreated: true }, isValid);
  }

  get #peers(): Member[] {
    const { cluster } = this.#options;
    return cluster.voters().filter(({ id }) => id !== cluster.localId);
  }

  get #hasActivePeer(): boolean {
    return this.#peers.some(({ id }) => this.#options.peers.activeSinceMs(id) !== undefined);
  }

  /**
   * After a power failure, this member's disk may have lost writes unnoticed, and the peer that has them is
   * probably booting. A disk on which this member was solo is no exception: it may be an old image.
   */
  get #awaitsPeer(): boolean {
    return this.#options.clock.monotonicMs() < this.#startEndMs;
  }

  /** Whether the witness has elected this member for `term` or a later one. */
  #isHolderSince(term: number): boolean {
    const record = this.#record;
    if (record?.holder !== formatId(this.#options.cluster.localId)) return false;

    // In term 0, the holder has only created the record.
    return record.term >= Math.max(term, 1);
  }

  async #probe(): Promise<void> {
    // The peer takes the record back from a member that has yielded, which would look like a rollback of the
    // store.
    if (this.claims.hasYielded) return;

    const { witnessId } = this.#options.cluster;
    await this.#register?.read(witnessId && formatId(witnessId));
  }

  /** Why the configuration's witness would not let this member lead alone. */
  get #takeoverProblem(): string | undefined {
    return this.claims.problem ?? this.#recordProblem ?? this.#eligibilityProblem;
  }

  get #storeProblem(): string | undefined {
    if (this.#register === undefined) return "this member runs without --witness";

    const { error } = this.#register;
    const advice = "Check that it is up, and this member's URL, CA, credentials and permission for it";
    return error && `cannot use the witness ${this.#options.witnessStore!.displayName}: ${error}. ${advice}`;
  }

  /** Why the record can elect no member. */
  get #recordProblem(): string | undefined {
    if (this.#storeProblem) return this.#storeProblem;

    const record = this.#record;
    if (record?.term === finalTerm)
      return "the witness was retired by --force-new-cluster or by this member's removal: replace this member. If only a copy of the data was forced, run both members";
    if (record !== undefined) return undefined;

    const cause =
      "the witness's record was deleted, or restored into another store, and grants nothing. It is replaced by a member that was leading alone, or once both members run with the same --witness";
    const { leader } = this.#options.node;
    return leader === noMember ? `${cause}. ${lastResort}` : cause;
  }

  /** Why the record, which must exist, would not elect this member with its current log. */
  get #eligibilityProblem(): string | undefined {
    const { cluster, node } = this.#options;
    const register = this.#register!;
    const { id, term, holder, pairedTerm = 0 } = this.#record!;
    const self = formatId(cluster.localId);
    const name = cluster.member(parseMemberId(holder))?.name ?? "a former member";

    if (node.isRecovering) return "this member has lost the end of its WAL, and needs its peer to catch up";
    if (this.#mustRecreate)
      return "the witness has lost its vote for this member: check that its store keeps writes";
    if (node.isSolo && holder !== self)
      return `split brain: the witness names ${name}, although this member leads alone. Restore the link between them, or stop ${name}`;

    const { lastTerm, lastIndex } = node;
    const nextBallot = { id, term: node.term + 1, holder: self, lastTerm, lastIndex };
    if (register.allows(nextBallot)) return undefined;

    const followsPeer = node.leader !== noMember && node.role !== "leader";
    if (followsPeer)
      return "it is catching up, and must keep up for a few seconds, or longer after repeated failures. Leave both members running";

    const wasRolledBack = holder === self || pairedTerm > term;
    const cause = wasRolledBack
      ? `this member's disk was rolled back to before term ${Math.max(term, pairedTerm)}: start its peer`
      : `${name} (${holder}) led alone in term ${term}, and may have writes that this member lacks: start it, or restore the link to it`;
    return `${cause}. ${lastResort}. Writes that no backup has are given up`;
  }

  async #inspectPeer(peer: Member): Promise<WitnessStatus> {
    const unknown = (problem: string): WitnessStatus => ({
      ...this.status,
      ...unknownView,
      memberId: formatId(peer.id),
      name: peer.name || formatId(peer.id),
      problem,
    });

    return this.#options.peers.witnessStatus(peer).then(
      (status) => status ?? unknown("it runs etcd: replace it with etclite"),
      (error: unknown) => unknown(`it does not respond: ${toError(error).message}`),
    );
  }

  /** Reads the record, repairs it or the configuration, and schedules the next check. */
  async #check(): Promise<void> {
    const { cluster, node, changes } = this.#options;
    const { isRecovering, lastTerm } = node;

    this.#isChecking = true;
    await this.#probe();
    if (isRecovering) this.#reportLostSoloWrites(lastTerm);

    try {
      if (this.#mustRecreate) await this.#recreate();

      if (this.#mustReplaceRecreated) {
        await changes().changeWitness("remove", cluster.witnessId!);
      } else if (node.role === "leader") {
        await this.#reconcile();
      } else if (cluster.witnessId === undefined && this.#storeProblem === undefined) {
        // This throws if the peer cannot read the store. A leader without `--witness` would not report that
        // itself.
        await Promise.all(this.#peers.map((peer) => this.#recordAt(peer)));
      }

      const awaitsAddition = cluster.witnessId === undefined && this.#register !== undefined;
      this.#obstacle = awaitsAddition ? this.#storeProblem : undefined;
    } catch (error) {
      this.#obstacle = `the witness was not added: ${toError(error).message}`;
    }
    this.#isChecking = false;

    const problem = cluster.witnessId === undefined ? this.#obstacle : this.#recordProblem;
    this.#log("warn", "the cluster cannot rely on its witness", problem ?? this.#soloProblem);

    const isInOrder = problem === undefined && this.#obstacle === undefined && !this.#awaitsPairedTerm;
    this.#scheduleCheck(isInOrder);
  }

  #scheduleCheck(isInOrder: boolean): void {
    const { node, clock } = this.#options;
    if (isInOrder) {
      this.#checkAtMs = clock.monotonicMs() + probeIntervalMs;
      this.#retryMs = retryMinMs;
      return;
    }

    const blocksElection = this.#mustRecreate && !node.isSolo;
    this.#checkAtMs = clock.monotonicMs() + this.#retryMs;
    this.#retryMs = Math.min(2 * this.#retryMs, blocksElection ? voteDelayMaxMs : retryMaxMs);
  }

  /** For a member that has lost the end of its WAL, which now ends in `lastTerm`. */
  #reportLostSoloWrites(lastTerm: number): void {
    const hasLedAlone = this.claims.own !== undefined || this.#isHolderSince(lastTerm);
    if (!hasLedAlone) return;

    const reason =
      "its peer may lack those writes too, and their revisions are then used again. Restart the clients that watch or cache keys";
    this.#log("error", "this member has lost the end of its WAL after it led alone", reason);
  }

  /** Why the record would not elect this solo leader again. */
  get #soloProblem(): string | undefined {
    if (!this.#options.node.isSolo || this.#record === undefined) return undefined;
    return this.#eligibilityProblem;
  }

  /**
   * The peer may use the original of a recreated record, in another store. A new witness is added only if
   * both members read it.
   */
  get #mustReplaceRecreated(): boolean {
    const { node } = this.#options;
    const record = this.#record;
    if (!record?.isRecreated) return false;

    const isPaired = node.leader !== noMember && !node.isSolo;
    return isPaired && node.lastTerm > record.term;
  }

  /** Rule 10: whether this leader must write its term to the record's `pairedTerm`. */
  get #mustNoteTerm(): boolean {
    const { role, isSolo, term, commitTerm } = this.#options.node;
    const hasCommittedWithPeer = role === "leader" && !isSolo && commitTerm === term;
    if (!hasCommittedWithPeer) return false;

    const record = this.#record;
    return record !== undefined && record.pairedTerm !== term;
  }

  /**
   * Whether the leader has yet to change the record's `pairedTerm`. After a rollback of both disks, it lowers
   * that term.
   */
  get #awaitsPairedTerm(): boolean {
    if (this.#mustNoteTerm) return true;

    const { leader, term } = this.#options.node;
    const pairedTerm = this.#record?.pairedTerm ?? 0;
    return leader !== noMember && pairedTerm > term;
  }

  /** On the leader: makes the next change that the configuration or the record needs. */
  async #reconcile(): Promise<void> {
    const { cluster, node, changes } = this.#options;
    const { witnessId } = cluster;
    const [peer] = this.#peers;

    if (witnessId !== undefined && peer === undefined) {
      // A single member is better off without a witness: it could not restart while that is unreachable.
      if (node.isSolo) await changes().changeWitness("remove", witnessId);
      return;
    }

    const register = this.#register;
    if (register === undefined || register.error !== undefined) return;

    if (witnessId === undefined) await this.#reconcileWithoutWitness(register);
    else if (!node.isSolo) await this.#reconcileRecord(register, witnessId, peer!);
  }

  /** Disposes of the records of removed witnesses, and adds a witness to a pair. */
  async #reconcileWithoutWitness(register: WitnessRegister): Promise<void> {
    const { cluster } = this.#options;
    const [peer, third] = this.#peers;

    for (const { id, term, holder } of register.records) {
      const isRetired = term === finalTerm;
      if (isRetired || !cluster.isRemoved(parseMemberId(id))) continue;

      // A removed member that still leads alone would write a deleted record again.
      const isHeldOutside = term > 0 && cluster.member(parseMemberId(holder)) === undefined;
      if (isHeldOutside) await retireRecord(this.#options, parseMemberId(id));
      else await register.delete(id);
    }

    if (third !== undefined) throw new Error("the cluster has more than two voters: remove --witness");
    if (peer !== undefined) await this.#add(register, peer);
  }

  /**
   * On a leader that its peer has elected: notes the term in the record, or removes a witness that could not
   * elect the peer.
   */
  async #reconcileRecord(register: WitnessRegister, witnessId: MemberId, peer: Member): Promise<void> {
    const { node, changes, logger } = this.#options;
    const { term } = node;
    const record = this.#record;

    // A record from this term or a later one is possible after lost WAL tails, and would not elect the
    // follower.
    const isValid = record !== undefined && record.term < term;
    if (isValid) {
      if (this.#mustNoteTerm && !this.#isVoting) await register.write({ ...record, pairedTerm: term });
      return;
    }

    await this.#confirmWith(peer, record?.id);
    const isStillLeader = node.term === term && node.role === "leader";
    if (!isStillLeader) return;

    logger.warn("replacing the witness, whose record is missing or invalid", { "record-term": record?.term });
    await changes().changeWitness("remove", witnessId);
  }

  async #add(register: WitnessRegister, peer: Member): Promise<void> {
    const { cluster, changes, logger, random64, witnessStore } = this.#options;

    // Nothing is written while the peer cannot read the store.
    await this.#recordAt(peer);
    // The previous leader's addition has been applied meanwhile.
    if (cluster.witnessId !== undefined) return;

    let id = this.#reusableId(register);
    if (id === undefined) {
      this.#nextId ??= formatId(newWitnessId(random64()));
      id = this.#nextId;
      const record = { id, term: 0, holder: formatId(cluster.localId) };
      await register.read();
      await register.testConditions(record);
      await register.create(record);
      this.#createdId = id;
    }

    await this.#confirmWith(peer, id);
    this.#nextId = undefined;
    await changes().changeWitness("add", parseMemberId(id));
    logger.info("added the witness", { "witness-id": id, location: witnessStore!.displayName });
  }

  /**
   * The ID of the record that an earlier attempt has created, if that is still the latest and has never been
   * removed.
   */
  #reusableId(register: WitnessRegister): string | undefined {
    const id = this.#createdId;
    if (id === undefined || register.records[0]?.id !== id) return undefined;
    return this.#options.cluster.isRemoved(parseMemberId(id)) ? undefined : id;
  }

  /** Returns the record as the peer reads it. @throws Error if the peer cannot read the store. */
  async #recordAt(peer: Member): Promise<WitnessRecord | undefined> {
    const { name, isReachable, record, problem } = await this.#inspectPeer(peer);
    if (isReachable) return record;

    const reason = problem ?? "set --witness on both members or on neither, and restart them";
    throw new Error(`${name} cannot read it: ${reason}`);
  }

  /** @throws Error unless the peer reads the record `id`, or no record if that is undefined. */
  async #confirmWith(peer: Member, id: string | undefined): Promise<void> {
    const record = await this.#recordAt(peer);
    if (record?.id !== id)
      throw new Error(`${peer.name} reads another record: give both members the same --witness`);
  }

  /** Logs nothing without a reason, or if the same message was logged within `logIntervalMs`. */
  #log(level: "warn" | "error", message: string, reason: string | undefined): void {
    const { clock, logger, witnessStore } = this.#options;
    if (reason === undefined) return;

    const text = message + reason;
    const atMs = clock.monotonicMs();
    const isRepeated = text === this.#logged.text && atMs < this.#logged.atMs + logIntervalMs;
    if (isRepeated) return;

    this.#logged = { text, atMs };
    logger[level](message, { reason, location: witnessStore?.displayName });
  }
}
