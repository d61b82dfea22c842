/** Responds to Raft's vote requests on the witness's behalf, and keeps the witness in the configuration. See DESIGN.md. */

import { EntryType } from "../../../codec/raftpb/entry.ts";
import { createMessage, type Message, MessageType } from "../../../codec/raftpb/message.ts";
import { noBytes } from "../../../lib/bytes.ts";
import { toError } from "../../../lib/caught.ts";
import { type MemberId, newWitnessId, noMember, type RaftIndex, type Term } from "../../../lib/ids.ts";
import { waitAtMost } from "../../../lib/wait-at-most.ts";
import type { RawNode } from "../../../raft/raw-node.ts";
import { witnessError } from "../../../state/membership/cluster.ts";
import { formatId, type Member, parseMemberId } from "../../../state/membership/member.ts";
import { electionTimeoutMs } from "../../log.ts";
import type { RaftEnvironment, RaftPeers } from "../options.ts";
import { Claims, type ClaimsOptions, precedes } from "./claims.ts";
import { type Ballot, finalTerm, timeoutMs, WitnessRegister } from "./register.ts";
import type { WitnessControl, WitnessRecord, WitnessStatus } from "./store.ts";

/** Between two reads of a record that is in order. With its TLS handshake, a read takes about 10 kB. */
const probeIntervalMs = 3_600_000;
const retryMinMs = 1_000;
const retryMaxMs = 300_000;
/** Each election that finds the store failing delays the next request by this much more, up to the limit. */
const voteDelayStepMs = 100;
const voteDelayMaxMs = 30_000;
/** Election timeouts for which a member that has just started waits for its peer. */
const startTimeouts = 10;
const logIntervalMs = 60_000;
const alarmIntervalMs = 600_000;

