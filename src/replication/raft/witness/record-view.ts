/** What this member knows about the witness's record, and the problems that follow from it. See DESIGN.md. */

import { toError } from "../../../lib/caught.ts";
import { type MemberId, noMember } from "../../../lib/ids.ts";
import type { RawNode } from "../../../raft/raw-node.ts";
import { formatId, type Member, parseMemberId } from "../../../state/membership/member.ts";
import type { RaftPeers } from "../options.ts";
import { checkingText, isChecking, startWaitMs } from "../peer-check.ts";
import { Claims, type ClaimsOptions, predates } from "./claims.ts";
import { finalTerm, WitnessRegister } from "./register.ts";
import type { Claim, WitnessRecord, WitnessStatus } from "./store.ts";

/** Between two identical log messages. */
const logIntervalMs = 60_000;

export interface WitnessOptions extends ClaimsOptions {
  readonly node: ClaimsOptions["node"] &
    Pick<RawNode, "role" | "leader" | "isRecovering" | "isStopping" | "emptyTail">;
  readonly peers: Pick<RaftPeers, "witnessStatus" | "activeSinceMs" | "checkingSeenMs">;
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

export class RecordView {
  readonly claims: Claims;
  /** Undefined without `--witness`, and after `remove`. */
  register: WitnessRegister | undefined;
  /** Why this leader's latest attempt to add or replace the witness failed. */
  obstacle: string | undefined;
  readonly #options: WitnessOptions;
  /** When this member stops waiting for its peer after a start; undefined once it has known a leader. */
  #startEndMs: number | undefined;
  #logged = { text: "", atMs: 0 };

  constructor(options: WitnessOptions) {
    this.#options = options;
    this.claims = new Claims(options);
    this.register = options.witnessStore && new WitnessRegister(options.witnessStore, options);
    this.#startEndMs = options.clock.monotonicMs() + startWaitMs(options.settings);
  }

  get status(): WitnessStatus {
    const { cluster, node, settings, witnessStore } = this.#options;
    const witnessId = cluster.isLearner ? undefined : cluster.witnessId;
    const register = cluster.isLearner ? undefined : this.register;
    const problem = witnessId === undefined ? this.obstacle : this.#takeoverProblem;

    return {
      memberId: formatId(cluster.localId),
      name: settings.name,
      witnessId: witnessId && formatId(witnessId),
      location: register && witnessStore?.displayName,
      isReachable: register !== undefined && register.error === undefined,
      record: witnessId === undefined ? register?.records[0] : this.record,
      isSolo: node.isSolo,
      canTakeOver: witnessId !== undefined && problem === undefined,
      problem,
    };
  }

  /** The record of the configuration's witness, as last read. */
  get record(): WitnessRecord | undefined {
    const { witnessId } = this.#options.cluster;
    return witnessId && this.register?.find(formatId(witnessId));
  }

  /** Rule 9: whether the store has lost a vote for this member, after which its peer cannot have led. */
  get mustRecreate(): boolean {
    const { node } = this.#options;
    const { own, rival } = this.claims;
    if (own === undefined || own.hasYielded) return false;
    if (node.isRecovering || this.storeProblem) return false;

    // The winner of a split brain takes the record, unless that was retired.
    const record = this.record;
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
    if (this.awaitsPeer) return true;

    const isSuccessor = ({ id, holder }: WitnessRecord) =>
      id !== own.id && cluster.member(parseMemberId(holder)) !== undefined;
    return this.register!.records.some(isSuccessor);
  }

  get peers(): Member[] {
    const { cluster } = this.#options;
    return cluster.voters().filter(({ id }) => id !== cluster.localId);
  }

  /**
   * After a power failure, this member's disk may have lost writes unnoticed, and the peer that has them is
   * probably booting. A disk on which this member was solo is no exception: it may be an old image.
   */
  get awaitsPeer(): boolean {
    const isEarly = this.#options.clock.monotonicMs() < (this.#startEndMs ?? 0);
    return isEarly || this.checkProblem !== undefined;
  }

  /** Set while the peer's check of its database prolongs the wait after a start. */
  get checkProblem(): string | undefined {
    const hasKnownLeader = this.#startEndMs === undefined;
    if (hasKnownLeader || this.#options.cluster.witnessId === undefined) return undefined;

    const peer = this.peers.find(({ id }) => isChecking(this.#options, id));
    if (peer === undefined) return undefined;

    const name = peer.name || formatId(peer.id);
    return `this member waits for ${name}, which ${checkingText}, and may have writes that this member lacks`;
  }

  /** Call once this member knows a leader. */
  endStartWait(): void {
    this.#startEndMs = undefined;
  }

  async probe(): Promise<void> {
    // The peer takes the record back from a member that has yielded, which would look like a rollback of the
    // store.
    if (this.claims.hasYielded) return;

    const { witnessId } = this.#options.cluster;
    await this.register?.read(witnessId && formatId(witnessId));
  }

  /** Why the configuration's witness would not let this member lead alone. */
  get #takeoverProblem(): string | undefined {
    // The last two advise --force-new-cluster, which is wrong beside a peer that is about to start.
    const firstProblem = this.claims.problem ?? this.storeProblem ?? this.checkProblem;
    return firstProblem ?? this.recordProblem ?? this.eligibilityProblem;
  }

  get storeProblem(): string | undefined {
    if (this.register === undefined) return "this member runs without --witness";

    const { error } = this.register;
    const advice = "Check that it is up, and this member's URL, CA, credentials and permission for it";
    return error && `cannot use the witness ${this.#options.witnessStore!.displayName}: ${error}. ${advice}`;
  }

  /** Why the record can elect no member. */
  get recordProblem(): string | undefined {
    if (this.storeProblem) return this.storeProblem;

    const record = this.record;
    if (record?.term === finalTerm)
      return "the witness was retired by --force-new-cluster or by this member's removal: replace this member. If only a copy of the data was forced, run both members";
    if (record !== undefined) return undefined;

    const cause =
      "the witness's record was deleted, or restored into another store, and grants nothing. It is replaced by a member that was leading alone, or once both members run with the same --witness";
    const { leader } = this.#options.node;
    return leader === noMember ? `${cause}. ${lastResort}` : cause;
  }

  /** Why the record, which must exist, would not elect this member with its current log. */
  get eligibilityProblem(): string | undefined {
    const { cluster, node } = this.#options;
    const register = this.register!;
    const { id, term, holder, pairedTerm = 0 } = this.record!;
    const self = formatId(cluster.localId);
    const name = cluster.member(parseMemberId(holder))?.name ?? "a former member";

    if (node.isRecovering)
      return "this member may have lost the end of its WAL, and needs its peer to catch up";
    if (this.mustRecreate)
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

  async inspectPeer(peer: Member): Promise<WitnessStatus> {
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

  /** Logs nothing without a reason, or if the same message was logged within `logIntervalMs`. */
  log(level: "warn" | "error", message: string, reason: string | undefined): void {
    const { clock, logger, witnessStore, node } = this.#options;
    // A stop closes the store, which fails the request in flight.
    if (reason === undefined || node.isStopping) return;

    const text = message + reason;
    const atMs = clock.monotonicMs();
    const isRepeated = text === this.#logged.text && atMs < this.#logged.atMs + logIntervalMs;
    if (isRepeated) return;

    this.#logged = { text, atMs };
    logger[level](message, { reason, location: witnessStore?.displayName });
  }
}
