/** Responds to Raft's vote requests on the witness's behalf, and keeps the witness in the configuration. See DESIGN.md. */

import { createMessage, type Message, MessageType } from "../../../codec/raftpb/message.ts";
import { toError } from "../../../lib/caught.ts";
import { type MemberId, newWitnessId, noMember } from "../../../lib/ids.ts";
import { waitAtMost } from "../../../lib/wait-at-most.ts";
import type { RawNode } from "../../../raft/raw-node.ts";
import { type Cluster, witnessError } from "../../../state/membership/cluster.ts";
import { formatId, type Member, parseMemberId } from "../../../state/membership/member.ts";
import { electionTimeoutMs } from "../../log.ts";
import type { RaftEnvironment, RaftPeers } from "../options.ts";
import type { RaftLoop } from "../raft-loop.ts";
import { type Ballot, timeoutMs, WitnessRegister } from "./register.ts";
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

export interface WitnessOptions extends RaftEnvironment {
  readonly node: Pick<RawNode, "role" | "term" | "leader" | "lastTerm" | "isSolo" | "isRecovering">;
  readonly cluster: Cluster;
  readonly peers: Pick<RaftPeers, "witnessStatus" | "activeSinceMs">;
  readonly loop: Pick<RaftLoop, "withNode">;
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
  "If the peer is gone for good, start this member once with --force-new-cluster (force-new-cluster: true in a configuration file)";

export class Witness implements WitnessControl {
  readonly #options: WitnessOptions;
  /** Undefined without `--witness`, and after `remove`. */
  #register: WitnessRegister | undefined;
  /** The record that this member has created. It adds no other, so two clusters never share one. */
  #createdId: string | undefined;
  /** The record that has overwritten this cluster's. Its writer can have the same member IDs, if it has the same flags. */
  #foreignId: string | undefined;
  /** Why this leader's latest attempt to add or replace the witness failed. */
  #obstacle: string | undefined;
  /** The term in which the witness last rejected this member. */
  #rejectedTerm = -1;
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
  #retryMs = retryMinMs;
  #logged = { text: "", atMs: 0 };

  constructor(options: WitnessOptions) {
    this.#options = options;
    this.#register = options.witnessStore && new WitnessRegister(options.witnessStore, options);
    this.#startEndMs = options.clock.monotonicMs() + startTimeouts * electionTimeoutMs(options.settings);
  }

  get status(): WitnessStatus {
    const { cluster, node, settings, witnessStore } = this.#options;
    const witnessId = cluster.isLearner ? undefined : cluster.witnessId;
    const register = cluster.isLearner ? undefined : this.#register;
    const problem = witnessId === undefined ? this.#obstacle : (this.#recordProblem ?? this.#logProblem);
    return {
      memberId: formatId(cluster.localId),
      name: settings.name,
      witnessId: witnessId && formatId(witnessId),
      location: register && witnessStore?.displayName,
      isReachable: register !== undefined && register.error === undefined,
      record: register?.record,
      isSolo: node.isSolo,
      canTakeOver: witnessId !== undefined && problem === undefined,
      problem,
    };
  }

  /** Why this member has no leader, if the witness has rejected it. */
  get problem(): string | undefined {
    const { leader, term } = this.#options.node;
    return leader === noMember && term === this.#rejectedTerm ? this.status.problem : undefined;
  }