export interface WitnessOptions extends ClaimsOptions {
  readonly node: ClaimsOptions["node"] & Pick<RawNode, "role" | "leader" | "isRecovering" | "emptyTail">;
  readonly peers: Pick<RaftPeers, "witnessStatus" | "activeSinceMs">;
  readonly changes: () => { changeWitness(change: "add" | "remove", id: MemberId): Promise<unknown> };
}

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
  /** The ID of the next one. Failed attempts share it, so that they evict no other cluster's record. */
  #nextId: string | undefined;
  /** Why this leader's latest attempt to add or replace the witness failed. */
  #obstacle: string | undefined;
  /** The term in which the witness last rejected this member. */
  #rejectedTerm = -1;
  /** The term of the latest release that was offered to Raft. */
  #adoptedTerm = 0;
  #isVoting = false;
  #voteDelayMs = 0;
  #voteAtMs = 0;
  /** When this member stops waiting for its peer after a start; 0 once it has known a leader. */
  #startEndMs: number;
  #isChecking = false;
  #wasSolo = false;
  /** What the latest check was based on. A change makes the next one due. */
  #checked = "";
  #checkAtMs = 0;
  #alarmAtMs = 0;
  #retryMs = retryMinMs;
  #logged = { text: "", atMs: 0 };

  constructor(options: WitnessOptions) {
    this.#options = options;
    this.claims = new Claims(options);
    this.#register = options.witnessStore && new WitnessRegister(options.witnessStore, options);
    this.#startEndMs = options.clock.monotonicMs() + startTimeouts * electionTimeoutMs(options.settings);
  }

  get status(): WitnessStatus {
    const { cluster, node, settings, witnessStore } = this.#options;
    const witnessId = cluster.isLearner ? undefined : cluster.witnessId;
    const register = cluster.isLearner ? undefined : this.#register;
    const problem =
      witnessId === undefined
        ? this.#obstacle
        : (this.claims.problem ?? this.#recordProblem ?? this.#logProblem);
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

  get canRelease(): boolean {
    return this.#release !== undefined;
  }

  /** Why this member has no leader, if the witness has rejected it or it has lost a split brain. */
  get problem(): string | undefined {
    const { leader, term } = this.#options.node;
    if (this.claims.hasYielded) return this.claims.problem;
    return leader === noMember && term === this.#rejectedTerm ? this.status.problem : undefined;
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
    if (witnessStore !== undefined)
      await new WitnessRegister(witnessStore, this.#options).delete(formatId(id)).catch(() => {});
  }

  /** @throws EtcdError if the voter that would remain after removing member `id` could not be elected. */
  async checkRemoval(id: MemberId): Promise<void> {
    const { cluster, node } = this.#options;
    if (cluster.witnessId === undefined || cluster.member(id)?.isLearner !== false) return;
    if (node.isSolo && id !== cluster.localId) return;
    const remaining = (await this.inspect()).find(({ memberId }) => memberId !== formatId(id));
    if (remaining === undefined || remaining.isSolo || remaining.canTakeOver) return;
    throw witnessError(
      `${remaining.name} could not lead alone: ${remaining.problem}. With both members running, \`etclite ctl witness remove\` lifts this check`,
    );
  }

  prepareToStop(): void {
    this.#options.loop.withNode((raft) => raft.prepareToStop());
  }

  /** Before a shutdown, lets the peer continue alone without waiting for its timeout. Never rejects. */
  async handOver(): Promise<void> {
    const { cluster, node, loop, clock, settings, peers } = this.#options;
    if (cluster.witnessId === undefined) return;
    loop.withNode((raft) => raft.handOver());
    const pause = () => new Promise<void>((resolve) => clock.after(settings.tickMs / 4, resolve));
    // A vote that is on its way would lock the peer out.
    const voteEndMs = clock.monotonicMs() + timeoutMs;
    while (node.role === "candidate" && clock.monotonicMs() < voteEndMs) await pause();
    if (this.canRelease) return this.#releaseRecord();
    const { term } = node;
    const endMs = clock.monotonicMs() + electionTimeoutMs(settings) / 2;
    const isNeeded = () =>
      this.status.canTakeOver && this.#peers.some(({ id }) => peers.activeSinceMs(id) !== undefined);
    while (node.term === term && clock.monotonicMs() < endMs && isNeeded()) await pause();
  }

  /** Handles a vote or pre-vote request that Raft has addressed to the witness. */
  async vote({ type, from, to, term, logTerm, index }: Message): Promise<void> {
    const { loop, node, clock } = this.#options;
    if (this.claims.hasYielded) return;
    const register = this.#register;
    const isPreVote = type === MessageType.preVote;
    const isFailing = register?.error !== undefined;
    const isDelayed = isFailing && clock.monotonicMs() < this.#voteAtMs;
    if (isPreVote && (this.#isVoting || isDelayed)) return;
    this.#isVoting = true;
    const ballot: Ballot = {
      id: formatId(to),
      term,
      holder: formatId(from),
      lastTerm: logTerm,
      lastIndex: index,
    };
    // Only new entries can turn a rejection into a grant, so a stale member causes no traffic.
    if (isPreVote && (isFailing || register?.allows(ballot)))
      await (isFailing ? this.#probe() : register!.read());
    const isGranted = isPreVote
      ? register?.error === undefined && register?.allows(ballot)
      : await register?.grant(ballot);
    if (isGranted && !isPreVote && node.role === "candidate" && node.term === term)
      await this.claims.extend(to);
    this.#isVoting = false;
    const delayMs = Math.min(this.#voteDelayMs + voteDelayStepMs, voteDelayMaxMs);
    this.#voteDelayMs = register?.error === undefined ? 0 : delayMs;
    this.#voteAtMs = clock.monotonicMs() + this.#voteDelayMs;
    if (!isGranted) {
      if (isPreVote && this.#adoptRelease()) return;
      this.#rejectedTerm = node.term;
      this.#log("error", "the witness does not elect this member", this.status.problem);
      if (isPreVote) return;
    }
    // In a new term, this member could no longer write the record again.
    if (isPreVote && (this.#awaitsPeer || this.#mustRecreate)) return;
    const response = isPreVote ? MessageType.preVoteResp : MessageType.voteResp;
    loop.withNode((raft) =>
      raft.step(createMessage({ type: response, to: from, reject: !isGranted }, to, term)),
    );
  }

  /** Must be called on every Raft tick. */
  tick(nowMs: number): void {
    const { cluster, node, logger, peers } = this.#options;
    const { witnessId } = cluster;
    if (node.leader !== noMember) this.#startEndMs = 0;
    if (this.claims.hasYielded) this.claims.commitOwn();
    if (nowMs >= this.#alarmAtMs && this.hasSplitBrain) {
      this.#alarmAtMs = nowMs + alarmIntervalMs;
      logger.error("split brain: the members of the pair have diverged", { reason: this.claims.problem });
    }
    if (cluster.isLearner || (witnessId === undefined && this.#register === undefined)) return;
    if (node.isSolo && !this.#wasSolo)
      logger.warn("the witness has elected this member; new writes have one copy until its peer catches up");
    this.#wasSolo = node.isSolo;
    // A vote would have to wait for the check.
    if (this.#isChecking || this.#isVoting || this.claims.hasYielded || node.role === "candidate") return;
    // A peer that has restarted may have `--witness` now.
    const others = this.#peers.map(({ id }) => witnessId ?? peers.activeSinceMs(id));
    const isReachable = this.#register?.error === undefined;
    const basis = [
      witnessId,
      node.commitTerm,
      this.#record?.id,
      isReachable,
      this.#mustRecreate,
      ...others,
    ].join();
    if (basis !== this.#checked) this.#retryMs = retryMinMs;
    else if (nowMs < this.#checkAtMs) return;
    this.#checked = basis;
    void this.#check();
  }

  get #record(): WitnessRecord | undefined {
    const { witnessId } = this.#options.cluster;
    return witnessId && this.#register?.find(formatId(witnessId));
  }

  /** Rule 8: what the peer needs to rebuild this solo leader's log, if that is possible. */
  get #release(): WitnessRecord["released"] {
    const { own, rival } = this.claims;
    const tail = own && !rival ? this.#options.node.emptyTail(own.base.index) : undefined;
    return tail && { ...tail, base: own!.base };
  }

  async #releaseRecord(): Promise<void> {
    const { loop, logger, node } = this.#options;
    const [released, { term, holder }] = [this.#release, this.claims.own!];
    loop.withNode((raft) => raft.stepDown());
    await this.#register?.read();
    const record = this.#record;
    // Once its claim has ended, this member can no longer write a lost record again.
    if (this.#storeProblem || record?.term !== term || record.holder !== holder) return;
    if (node.term !== term || !(await this.claims.end())) return;
    if (await this.#register!.write({ ...record, released }).catch(() => false))
      logger.info("released the witness; either member can start alone");
  }

  /** Appends the empty entries with which the peer has stopped, as if it had sent them. Returns whether the log has changed. */
  #adoptRelease(): boolean {
    const { cluster, loop, node } = this.#options;
    const [record, { own }] = [this.#record, this.claims];
    if (record?.released === undefined || (own && !precedes(own, record.released.base))) return false;
    const { after, terms } = record.released;
    const entries = terms.map((term, at) => ({
      type: EntryType.normal,
      term,
      index: (after.index + 1 + at) as RaftIndex,
      data: noBytes,
    }));
    const { lastIndex, lastTerm, commitIndex } = node;
    // An append that starts before the commit index is only acknowledged.
    const previous = entries.find(({ index }) => index === commitIndex) ?? after;
    const append = {
      type: MessageType.app,
      to: cluster.localId,
      index: previous.index,
      logTerm: previous.term,
      entries: entries.slice(previous.index - after.index),
    };
    if (node.term > record.term || this.#adoptedTerm === record.term) return false;
    this.#adoptedTerm = record.term;
    const message = createMessage(append, parseMemberId(record.holder), record.term as Term);
    // The peer has led from a rolled-back disk.
    if (node.contradicts(message)) return false;
    loop.withNode((raft) => raft.step(message));
    return node.lastIndex !== lastIndex || node.lastTerm !== lastTerm;
  }

  /** Rule 9: whether the store has lost a vote for this member, after which its peer cannot have led. */
  get #mustRecreate(): boolean {
    const { cluster, node } = this.#options;
    const [record, { own, rival }] = [this.#record, this.claims];
    if (own === undefined || own.hasYielded || node.isRecovering || this.#storeProblem) return false;
    if (rival?.hasYielded && record?.holder !== own.holder) return record?.term !== finalTerm;
    if (own.term !== node.term || own.endIndex !== undefined) return false;
    // This may be an old image of the disk, from before the witness was replaced.
    const isSuccessor = ({ id, holder }: WitnessRecord) =>
      id !== own.id && cluster.member(parseMemberId(holder)) !== undefined;
    if (!node.isSolo && (this.#awaitsPeer || this.#register!.records.some(isSuccessor))) return false;
    if (record?.released && record.term === own.base.term) return true;
    return record === undefined || record.term < (record.holder === own.holder ? own.term : own.base.term);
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

  /**
   * After a power failure, this member's disk may have lost writes unnoticed, and the peer that has them is probably booting. A disk
   * on which this member was solo is no exception: it may be an old image.
   */
  get #awaitsPeer(): boolean {
    return this.#options.clock.monotonicMs() < this.#startEndMs;
  }

  /** Whether the witness has elected this member for `term` or a later one. */
  #isHolderSince(term: number): boolean {
    const record = this.#record;
    return record?.holder === formatId(this.#options.cluster.localId) && record.term >= Math.max(term, 1);
  }

  async #probe(): Promise<void> {
    const { witnessId } = this.#options.cluster;
    // Its peer takes the record back, which would look like a rollback.
    if (this.claims.hasYielded) return;
    await this.#register?.read(witnessId && formatId(witnessId));
  }

  get #storeProblem(): string | undefined {
    if (this.#register === undefined) return "this member runs without --witness";
    const { error } = this.#register;
    const advice = "Check that it is up, and this member's URL, CA, credentials and permission for it";
    return error && `cannot use the witness ${this.#options.witnessStore!.displayName}: ${error}. ${advice}`;
  }

  get #recordProblem(): string | undefined {
    if (this.#storeProblem) return this.#storeProblem;
    if (this.#record?.term === finalTerm)
      return "the witness was retired by --force-new-cluster or by this member's removal: replace this member. If only a copy of the data was forced, run both members";
    if (this.#record !== undefined) return undefined;
    const cause =
      "the witness's record was deleted, or restored into another store, and grants nothing. It is replaced by a member that was leading alone, or once both members run with the same --witness";
    const { leader } = this.#options.node;
    return leader === noMember ? `${cause}. ${lastResort}` : cause;
  }

  get #logProblem(): string | undefined {
    const { cluster, node } = this.#options;
    const register = this.#register!;
    const { id, term, holder, pairedTerm = 0 } = this.#record!;
    const self = formatId(cluster.localId);
    if (node.isRecovering) return "this member has lost the end of its WAL, and needs its peer to catch up";
    const name = cluster.member(parseMemberId(holder))?.name ?? "a former member";
    if (this.#mustRecreate)
      return "the witness has lost its vote for this member: check that its store keeps writes";
    if (node.isSolo && holder !== self)
      return `split brain: the witness names ${name}, although this member leads alone. Restore the link between them, or stop ${name}`;
    const { lastTerm, lastIndex } = node;
    if (register.allows({ id, term: node.term + 1, holder: self, lastTerm, lastIndex })) return undefined;
    if (node.leader !== noMember && node.role !== "leader")
      return "it is catching up, and must keep up for a few seconds, or longer after repeated failures. Leave both members running";
    const cause =
      holder === self || pairedTerm > term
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

  async #check(): Promise<void> {
    const { cluster, node, clock } = this.#options;
    const { isRecovering, lastTerm } = node;
    this.#isChecking = true;
    await this.#probe();
    if (isRecovering && (this.claims.own || this.#isHolderSince(lastTerm))) {
      const reason =
        "its peer may lack those writes too, and their revisions are then used again. Restart the clients that watch or cache keys";
      this.#log("error", "this member has lost the end of its WAL after it led alone", reason);
    }
    try {
      if (this.#mustRecreate) await this.#recreate();
      // The peer may use the original, in another store. A new witness is added only if both read it.
      if (
        this.#record?.isRecreated &&
        node.lastTerm > this.#record.term &&
        !node.isSolo &&
        node.leader !== noMember
      )
        await this.#options.changes().changeWitness("remove", cluster.witnessId!);
      else if (node.role === "leader") await this.#reconcile();
      // A leader without `--witness` would not report that.
      else if (cluster.witnessId === undefined && this.#storeProblem === undefined)
        await Promise.all(this.#peers.map((peer) => this.#recordAt(peer)));
      this.#obstacle = cluster.witnessId === undefined && this.#register ? this.#storeProblem : undefined;
    } catch (error) {
      this.#obstacle = `the witness was not added: ${toError(error).message}`;
    }
    this.#isChecking = false;
    const problem = cluster.witnessId === undefined ? this.#obstacle : this.#recordProblem;
    this.#log(
      "warn",
      "the cluster cannot rely on its witness",
      problem ?? (node.isSolo && this.#record ? this.#logProblem : undefined),
    );
    // After a rollback of both disks, the leader lowers the note.
    const awaitsNote =
      this.#mustNoteTerm || (node.leader !== noMember && (this.#record?.pairedTerm ?? 0) > node.term);
    const isInOrder = problem === undefined && this.#obstacle === undefined && !awaitsNote;
    this.#checkAtMs = clock.monotonicMs() + (isInOrder ? probeIntervalMs : this.#retryMs);
    const maxMs = this.#mustRecreate && !node.isSolo ? voteDelayMaxMs : retryMaxMs;
    this.#retryMs = isInOrder ? retryMinMs : Math.min(2 * this.#retryMs, maxMs);
  }

  /** Rule 10. */
  get #mustNoteTerm(): boolean {
    const [record, { role, isSolo, term, commitTerm }] = [this.#record, this.#options.node];
    return (
      role === "leader" &&
      !isSolo &&
      commitTerm === term &&
      record !== undefined &&
      record.pairedTerm !== term
    );
  }

  /** On the leader: makes the next change that the configuration or the record needs. */
  async #reconcile(): Promise<void> {
    const { cluster, node, changes, logger } = this.#options;
    const { witnessId } = cluster;
    const { term } = node;
    const [peer, third] = this.#peers;
    const register = this.#register;
    if (witnessId !== undefined && peer === undefined) {
      // A single member is better off without it: it could not restart while the witness is unreachable.
      if (node.isSolo) await changes().changeWitness("remove", witnessId);
      return;
    }
    if (register === undefined || register.error !== undefined) return;
    if (witnessId === undefined) {
      for (const { id, term, holder } of register.records) {
        if (term === finalTerm || !cluster.isRemoved(parseMemberId(id))) continue;
        const isHeldOutside = term > 0 && cluster.member(parseMemberId(holder)) === undefined;
        await (isHeldOutside ? retireRecord(this.#options, parseMemberId(id)) : register.delete(id));
      }
      if (third !== undefined) throw new Error("the cluster has more than two voters: remove --witness");
      if (peer !== undefined) await this.#add(register, peer);
      return;
    }
    // A record from this term or a later one is possible after lost WAL tails, and would not elect the follower.
    const record = this.#record;
    if (node.isSolo) return;
    if (record !== undefined && record.term < term) {
      if (this.#mustNoteTerm && !this.#isVoting) await register.write({ ...record, pairedTerm: term });
      return;
    }
    await this.#confirmWith(peer!, record?.id);
    if (node.term !== term || node.role !== "leader") return;
    logger.warn("replacing the witness, whose record is missing or invalid", { "record-term": record?.term });
    await changes().changeWitness("remove", witnessId);
  }

  async #add(register: WitnessRegister, peer: Member): Promise<void> {
    const { cluster, changes, logger, random64, witnessStore } = this.#options;
    await this.#recordAt(peer);
    // The previous leader's addition has been applied meanwhile.
    if (cluster.witnessId !== undefined) return;
    if (
      this.#createdId === undefined ||
      register.records[0]?.id !== this.#createdId ||
      cluster.isRemoved(parseMemberId(this.#createdId))
    ) {
      this.#nextId ??= formatId(newWitnessId(random64()));
      const record = { id: this.#nextId, term: 0, holder: formatId(cluster.localId) };
      await register.read();
      await register.testConditions(record);
      await register.create(record);
      this.#createdId = record.id;
    }
    await this.#confirmWith(peer, this.#createdId);
    this.#nextId = undefined;
    await changes().changeWitness("add", parseMemberId(this.#createdId));
    logger.info("added the witness", { "witness-id": this.#createdId, location: witnessStore!.displayName });
  }

  /** @throws Error if the peer cannot read the store. */
  async #recordAt(peer: Member): Promise<WitnessRecord | undefined> {
    const { name, isReachable, record, problem } = await this.#inspectPeer(peer);
    if (!isReachable)
      throw new Error(
        `${name} cannot read it: ${problem ?? "set --witness on both members or on neither, and restart them"}`,
      );
    return record;
  }

  /** @throws Error unless the peer reads the record `id`, or no record if that is undefined. */
  async #confirmWith(peer: Member, id: string | undefined): Promise<void> {
    if ((await this.#recordAt(peer))?.id !== id)
      throw new Error(`${peer.name} reads another record: give both members the same --witness`);
  }

  #log(level: "warn" | "error", message: string, reason: string | undefined): void {
    const { clock, logger, witnessStore } = this.#options;
    const [text, atMs] = [message + reason, clock.monotonicMs()];
    if (reason === undefined || (text === this.#logged.text && atMs < this.#logged.atMs + logIntervalMs))
      return;
    this.#logged = { text, atMs };
    logger[level](message, { reason, location: witnessStore?.displayName });
  }
}

/**
 * Makes witness `id` elect no member any more. Deleting its record would not do, because a solo leader writes it again. Logs a warning
 * if that fails.
 */
export async function retireRecord(options: RaftEnvironment, id: MemberId): Promise<void> {
  const { witnessStore, logger } = options;
  const register = witnessStore && new WitnessRegister(witnessStore, options);
  await register?.read();
  const retired = { id: formatId(id), term: finalTerm, holder: "0" };
  if (register && register.error === undefined && (await register.write(retired).catch(() => false))) return;
  logger.warn("could not retire the witness's record; do not start the former peer with its data", {
    reason: register
      ? (register.error ?? "another writer has changed it")
      : "this member runs without --witness",
  });
}
