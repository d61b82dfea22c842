/**
 * Detects that the witness has elected both members, or one whose disk was rolled back (rules 7 and 11 of
 * src/raft/DESIGN.md). Logs alone cannot show that, because they are compacted.
 */
import { EntryType, type LogPosition } from "../../../codec/raftpb/entry.ts";
import { type Message, MessageType } from "../../../codec/raftpb/message.ts";
import { messageOf } from "../../../lib/caught.ts";
import type { MemberId, Term } from "../../../lib/ids.ts";
import { encodeUtf8 } from "../../../lib/utf8.ts";
import type { RawNode } from "../../../raft/raw-node.ts";
import { isFromLeader } from "../../../raft/step.ts";
import type { Cluster } from "../../../state/membership/cluster.ts";
import { formatId } from "../../../state/membership/member.ts";
import type { RaftEnvironment } from "../options.ts";
import type { RaftLoop } from "../raft-loop.ts";
import { type Claim, parseClaim, type WitnessRecord } from "./store.ts";

export interface ClaimsOptions extends RaftEnvironment {
  readonly node: Pick<
    RawNode,
    | "term"
    | "lastTerm"
    | "lastIndex"
    | "appliedIndex"
    | "commitIndex"
    | "commitTerm"
    | "isSolo"
    | "contradicts"
  >;
  readonly cluster: Cluster;
  readonly loop: Pick<RaftLoop, "withNode">;
  readonly revision: () => number;
}

/** Whether a log that ended at `base` had everything that was committed under `claim`. */
export function precedes({ term, endIndex }: Claim, base: LogPosition): boolean {
  if (base.term !== term) return base.term > term;

  // Until a claim has ended, its holder may commit more entries in that term.
  return endIndex !== undefined && base.index >= endIndex;
}

/**
 * Whether neither claim starts after the other, so that each holder may have committed entries that the other
 * lacks.
 */
const overlap = (a: Claim, b: Claim): boolean => !precedes(a, b.base) && !precedes(b, a.base);

/** Whether the record is missing, or is from before the vote that led to `claim`. */
export function predates(record: WitnessRecord | undefined, claim: Claim): boolean {
  if (record === undefined) return true;

  // The claim started from this release, and its vote would have cleared it.
  if (record.released && record.term === claim.base.term) return true;

  // If the record names the peer in the base's term or a later one, the peer may have led since.
  const isOwn = record.holder === claim.holder;
  return record.term < (isOwn ? claim.term : claim.base.term);
}

/** Returns `claim` unless the member or its witness has been replaced since. */
export function ownClaim(claim: Claim | undefined, { witnessId, localId }: Cluster): Claim | undefined {
  if (claim === undefined || witnessId === undefined) return undefined;

  const isCurrent = claim.id === formatId(witnessId) && claim.holder === formatId(localId);
  return isCurrent ? claim : undefined;
}

/** The number of solo terms for which a claim lists where the log ended. */
const startsMax = 16;

/** Whether the log of the claim's holder provably lacks the entry at a position. */
function lacks({ starts, term: soloTerm }: Claim, { index, term }: LogPosition): boolean {
  if (starts === undefined || term >= soloTerm) return false;

  // The claim does not reach back to this term.
  const oldest = starts[0];
  if (oldest !== undefined && oldest.term > term) return oldest.index < index;

  const endOfTerm = starts.find((start) => start.term === term);
  return endOfTerm === undefined || endOfTerm.index < index;
}

/** Returns `starts` for a claim that follows `previous`, on a log that now ends at `last`. */
function nextStarts(previous: Claim | undefined, last: LogPosition): LogPosition[] {
  const starts = previous?.starts ?? [];
  const endsInSoloTerm = last.term === previous?.term;
  const endsAtKnownStart = starts.some(({ term, index }) => term === last.term && index === last.index);

  // The peer has changed the log since, so the earlier positions no longer describe it.
  if (!endsInSoloTerm && !endsAtKnownStart) return [last];

  const earlier = starts.filter(({ term }) => term < last.term);
  return [...earlier, last].slice(-startsMax);
}

/**
 * Whether the holder of `own` continues after a split brain. The higher revision wins, then the later term,
 * then the lower member ID. A member never reports a higher revision than it compares with, so both cannot
 * yield.
 */
function prevails(own: Claim, ownRevision: number, rival: Claim): boolean {
  if (rival.hasYielded) return true;

  const rivalRevision = rival.revision ?? 0;
  if (ownRevision !== rivalRevision) return ownRevision > rivalRevision;
  if (own.term !== rival.term) return own.term > rival.term;
  return own.holder < rival.holder;
}

/**
 * These messages start every contact. They have no entries of their own, so a peer that knows no claims
 * ignores one there.
 */
