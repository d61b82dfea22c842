/**
 * Keeps a copy of a member's data directory from running beside its original. Each would take the other's
 * acknowledgments for its own lost writes, and depose the leader.
 *
 * The process that responds at the member's peer URL counts as the original, because the peers dial it. Only
 * such a response is evidence: behind NAT, a member may be unable to reach its own URL.
 *
 * A copy that has stood in for its original may hold committed entries that the original lacks. It keeps
 * running while the original and a lagging voter could elect a leader without those entries.
 *
 * A member sends the request at its start, when its leader credits it with entries that it lacks, and when a
 * peer closes a stream while no peer reaches it. With `auto`, a start omits it if a peer responds and none is
 * connected to a process with the member's ID. A single or forced member never halts.
 */

import { BootstrapError } from "../../lib/bootstrap-error.ts";
import type { Clock } from "../../lib/clock.ts";
import { type ClusterId, type MemberId, noMember } from "../../lib/ids.ts";
import { waitAtMost } from "../../lib/wait-at-most.ts";
import type { RawNode } from "../../raft/raw-node.ts";
import type { Cluster } from "../../state/membership/cluster.ts";
import { formatId, type Member } from "../../state/membership/member.ts";

/** How long a start waits for a response. After a later one, the running member finds its original. */
const startWaitMsMax = 500;

/** The local member, as its membership lists it. */
export interface MemberIdentity {
  readonly member: Member;
  readonly clusterId: ClusterId;
}

/** The state of the process that responds at the local member's peer URL. */
export interface Original {
  readonly hasLeader: boolean;
  readonly commitIndex: number;
}

/** Resolves with undefined unless another process responds with `identity` at its URLs. Never rejects. */
export type OriginalProbe = (identity: MemberIdentity, signal: AbortSignal) => Promise<Original | undefined>;

/** Another process runs as this member. The local data is intact. */
export class DuplicateMemberError extends BootstrapError {
  readonly identity: MemberIdentity;

  constructor(identity: MemberIdentity) {
    const { id, peerUrls } = identity.member;
    super(
      `another process runs as member ${formatId(id)} at ${peerUrls.join()}, so this data directory is a copy. ` +
        `To make this host a member of its own, ${ownMemberSteps}`,
    );
    this.identity = identity;
  }
}

export const ownMemberSteps =
  "stop it, move its data directory aside, and add it under a new name: after `etclite init`, with " +
  "`etclite leave` and `etclite join --name NAME`";

type Membership = Pick<Cluster, "id" | "localId" | "member" | "members">;

/** Undefined for a member without peers, whose copy is a separate cluster. */
function identityIn(cluster: Membership): MemberIdentity | undefined {
  const member = cluster.member(cluster.localId);
  const hasPeers = cluster.members().length > 1;
  return member && hasPeers ? { member, clusterId: cluster.id } : undefined;
}

/** Whether `original` has committed up to `lastIndex`, or has a leader, whose election is already over. */
const replaces = (original: Original, lastIndex: number): boolean =>
  original.hasLeader || original.commitIndex >= lastIndex;

/**
 * Call before Raft starts.
 * @throws DuplicateMemberError if the original responds in time, and does not depend on the local log.
 */
export async function requireNoOriginal(
  cluster: Membership,
  lastIndex: number,
  probe: OriginalProbe,
  clock: Pick<Clock, "after">,
): Promise<void> {
  const identity = identityIn(cluster);
  if (identity === undefined) return;

  const abort = new AbortController();
  let isReplaced = false;
  const probing = probe(identity, abort.signal).then((original) => {
    isReplaced = original !== undefined && replaces(original, lastIndex);
  });
  await waitAtMost(clock, startWaitMsMax, probing);
  abort.abort();

  if (isReplaced) throw new DuplicateMemberError(identity);
}

export interface DuplicateCheckOptions {
  readonly cluster: Membership & Pick<Cluster, "voters">;
  readonly node: Pick<RawNode, "role" | "leader" | "lastIndex" | "commitIndex" | "status">;
  readonly peers: {
    activeSinceMs(id: MemberId): number | undefined;
    /** Fetches the members that `member` lists. */
    membersOf?(member: Member): Promise<readonly Member[]>;
  };
  readonly probe: OriginalProbe;
  readonly onFound: (error: DuplicateMemberError) => void;
}

/** Looks for the original of a running member. It has no timer. */
export class DuplicateCheck {
  readonly #options: DuplicateCheckOptions;
  readonly #stopping = new AbortController();
  #isProbing = false;

  constructor(options: DuplicateCheckOptions) {
    this.#options = options;
  }

  /** Call at any sign of a second process. Does nothing while an earlier probe is pending. */
  async suspect(): Promise<void> {
    const { cluster, node, onFound } = this.#options;
    const { signal } = this.#stopping;
    const identity = identityIn(cluster);
    if (identity === undefined || this.#isProbing || signal.aborted) return;

    this.#isProbing = true;
    const found = await this.#find(identity);
    this.#isProbing = false;
    if (found === undefined || signal.aborted) return;

    // Otherwise both keep replacing each other's streams, which repeats this check.
    const mayHalt = replaces(found.original, node.lastIndex) || this.#isReplicated();
    if (mayHalt) onFound(new DuplicateMemberError(found.identity));
  }

  stop(): void {
    this.#stopping.abort();
  }

  async #find(stored: MemberIdentity): Promise<{ identity: MemberIdentity; original: Original } | undefined> {
    const probeAt = async (identity: MemberIdentity) => {
      const original = await this.#options.probe(identity, this.#stopping.signal);
      return original && { identity, original };
    };

    const found = await probeAt(stored);
    if (found !== undefined || this.#stopping.signal.aborted) return found;

    // The member may have moved to another host while this process was down. It would never apply that
    // change, because the other process keeps taking its streams.
    const member = await this.#movedMember(stored.member);
    return member && probeAt({ ...stored, member });
  }

  /** Returns the local member as the responding peers list it, if all have other URLs than `stored`. */
  async #movedMember(stored: Member): Promise<Member | undefined> {
    const { cluster, peers } = this.#options;
    const query = async (peer: Member) => (await peers.membersOf?.(peer).catch(() => undefined)) ?? [];
    const others = cluster.members().filter(({ id }) => id !== stored.id);
    const lists = await Promise.all(others.map(query));

    const listed = lists.flat().filter(({ id }) => id === stored.id);
    const isUnmoved = listed.some(({ peerUrls }) => peerUrls.join() === stored.peerUrls.join());
    return isUnmoved ? undefined : listed[0];
  }

  /** Whether the committed entries are with another leader, or with every connected voter. */
  #isReplicated(): boolean {
    const { cluster, node, peers } = this.#options;
    if (node.role !== "leader") return node.leader !== noMember;

    const { progress } = node.status();
    const isConnected = ({ id }: Member) => id !== cluster.localId && peers.activeSinceMs(id) !== undefined;
    const isUpToDate = ({ id }: Member) => (progress.get(id)?.match ?? 0) >= node.commitIndex;
    const connected = cluster.voters().filter(isConnected);
    return connected.length > 0 && connected.every(isUpToDate);
  }
}
