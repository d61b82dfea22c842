/** The leader compares the hashes of all members' current data (`--corrupt-check-time`). */
import type { MemberId } from "../../lib/ids.ts";
import { formatId } from "../../state/membership/member.ts";
import type { RevisionHash } from "../../state/mvcc/types.ts";
import { findMajority } from "./compare-hashes.ts";
import { type ComparedPeer, type Comparison, compareWithPeers } from "./compare-with-peer.ts";
import type { CheckDependencies, PeerHashResult } from "./peer-hashes.ts";

/**
 * Raises at most one alarm, and returns the comparison. Rejects if the local data cannot be read or no quorum
 * responds.
 */
export async function periodicCheck(deps: CheckDependencies): Promise<Comparison> {
  const { logger } = deps;
  const comparison = await compareWithPeers(deps, "thorough");
  const { own: before, peers } = comparison;

  // After this, the leader has applied everything that the followers had, provided that they share one log.
  await deps.linearize();
  const after = await deps.hashAt(0);

  let alarmed = false;
  const alarm = (id: MemberId) => {
    if (!alarmed) deps.raiseAlarm(id);
    alarmed = true;
  };

  const sameState =
    before.hashRevision === after.hashRevision && before.compactRevision === after.compactRevision;
  if (sameState && before.hash !== after.hash) {
    logger.warn("found hash mismatch", {
      "revision-1": before.hashRevision,
      "compact-revision-1": before.compactRevision,
      "hash-1": before.hash,
      "revision-2": after.hashRevision,
      "compact-revision-2": after.compactRevision,
      "hash-2": after.hash,
    });
    alarm(deps.localId);
  }

  const responded = peers.filter(({ hash }) => hash !== undefined);
  for (const result of responded) {
    if (isAhead(deps, result, after)) alarm(result.member.id);
  }

  // etcd's leader assumes that its own data is correct. An operator who replaces the member it blames could
  // lose the last intact copy.
  for (const id of findMajority(deps.localId, comparison).corrupt) alarm(id);

  for (const result of responded) warnOnMismatch(deps, result, before, after);
  const checked = peers.filter(({ result }) => result !== "unknown");
  logger.info("finished peer corruption check", { "number-of-peers-checked": checked.length });
  return comparison;
}

/** A follower cannot be ahead of the committed log. */
function isAhead(
  { logger }: CheckDependencies,
  { member, hash: remote }: PeerHashResult,
  after: RevisionHash,
): boolean {
  if (remote === undefined) return false;
  const follower = { "follower-peer-id": formatId(member.id) };
  let wrong = false;
  if (remote.revision > after.revision) {
    wrong = true;
    logger.warn("revision from follower must be less than or equal to leader's", {
      "leader-revision": after.revision,
      "follower-revision": remote.revision,
      ...follower,
    });
  }
  if (remote.compactRevision > after.compactRevision) {
    wrong = true;
    logger.warn("compact revision from follower must be less than or equal to leader's", {
      "leader-compact-revision": after.compactRevision,
      "follower-compact-revision": remote.compactRevision,
      ...follower,
    });
  }
  return wrong;
}

function warnOnMismatch(
  { logger }: CheckDependencies,
  { member, hash: remote, result }: ComparedPeer,
  before: RevisionHash,
  after: RevisionHash,
): void {
  if (remote === undefined || result !== "differs") return;
  logger.warn("same compact revision then hashes must match", {
    "leader-compact-revision": after.compactRevision,
    "leader-hash": before.hash,
    "follower-compact-revision": remote.compactRevision,
    "follower-hash": remote.hash,
    "follower-peer-id": formatId(member.id),
  });
}
