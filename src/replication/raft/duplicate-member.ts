/**
 * Keeps a copy of a member's data directory from running beside its original. Each would take the other's
 * acknowledgments for its own lost writes, and depose the leader.
 *
 * The process that responds at the member's peer URL counts as the original, because the peers dial it. Only
 * such a response is evidence: behind NAT, a member may be unable to reach its own URL.
 */

import { BootstrapError } from "../../lib/bootstrap-error.ts";
import type { Clock } from "../../lib/clock.ts";
import type { ClusterId } from "../../lib/ids.ts";
import { waitAtMost } from "../../lib/wait-at-most.ts";
import type { Cluster } from "../../state/membership/cluster.ts";
import { formatId, type Member } from "../../state/membership/member.ts";

/** How long a start waits for a response. After a later one, the running member finds its original. */
const startWaitMsMax = 500;

/** The local member, as its membership lists it. */
export interface MemberIdentity {
  readonly member: Member;
  readonly clusterId: ClusterId;
}

/** Resolves with whether another process responds with `identity` at one of its peer URLs. Never rejects. */
export type OriginalProbe = (identity: MemberIdentity, signal: AbortSignal) => Promise<boolean>;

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

/** Call before Raft starts. @throws DuplicateMemberError if the original responds in time. */
export async function requireNoOriginal(
  cluster: Membership,
  probe: OriginalProbe,
  clock: Pick<Clock, "after">,
): Promise<void> {
  const identity = identityIn(cluster);
  if (identity === undefined) return;

  const abort = new AbortController();
  let isRunning = false;
  const probing = probe(identity, abort.signal).then((result) => {
    isRunning = result;
  });
  await waitAtMost(clock, startWaitMsMax, probing);
  abort.abort();

  if (isRunning) throw new DuplicateMemberError(identity);
}

export interface DuplicateCheckOptions {
  readonly cluster: Membership;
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
    const { cluster, probe, onFound } = this.#options;
    const { signal } = this.#stopping;
    const identity = identityIn(cluster);
    if (identity === undefined || this.#isProbing || signal.aborted) return;

    this.#isProbing = true;
    const isRunning = await probe(identity, signal);
    this.#isProbing = false;

    if (isRunning && !signal.aborted) onFound(new DuplicateMemberError(identity));
  }

  stop(): void {
    this.#stopping.abort();
  }
}
