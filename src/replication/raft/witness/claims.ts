/**
 * Detects that the witness has elected both members, or one whose disk was rolled back (rules 7 and 11 of src/raft/DESIGN.md). Logs
 * alone cannot show that, because they are compacted.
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
import { type Claim, parseClaim } from "./store.ts";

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
export const precedes = ({ term, endIndex }: Claim, base: LogPosition): boolean =>
  base.term > term || (base.term === term && endIndex !== undefined && base.index >= endIndex);

/** Returns `claim` unless the member or its witness has been replaced since. */
export const ownClaim = (claim: Claim | undefined, { witnessId, localId }: Cluster): Claim | undefined =>
  witnessId !== undefined && claim?.id === formatId(witnessId) && claim.holder === formatId(localId)
    ? claim
    : undefined;

const startsMax = 16;

/** Whether the log of the claim's holder provably lacks the entry at a position. */
function lacks({ starts, term: soloTerm }: Claim, { index, term }: LogPosition): boolean {
  if (starts === undefined || term >= soloTerm) return false;
  const end = starts.find((start, at) => start.term === term || (at === 0 && start.term > term));
  return end === undefined || end.index < index;
}

/** These start every contact. They have no entries of their own, so a peer that knows no claims ignores one there. */
const carriesClaim = (type: MessageType): boolean =>
  type === MessageType.heartbeat || type === MessageType.preVote || type === MessageType.vote;

export class Claims {
  readonly #options: ClaimsOptions;
  #latest: Claim | undefined;
  #saved: Promise<unknown> = Promise.resolve();
  /** The term of the latest heartbeat or vote request that did not contradict this member's history. */
  #verifiedTerm = 0;
  /** The claim that does, and this member's revision when it learned of it. A rising revision could let both members win. */
  #conflict: { readonly rival: Claim; readonly revision: number } | undefined;
  /** Whether this process has led alone, and has had no election with its peer since. The peer then has no entry of a later term. */
  #isLastLeader = false;

  constructor(options: ClaimsOptions) {
    this.#options = options;
    this.#latest = options.claimFile?.initial;
  }

  /** This member's claim, until an entry of a later term is committed, which both members then have. */
  get own(): Claim | undefined {
    const { cluster, node } = this.#options;
    const claim = this.#latest;
    return claim && node.commitTerm <= claim.term ? ownClaim(claim, cluster) : undefined;
  }

  get hasYielded(): boolean {
    return this.own?.hasYielded === true;
  }

  /** The peer's claim, if it contradicts this member's. */
  get rival(): Claim | undefined {
    return this.own && this.#conflict?.rival;
  }

