/** The leader compares the hashes of all members' current data (`--corrupt-check-time`). */
import type { MemberId } from "../../lib/ids.ts";
import { formatId } from "../../membership/member.ts";
import type { RevisionHash } from "../../mvcc/types.ts";
import type { CheckParts } from "./check-parts.ts";
import { compareHashes } from "./compare-hashes.ts";
import type { PeerAnswer } from "./peer-hashes.ts";

/** Raises at most one alarm. Rejects if the local data cannot be read or no quorum responds. */
export async function periodicCheck(parts: CheckParts): Promise<void> {
  const { logger } = parts;
  const before = await parts.hashNow();
  const answers = await parts.askPeers(before.hashRevision);
  // After this, the leader has applied everything that the followers had, provided that they share one log.
  await parts.linearize();
  const after = await parts.hashNow();
  let alarmed = false;
  const alarm = (id: MemberId) => {
    if (!alarmed) parts.raiseAlarm(id);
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
    alarm(parts.localId);
  }
  const answered = answers.filter(({ hash }) => hash !== undefined);
  for (const answer of answered) if (isAhead(parts, answer, after)) alarm(answer.member.id);
  // etcd's leader assumes that its own data is correct. An operator who replaces the member it blames could
  // lose the last intact copy.
  for (const id of compareHashes(parts.localId, before, answers).wrong) alarm(id);
  for (const answer of answered) warnIfOther(parts, answer, before, after);
  logger.info("finished peer corruption check", { "number-of-peers-checked": answered.length });
}

/** A follower cannot be ahead of the committed log. */
function isAhead({ logger }: CheckParts, { member, hash: remote }: PeerAnswer, after: RevisionHash): boolean {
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

function warnIfOther(
  { logger }: CheckParts,
  { member, hash: remote }: PeerAnswer,
  before: RevisionHash,
  after: RevisionHash,
): void {
  if (remote?.compactRevision !== before.compactRevision || remote.hash === before.hash) return;
  logger.warn("same compact revision then hashes must match", {
    "leader-compact-revision": after.compactRevision,
    "leader-hash": before.hash,
    "follower-compact-revision": remote.compactRevision,
    "follower-hash": remote.hash,
    "follower-peer-id": formatId(member.id),
  });
}
