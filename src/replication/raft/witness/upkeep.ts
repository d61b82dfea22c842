/**
 * Checks the witness's record periodically, and keeps the record and the configuration in line. See
 * DESIGN.md.
 */

import { toError } from "../../../lib/caught.ts";
import { type MemberId, newWitnessId, noMember } from "../../../lib/ids.ts";
import { formatId, type Member, parseMemberId } from "../../../state/membership/member.ts";
import type { RecordView, WitnessOptions } from "./record-view.ts";
import { finalTerm, retireRecord, type WitnessRegister } from "./register.ts";
import type { WitnessRecord } from "./store.ts";
import { type Votes, voteDelayMaxMs } from "./votes.ts";

/** Between two reads of a record that is in order. With its TLS handshake, a read takes about 10 kB. */
const probeIntervalMs = 3_600_000;
const retryMinMs = 1_000;
const retryMaxMs = 300_000;

export class Upkeep {
  readonly #options: WitnessOptions;
  readonly #view: RecordView;
  readonly #votes: Pick<Votes, "isVoting">;
  /** The record that this member has created. It adds no other, so two clusters never share one. */
  #createdId: string | undefined;
  /** The ID of the next record. Failed attempts share it, so that they evict no other cluster's record. */
  #nextId: string | undefined;
  #isChecking = false;
  /** What the latest check was based on. A change makes the next one due. */
  #checkedBasis = "";
  #checkAtMs = 0;
  #retryMs = retryMinMs;

  constructor(options: WitnessOptions, view: RecordView, votes: Pick<Votes, "isVoting">) {
    this.#options = options;
    this.#view = view;
    this.#votes = votes;
  }

  /** Makes the next check due now. */
  expedite(): void {
    this.#checkAtMs = 0;
  }

  /** Starts a check in the background, unless one is running or this member is in an election. */
  checkIfDue(nowMs: number): void {
    if (this.#isChecking || this.#view.claims.hasYielded) return;

    // A vote would have to wait for the check.
    const isInElection = this.#votes.isVoting || this.#options.node.role === "candidate";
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
    const isReachable = this.#view.register?.error === undefined;

    // Until there is a witness, a new connection counts too: a peer that has restarted may have `--witness`
    // now.
    const connections = this.#view.peers.map(({ id }) => witnessId ?? peers.activeSinceMs(id));
    return [
      witnessId,
      node.commitTerm,
      this.#view.record?.id,
      isReachable,
      this.#view.mustRecreate,
      ...connections,
    ].join();
  }

  /** Reads the record, repairs it or the configuration, and schedules the next check. */
  async #check(): Promise<void> {
    const { cluster, node, changes } = this.#options;
    const { isRecovering, lastTerm } = node;

    this.#isChecking = true;
    await this.#view.probe();
    if (isRecovering) this.#reportLostSoloWrites(lastTerm);

    try {
      if (this.#view.mustRecreate) await this.#recreate();

      if (this.#mustReplaceRecreated) {
        await changes().changeWitness("remove", cluster.witnessId!);
      } else if (node.role === "leader") {
        await this.#reconcile();
      } else if (cluster.witnessId === undefined && this.#view.storeProblem === undefined) {
        // This throws if the peer cannot read the store. A leader without `--witness` would not report that
        // itself.
        await Promise.all(this.#view.peers.map((peer) => this.#recordAt(peer)));
      }

      const awaitsAddition = cluster.witnessId === undefined && this.#view.register !== undefined;
      this.#view.obstacle = awaitsAddition ? this.#view.storeProblem : undefined;
    } catch (error) {
      this.#view.obstacle = `the witness was not added: ${toError(error).message}`;
    }
    this.#isChecking = false;

    const problem = cluster.witnessId === undefined ? this.#view.obstacle : this.#view.recordProblem;
    this.#view.log("warn", "the cluster cannot rely on its witness", problem ?? this.#soloProblem);

    const isInOrder = problem === undefined && this.#view.obstacle === undefined && !this.#awaitsPairedTerm;
    this.#scheduleCheck(isInOrder);
  }

  #scheduleCheck(isInOrder: boolean): void {
    const { node, clock } = this.#options;
    if (isInOrder) {
      this.#checkAtMs = clock.monotonicMs() + probeIntervalMs;
      this.#retryMs = retryMinMs;
      return;
    }

    const blocksElection = this.#view.mustRecreate && !node.isSolo;
    this.#checkAtMs = clock.monotonicMs() + this.#retryMs;
    this.#retryMs = Math.min(2 * this.#retryMs, blocksElection ? voteDelayMaxMs : retryMaxMs);
  }

  async #recreate(): Promise<void> {
    const { id, term, holder } = this.#view.claims.own!;
    this.#view.log(
      "warn",
      "writing the witness's record again",
      "its store has lost the vote for this member",
    );