  get problem(): string | undefined {
    const { own } = this;
    if (own === undefined) return undefined;
    const { cluster } = this.#options;
    const stopped = cluster
      .voters()
      .find(({ id }) => (own.hasYielded ? id === cluster.localId : this.#isRival(id)));
    if (stopped === undefined) return undefined;
    const cause = own.divergedFrom
      ? "a member has led without committed writes, as after a rollback of its disk"
      : "the witness has elected both members";
    return (
      `split brain: ${cause}, and each may have writes that the other lacks. ${stopped.name} has not ` +
      "written more than its peer, so it stops serving and keeps its data. Compare the output of " +
      `\`etclite ctl get "" --prefix --consistency s\` from both, and write again what is missing. Then check the ${own.divergedFrom ? "disks" : "witness's store"}, ` +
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
    const earlier = own?.starts ?? [];
    // Otherwise the peer has changed the log since.
    const continues =
      last.term === own?.term ||
      earlier.some(({ term, index }) => term === last.term && index === last.index);
    await this.#save({
      id: formatId(id),
      holder: formatId(cluster.localId),
      term: node.term,
      base: own && last.term <= own.term ? own.base : last,
      starts: [...earlier.filter(({ term }) => continues && term < last.term), last].slice(-startsMax),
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
    const { cluster, revision } = this.#options;
    return messages.map((message) => {
      if (!carriesClaim(message.type) || cluster.member(message.to)?.isLearner !== false) return message;
      const data = encodeUtf8(JSON.stringify({ ...own, revision: this.#conflict?.revision ?? revision() }));
      return { ...message, entries: [{ type: EntryType.normal, ...own.base, data }] };
    });
  }

  /** Whether Raft may see an incoming message. */
  admits(message: Message): boolean {
    const { type, term } = message;
    const { cluster } = this.#options;
    if (cluster.witnessId !== undefined && !cluster.isLearner && !this.#admitsInPair(message)) return false;
    if (type === MessageType.vote || type === MessageType.voteResp) this.#isLastLeader = false;
    if (type === MessageType.heartbeat || type === MessageType.vote) this.#verifiedTerm = term;
    return true;
  }

  #admitsInPair(message: Message): boolean {
    const { type, from, term } = message;
    if (this.hasYielded) return false;
    if (carriesClaim(type)) return this.#admitsClaim(message) && !this.#isRival(from);
    if (isFromLeader(type)) {
      if (term !== this.#verifiedTerm) return false;
      if (this.#options.node.contradicts(message)) this.#diverge(from);
    }
    return !this.#isRival(from);
  }

  #admitsClaim({ from, entries, logTerm }: Message): boolean {
    const rival = entries[0] && parseClaim(new TextDecoder().decode(entries[0].data), JSON.parse);
    const { own } = this;
    if (rival === undefined) {
      if (own && this.#isLastLeader && logTerm > own.term) this.#diverge(from);
      return true;
    }
    const overlaps = own && !precedes(own, rival.base) && !precedes(rival, own.base);
    const isNamed = rival.divergedFrom === formatId(this.#options.cluster.localId);
    if (isNamed || (!overlaps && this.#lacksCommitted(rival))) this.#diverge(from);
    else if (!overlaps) return true;
    this.#decide(this.own!, rival);
    return false;
  }

  /** In a split brain, applies the writes whose commit index a restart has lost. No leader may come to do that. */
  commitOwn(): void {
    const { node, loop } = this.#options;
    if (!node.isSolo) loop.withNode((raft) => raft.commitThrough(this.own!.term as Term));
  }

  #isRival(id: MemberId): boolean {
    const { own } = this;
    return own !== undefined && (own.divergedFrom ?? this.rival?.holder) === formatId(id);
  }

  #lacksCommitted(rival: Claim): boolean {
    const { lastTerm, commitTerm: term, commitIndex: index } = this.#options.node;
    // With an entry of a later term here, the claim may be obsolete.
    return lastTerm <= rival.term && lacks(rival, { term, index });
  }

  /** Durably ends the exchange with `peer`, which learns of that from the claim. */
  #diverge(peer: MemberId): void {
    const { cluster, node } = this.#options;
    const { lastTerm: term, lastIndex: index } = node;
    if (this.own?.divergedFrom === formatId(peer)) return;
    if (this.own === undefined) this.#conflict = undefined;
    const [id, holder] = [formatId(cluster.witnessId!), formatId(cluster.localId)];
    const claim = this.own ?? { id, holder, term, base: { term, index }, endIndex: index };
    void this.#save({ ...claim, divergedFrom: formatId(peer) });
  }

  /** The higher revision continues. A member never reports more than it compares with, so both cannot yield. */
  #decide(own: Claim, rival: Claim): void {
    const { node, loop } = this.#options;
    // After a restart, the revision is too low until the log is replayed.
    this.commitOwn();
    if (!node.isSolo && node.appliedIndex < node.commitIndex) return;
    const revision = this.#conflict?.revision ?? this.#options.revision();
    this.#conflict = { rival, revision };
    const lead = revision - (rival.revision ?? 0) || own.term - rival.term;
    if (rival.hasYielded || lead > 0 || (lead === 0 && own.holder < rival.holder)) return;
    void this.#save({ ...own, hasYielded: true });
    loop.withNode((raft) => raft.stepDown());
  }

  /** A member whose disk is full must still be able to lead. */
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