const carriesClaim = (type: MessageType): boolean =>
  type === MessageType.heartbeat || type === MessageType.preVote || type === MessageType.vote;

export class Claims {
  readonly #options: ClaimsOptions;
  readonly #commitIndexAtStart: number;
  #latest: Claim | undefined;
  #saved: Promise<unknown> = Promise.resolve();
  /** The term of the latest heartbeat or vote request that did not contradict this member's history. */
  #verifiedTerm = 0;
  /**
   * The peer's claim that contradicts it, and this member's revision at that time. A rising revision could
   * let both members win.
   */
  #conflict: { readonly rival: Claim; readonly revision: number } | undefined;
  /**
   * Whether this process has led alone, and has had no election with its peer since. The peer then has no
   * entry of a later term.
   */
  #isLastLeader = false;

  constructor(options: ClaimsOptions) {
    this.#options = options;
    this.#commitIndexAtStart = options.node.commitIndex;
    this.#latest = options.claimFile?.initial;
  }

  /** This member's claim, until an entry of a later term is committed, which both members then have. */
  get own(): Claim | undefined {
    const { cluster, node } = this.#options;
    const claim = this.#latest;
    if (claim === undefined || node.commitTerm > claim.term) return undefined;
    return ownClaim(claim, cluster);
  }

  get hasYielded(): boolean {
    return this.own?.hasYielded === true;
  }

  /** The peer's claim, if it contradicts this member's. */
  get rival(): Claim | undefined {
    return this.own && this.#conflict?.rival;
  }