    const isValid = () => this.#view.mustRecreate && this.#view.claims.own!.term === term;
    await this.#view.register!.create({ id, term, holder, isRecreated: true }, isValid);
  }

  /** For a member that has lost the end of its WAL, which now ends in `lastTerm`. */
  #reportLostSoloWrites(lastTerm: number): void {
    const hasLedAlone = this.#view.claims.own !== undefined || this.#isHolderSince(lastTerm);
    if (!hasLedAlone) return;

    const reason =
      "its peer may lack those writes too, and their revisions may then be used again. If so, restart the clients that watch or cache keys";
    this.#view.log("error", "this member may have lost the end of its WAL after it led alone", reason);
  }

  /** Whether the witness has elected this member for `term` or a later one. */
  #isHolderSince(term: number): boolean {
    const record = this.#view.record;
    if (record?.holder !== formatId(this.#options.cluster.localId)) return false;

    // In term 0, the holder has only created the record.
    return record.term >= Math.max(term, 1);
  }

  /** Why the record would not elect this solo leader again. */
  get #soloProblem(): string | undefined {
    if (!this.#options.node.isSolo || this.#view.record === undefined) return undefined;
    return this.#view.eligibilityProblem;
  }

  /**
   * The peer may use the original of a recreated record, in another store. A new witness is added only if
   * both members read it.
   */
  get #mustReplaceRecreated(): boolean {
    const { node } = this.#options;
    const record = this.#view.record;
    if (!record?.isRecreated) return false;

    const isPaired = node.leader !== noMember && !node.isSolo;
    return isPaired && node.lastTerm > record.term;
  }

  /** Rule 10: whether this leader must write its term to the record's `pairedTerm`. */
  get #mustNoteTerm(): boolean {
    const { role, isSolo, term, commitTerm } = this.#options.node;
    const hasCommittedWithPeer = role === "leader" && !isSolo && commitTerm === term;
    if (!hasCommittedWithPeer) return false;

    const record = this.#view.record;
    return record !== undefined && record.pairedTerm !== term;
  }

  /**
   * Whether the leader has yet to change the record's `pairedTerm`. After a rollback of both disks, it lowers
   * that term.
   */
  get #awaitsPairedTerm(): boolean {
    if (this.#mustNoteTerm) return true;

    const { leader, term } = this.#options.node;
    const pairedTerm = this.#view.record?.pairedTerm ?? 0;
    return leader !== noMember && pairedTerm > term;
  }

  /** On the leader: makes the next change that the configuration or the record needs. */
  async #reconcile(): Promise<void> {
    const { cluster, node, changes } = this.#options;
    const { witnessId } = cluster;
    const [peer] = this.#view.peers;

    if (witnessId !== undefined && peer === undefined) {
      // A single member is better off without a witness: it could not restart while that is unreachable.
      if (node.isSolo) await changes().changeWitness("remove", witnessId);
      return;
    }

    const register = this.#view.register;
    if (register === undefined || register.error !== undefined) return;

    if (witnessId === undefined) await this.#reconcileWithoutWitness(register);
    else if (!node.isSolo) await this.#reconcileRecord(register, witnessId, peer!);
  }

  /** Disposes of the records of removed witnesses, and adds a witness to a pair. */
  async #reconcileWithoutWitness(register: WitnessRegister): Promise<void> {
    const { cluster } = this.#options;
    const [peer, third] = this.#view.peers;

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
    const record = this.#view.record;

    // A record from this term or a later one is possible after lost WAL tails, and would not elect the
    // follower.
    const isValid = record !== undefined && record.term < term;
    if (isValid) {
      if (this.#mustNoteTerm && !this.#votes.isVoting) await register.write({ ...record, pairedTerm: term });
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
    const { name, isReachable, record, problem } = await this.#view.inspectPeer(peer);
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
}
