import type { Message } from "../../../codec/raftpb/message.ts";
import { type MemberId, noMember } from "../../../lib/ids.ts";
import { waitAtMost } from "../../../lib/wait-at-most.ts";
import { witnessError } from "../../../state/membership/cluster.ts";
import { formatId } from "../../../state/membership/member.ts";
import type { Claims } from "./claims.ts";
import { RecordView, type WitnessOptions } from "./record-view.ts";
import { timeoutMs, WitnessRegister } from "./register.ts";
import type { WitnessControl, WitnessStatus } from "./store.ts";
import { Upkeep } from "./upkeep.ts";
import { Votes } from "./votes.ts";

/** Between two reports of a split brain. */
const alarmIntervalMs = 600_000;

export class Witness implements WitnessControl {
  readonly claims: Claims;
  readonly #options: WitnessOptions;
  readonly #view: RecordView;
  readonly #votes: Votes;
  readonly #upkeep: Upkeep;
  #wasSolo = false;
  #alarmAtMs = 0;

  constructor(options: WitnessOptions) {
    this.#options = options;
    this.#view = new RecordView(options);
    this.#votes = new Votes(options, this.#view);
    this.#upkeep = new Upkeep(options, this.#view, this.#votes);
    this.claims = this.#view.claims;
  }

  get status(): WitnessStatus {
    return this.#view.status;
  }

  get hasSplitBrain(): boolean {
    return this.claims.problem !== undefined;
  }

  /**
   * Why this member has no leader, if the witness has rejected it, it waits for its peer's check, or it has
   * lost a split brain.
   */
  get problem(): string | undefined {
    const { leader } = this.#options.node;
    if (this.claims.hasYielded) return this.claims.problem;

    const isRejected = leader === noMember && this.#votes.isRejected;
    return isRejected ? this.status.problem : this.#view.checkProblem;
  }

  /** Reads the record, and resolves with this member's view. Never rejects. */
  async inspectHere(): Promise<WitnessStatus> {
    // The request may take longer, but only after another was slow or has timed out.
    await waitAtMost(this.#options.clock, timeoutMs + 100, this.#view.probe());
    if (this.#view.mustRecreate) this.#upkeep.expedite();
    return this.status;
  }

  inspect(): Promise<WitnessStatus[]> {
    const here = this.#options.cluster.isLearner ? [] : [this.inspectHere()];
    return Promise.all([...here, ...this.#view.peers.map((peer) => this.#view.inspectPeer(peer))]);
  }

  async remove(): Promise<void> {
    const { cluster, changes, logger, peers, witnessStore } = this.#options;
    const id = cluster.witnessId;
    if (id === undefined) throw witnessError("the cluster has no witness");

    const absent = this.#view.peers.find((peer) => peers.activeSinceMs(peer.id) === undefined);
    if (absent !== undefined) {
      throw witnessError(
        `without the witness, the cluster needs ${absent.name} for its quorum: start it, or run \`etclite ctl member remove ${formatId(absent.id)}\``,
      );
    }

    // Without a register, this member's next check does not add a witness again.
    const register = this.#view.register;
    this.#view.register = undefined;
    await changes()
      .changeWitness("remove", id)
      .catch((error: unknown) => {
        this.#view.register ??= register;
        throw error;
      });
    this.#view.obstacle = undefined;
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
  handOver(): Promise<void> {
    return this.#votes.handOver();
  }

  /** Handles a vote or pre-vote request that Raft has addressed to the witness. */
  vote(request: Message): Promise<void> {
    return this.#votes.vote(request);
  }

  /** Must be called on every Raft tick. */
  tick(nowMs: number): void {
    const { cluster, node, logger } = this.#options;
    const usesWitness = cluster.witnessId !== undefined || this.#view.register !== undefined;
    if (node.leader !== noMember) this.#view.endStartWait();
    if (this.claims.hasYielded) this.claims.commitOwn();

    if (nowMs >= this.#alarmAtMs && this.hasSplitBrain) {
      this.#alarmAtMs = nowMs + alarmIntervalMs;
      logger.error("split brain: the members of the pair have diverged", { reason: this.claims.problem });
    }

    if (cluster.isLearner || !usesWitness) return;

    if (node.isSolo && !this.#wasSolo)
      logger.warn("the witness has elected this member; new writes have one copy until its peer catches up");
    this.#wasSolo = node.isSolo;

    this.#upkeep.checkIfDue(nowMs);
  }
}