  /** Describes a split brain and its remedy. Undefined until it is known which member stops. */
  get problem(): string | undefined {
    const { own } = this;
    if (own === undefined) return undefined;

    const { cluster } = this.#options;
    const isStopped = (id: MemberId) => (own.hasYielded ? id === cluster.localId : this.#isRival(id));
    const stopped = cluster.voters().find(({ id }) => isStopped(id));
    if (stopped === undefined) return undefined;

    const cause = own.divergedFrom
      ? "a member has led without committed writes, as after a rollback of its disk"
      : "the witness has elected both members";
    const suspect = own.divergedFrom ? "disks" : "witness's store";
    return (
      `split brain: ${cause}, and each may have writes that the other lacks. ${stopped.name} has not ` +
      "written more than its peer, so it stops serving and keeps its data. Compare the output of " +
      `\`etclite ctl get "" --prefix --consistency s\` from both, and write again what is missing. Then check the ${suspect}, ` +
      `run \`etclite ctl member remove ${formatId(stopped.id)}\`, and let ${stopped.name} join again`
    );
  }

  /** Call before leading the current term, which witness `id` has granted. Never rejects. */
  async extend(id: MemberId): Promise<void> {
    const { cluster, node } = this.#options;
    const { own } = this;
    if (own === undefined) this.#conflict = undefined;
    this.#isLastLeader = true;

    const last = { term: node.lastTerm, index: node.lastIndex };
    const isConsecutive = own !== undefined && last.term <= own.term;
    await this.#save({
      id: formatId(id),
      holder: formatId(cluster.localId),
      term: node.term,
      base: isConsecutive ? own.base : last,
      starts: nextStarts(own, last),
      divergedFrom: own?.divergedFrom,
    });
  }

  /** Call after stepping down, and before a release. Resolves with whether the end is durable. */
  end(): Promise<boolean> {
    return this.#save({ ...this.own!, endIndex: this.#options.node.lastIndex });
  }

  /** Adds this member's claim to outgoing messages. */
  attachTo(messages: readonly Message[]): readonly Message[] {
    const { own } = this;
    if (own === undefined) return messages;

    const { cluster } = this.#options;
    return messages.map((message) => {
      if (!carriesClaim(message.type)) return message;

      const isToVoter = cluster.member(message.to)?.isLearner === false;
      if (!isToVoter) return message;

      const revision = this.#conflict?.revision ?? this.#options.revision();
      const data = encodeUtf8(JSON.stringify({ ...own, revision }));
      return { ...message, entries: [{ type: EntryType.normal, ...own.base, data }] };
    });
  }

  /** Whether Raft may see an incoming message. Also records the split brain that a message reveals. */
  admits(message: Message): boolean {
    const { type, term } = message;
    const { cluster } = this.#options;

    const isInPair = cluster.witnessId !== undefined && !cluster.isLearner;
    const isAdmitted = isInPair ? this.#admitsInPair(message) : this.#admitsOutsidePair(message);
    if (!isAdmitted) return false;

    if (type === MessageType.vote || type === MessageType.voteResp) this.#isLastLeader = false;
    if (type === MessageType.heartbeat || type === MessageType.vote) this.#verifiedTerm = term;
    return true;
  }

  /**
   * The entries that a start replays may add the witness, or promote this member. A claim can be compared
   * only after them, so it waits, and so do the entries of a leader that may have one.
   */
  #admitsOutsidePair({ type, term, entries }: Message): boolean {
    const { node, witnessStore } = this.#options;
    const mayBeInPair = witnessStore !== undefined && node.appliedIndex < this.#commitIndexAtStart;
    if (!mayBeInPair) return true;

    if (carriesClaim(type)) return entries.length === 0;
    return !isFromLeader(type) || term === this.#verifiedTerm;
  }

  #admitsInPair(message: Message): boolean {
    const { type, from, term } = message;
    if (this.hasYielded) return false;

    if (carriesClaim(type)) {
      const isCompatible = this.#compareClaims(message);
      if (!isCompatible) return false;
    } else if (isFromLeader(type)) {
      // Entries must wait until a message with the leader's claim has been compared.
      if (term !== this.#verifiedTerm) return false;
      if (this.#options.node.contradicts(message)) this.#diverge(from);
    }

    return !this.#isRival(from);
  }

  /** Returns false if the message has a claim that conflicts with this member's history. */
  #compareClaims({ from, entries, logTerm }: Message): boolean {
    const attached = entries[0];
    const rival = attached && parseClaim(new TextDecoder().decode(attached.data), JSON.parse);
    const { own } = this;

    if (rival === undefined) {
      const hasUnexplainedEntry = own !== undefined && this.#isLastLeader && logTerm > own.term;
      if (hasUnexplainedEntry) this.#diverge(from);
      return true;
    }

    const wereBothElected = own !== undefined && overlap(own, rival);
    const peerReportsDivergence = rival.divergedFrom === formatId(this.#options.cluster.localId);
    const peerWasRolledBack = !wereBothElected && this.#lacksCommitted(rival);
    const hasDiverged = peerReportsDivergence || peerWasRolledBack;
    if (!wereBothElected && !hasDiverged) return true;

    // `#diverge` creates a claim if this member has none.
    if (hasDiverged) this.#diverge(from);
    this.#resolveConflict(this.own!, rival);
    return false;
  }

  /**
   * In a split brain, applies the writes whose commit index a restart has lost. No leader may come to do
   * that.
   */
  commitOwn(): void {
    const { node, loop } = this.#options;
    if (!node.isSolo) loop.withNode((raft) => raft.commitThrough(this.own!.term as Term));
  }

  #isRival(id: MemberId): boolean {
    const { own } = this;
    if (own === undefined) return false;

    const rivalId = own.divergedFrom ?? this.rival?.holder;
    return rivalId === formatId(id);
  }

  #lacksCommitted(rival: Claim): boolean {
    const { lastTerm, commitTerm, commitIndex } = this.#options.node;

    // With an entry of a later term here, the claim may be obsolete.
    if (lastTerm > rival.term) return false;
    return lacks(rival, { term: commitTerm, index: commitIndex });
  }

  /** Durably ends the exchange with `peer`, which learns of that from the claim. */
  #diverge(peer: MemberId): void {
    const { own } = this;
    const divergedFrom = formatId(peer);
    if (own?.divergedFrom === divergedFrom) return;

    if (own === undefined) this.#conflict = undefined;
    const claim = own ?? this.#emptyClaim();
    void this.#save({ ...claim, divergedFrom });
  }

  /** The claim of a member that has not led alone: it starts and ends at the end of the log. */
  #emptyClaim(): Claim {
    const { cluster, node } = this.#options;
    return {
      id: formatId(cluster.witnessId!),
      holder: formatId(cluster.localId),
      term: node.lastTerm,
      base: { term: node.lastTerm, index: node.lastIndex },
      endIndex: node.lastIndex,
    };
  }

  /** Records the conflict, and durably stops serving if the peer prevails. */
  #resolveConflict(own: Claim, rival: Claim): void {
    const { node, loop } = this.#options;

    // After a restart, the revision is too low until the log is replayed.
    this.commitOwn();
    const isReplaying = !node.isSolo && node.appliedIndex < node.commitIndex;
    if (isReplaying) return;

    const revision = this.#conflict?.revision ?? this.#options.revision();
    this.#conflict = { rival, revision };
    if (prevails(own, revision, rival)) return;

    void this.#save({ ...own, hasYielded: true });
    loop.withNode((raft) => raft.stepDown());
  }

  /**
   * Resolves with whether the claim is durable. Never rejects, because a member whose disk is full must still
   * be able to lead.
   */
  #save(claim: Claim): Promise<boolean> {
    const { claimFile, logger } = this.#options;
    this.#latest = claim;

    const saved = this.#saved
      .then(() => claimFile?.save(claim))
      .then(
        () => true,
        (error: unknown) => {
          logger.warn("failed to record the witness's vote", { error: messageOf(error) });
          return false;
        },
      );
    this.#saved = saved;
    return saved;
  }
}