  /** Reads the record, and resolves with this member's view. Never rejects. */
  async inspectHere(): Promise<WitnessStatus> {
    // The request may take longer, but only after another was slow or has timed out.
    await waitAtMost(this.#options.clock, timeoutMs + 100, this.#probe());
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
    if (witnessStore !== undefined) await deleteRecord(this.#options, id);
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
    const { term } = node;
    const endMs = clock.monotonicMs() + electionTimeoutMs(settings) / 2;
    const isNeeded = () =>
      this.status.canTakeOver && this.#peers.some(({ id }) => peers.activeSinceMs(id) !== undefined);
    while (node.term === term && clock.monotonicMs() < endMs && isNeeded())
      await new Promise<void>((resolve) => clock.after(settings.tickMs / 4, resolve));
  }

  /** Handles a vote or pre-vote request that Raft has addressed to the witness. */
  async vote({ type, from, to, term, logTerm }: Message): Promise<void> {
    const { loop, node, clock } = this.#options;
    const register = this.#register;
    const isPreVote = type === MessageType.preVote;
    const isFailing = register?.error !== undefined;
    const isDelayed = isFailing && clock.monotonicMs() < this.#voteAtMs;
    if (isPreVote && (this.#isVoting || isDelayed)) return;
    this.#isVoting = true;
    const ballot: Ballot = { id: formatId(to), term, holder: formatId(from), lastTerm: logTerm };
    // Only new entries can turn a rejection into a grant, so a stale member causes no traffic.
    if (isPreVote && (isFailing || register?.allows(ballot)))
      await (isFailing ? this.#probe() : register!.read());
    const isGranted = isPreVote
      ? register?.error === undefined && register?.allows(ballot)
      : await register?.grant(ballot);
    this.#isVoting = false;
    const delayMs = Math.min(this.#voteDelayMs + voteDelayStepMs, voteDelayMaxMs);
    this.#voteDelayMs = register?.error === undefined ? 0 : delayMs;
    this.#voteAtMs = clock.monotonicMs() + this.#voteDelayMs;
    if (!isGranted) {
      this.#rejectedTerm = node.term;
      this.#log("error", "the witness does not elect this member", this.status.problem);
      if (isPreVote) return;
    }
    if (isPreVote && this.#awaitsPeer) return;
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
    if (cluster.isLearner || (witnessId === undefined && this.#register === undefined)) return;
    if (node.isSolo && !this.#wasSolo)
      logger.warn("the witness has elected this member; new writes have one copy until its peer catches up");
    this.#wasSolo = node.isSolo;
    // A vote would have to wait for the check.
    if (this.#isChecking || this.#isVoting || node.role === "candidate") return;
    // A peer that has restarted may have `--witness` now.
    const others = this.#peers.map(({ id }) => witnessId ?? peers.activeSinceMs(id));
    const { record, error } = this.#register ?? {};
    const basis = [witnessId, node.lastTerm, record?.id, error === undefined, ...others].join();
    if (basis !== this.#checked) this.#retryMs = retryMinMs;
    else if (nowMs < this.#checkAtMs) return;
    this.#checked = basis;
    void this.#check();
  }

  get #peers(): Member[] {
    const { cluster } = this.#options;
    return cluster.voters().filter(({ id }) => id !== cluster.localId);
  }

  /**
   * After a power failure, this member's disk may have lost writes unnoticed, and the peer that has them is probably booting. A member
   * that was solo when it stopped has the better copy in any case.
   */
  get #awaitsPeer(): boolean {
    const { clock, node } = this.#options;
    return !this.#isHolderSince(node.lastTerm) && clock.monotonicMs() < this.#startEndMs;
  }

  /** Whether the witness has elected this member for `term` or a later one. */
  #isHolderSince(term: number): boolean {
    const record = this.#register?.record;
    return record?.holder === formatId(this.#options.cluster.localId) && record.term >= Math.max(term, 1);
  }

  async #probe(): Promise<void> {
    const { witnessId } = this.#options.cluster;
    await this.#register?.read(witnessId && formatId(witnessId));
  }

  get #storeProblem(): string | undefined {
    if (this.#register === undefined) return "this member runs without --witness";
    const { error } = this.#register;
    const advice = "Check that it is up, and this member's URL, CA, credentials and permission for it";
    return error && `cannot use the witness ${this.#options.witnessStore!.displayName}: ${error}. ${advice}`;
  }

  get #recordProblem(): string | undefined {
    const isCurrent = this.#register?.record?.id === formatId(this.#options.cluster.witnessId!);
    if (isCurrent || this.#storeProblem) return this.#storeProblem;
    const cause =
      "the witness's record was deleted or overwritten, and grants nothing. It is replaced once both members run with the same --witness";
    const { isSolo, leader } = this.#options.node;
    if (isSolo)
      return `${cause}. If the peer is gone for good, run \`etclite ctl member remove\` for it before this member restarts`;
    return leader === noMember ? `${cause}. ${lastResort}` : cause;
  }

  get #logProblem(): string | undefined {
    const { cluster, node } = this.#options;
    const register = this.#register!;
    const { id, term, holder } = register.record!;
    const self = formatId(cluster.localId);
    if (node.isRecovering) return "this member has lost the end of its WAL, and needs its peer to catch up";
    if (register.allows({ id, term: node.term + 1, holder: self, lastTerm: node.lastTerm })) return undefined;
    const name = cluster.member(parseMemberId(holder))?.name ?? "a former member";
    if (node.leader !== noMember && node.role !== "leader")
      return "it is catching up, and must keep up for a few seconds, or longer after repeated failures. Leave both members running";
    const cause =
      holder === self
        ? `this member's disk was rolled back to before term ${term}, in which it led alone: start its peer`
        : `${name} (${holder}) led alone in term ${term}, and may have writes that this member lacks: start it, or restore the link to it`;
    return `${cause}. ${lastResort}, which gives up those writes`;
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
      (status) => status ?? unknown("it runs etcd or an earlier etclite: upgrade it"),
      (error: unknown) => unknown(`it does not respond: ${toError(error).message}`),
    );
  }

  async #check(): Promise<void> {
    const { cluster, node, clock } = this.#options;
    const { isRecovering, lastTerm } = node;
    this.#isChecking = true;
    await this.#probe();
    if (isRecovering && this.#isHolderSince(lastTerm)) {
      const reason =
        "its peer may lack those writes too, and their revisions are then used again. Restart the clients that watch or cache keys";
      this.#log("error", "this member has lost the end of its WAL after it led alone", reason);
    }
    try {
      if (node.role === "leader") await this.#reconcile();
      // A leader without `--witness` would not report that.
      else if (cluster.witnessId === undefined && this.#storeProblem === undefined)
        await Promise.all(this.#peers.map((peer) => this.#recordAt(peer)));
      this.#obstacle = cluster.witnessId === undefined && this.#register ? this.#storeProblem : undefined;
    } catch (error) {
      this.#obstacle = `the witness was not added: ${toError(error).message}`;
    }
    this.#isChecking = false;
    const problem = cluster.witnessId === undefined ? this.#obstacle : this.#recordProblem;
    this.#log("warn", "the cluster cannot rely on its witness", problem);
    const isInOrder = problem === undefined && this.#obstacle === undefined;
    this.#checkAtMs = clock.monotonicMs() + (isInOrder ? probeIntervalMs : this.#retryMs);
    this.#retryMs = isInOrder ? retryMinMs : Math.min(2 * this.#retryMs, retryMaxMs);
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
    const { record } = register;
    if (witnessId === undefined) {
      if (record !== undefined && cluster.isRemoved(parseMemberId(record.id))) await register.delete();
      if (third !== undefined) throw new Error("the cluster has more than two voters: remove --witness");
      if (peer !== undefined) await this.#add(register, peer);
      return;
    }
    // A record from this term or a later one is possible after lost WAL tails, and would not elect the follower.
    if (node.isSolo || (record?.id === formatId(witnessId) && record.term < term)) return;
    await this.#confirmWith(peer!, record?.id);
    if (node.term !== term || node.role !== "leader") return;
    logger.warn("replacing the witness, whose record is missing or invalid", { "record-term": record?.term });
    await changes().changeWitness("remove", witnessId);
    this.#foreignId = record?.id;
  }

  async #add(register: WitnessRegister, peer: Member): Promise<void> {
    const { cluster, changes, logger, random64, witnessStore } = this.#options;
    const { record } = register;
    await this.#confirmWith(peer, record?.id);
    // The previous leader's addition has been applied meanwhile.
    if (cluster.witnessId !== undefined) return;
    if (record === undefined || record.id !== this.#createdId) {
      const isKnown = (id: MemberId) => cluster.member(id) !== undefined || cluster.isRemoved(id);
      if (record !== undefined && (record.id === this.#foreignId || !isKnown(parseMemberId(record.holder))))
        throw new Error(
          "its record belongs to another cluster: choose another location, or delete the record",
        );
      const holder = formatId(cluster.localId);
      const newRecord = () => ({ id: formatId(newWitnessId(random64())), term: 0, holder });
      this.#createdId = (await register.create(newRecord)).id;
      await this.#confirmWith(peer, this.#createdId);
    }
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

/** Deletes the record of witness `id`, which then elects no member any more. Logs a warning if that fails. */
export async function deleteRecord(options: RaftEnvironment, id: MemberId): Promise<void> {
  const { witnessStore, logger } = options;
  const register = witnessStore && new WitnessRegister(witnessStore, options);
  await register?.read();
  if (register?.record?.id === formatId(id)) await register.delete().catch(() => {});
  if (register !== undefined && register.error === undefined) return;
  logger.warn("could not delete the witness's record; delete it before the former peer starts again", {
    reason: register?.error ?? "this member runs without --witness",
  });
}
