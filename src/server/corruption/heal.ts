/**
 * Self-healing when members' data differs (`--replace-corrupt-data`). A member that disagrees with the
 * majority replaces its data with a copy of theirs. Once all members agree, the leader disarms the CORRUPT
 * alarm, which blocks all writes.
 */
import { LostDataError } from "../../lib/lost-data-error.ts";
import { compareHashes } from "./compare-hashes.ts";
import type { CheckDependencies } from "./peer-hashes.ts";

export interface HealDependencies {
  readonly check: Pick<CheckDependencies, "localId" | "hashNow" | "fetchPeerHashes">;
  readonly isLeader: () => boolean;
  /** Proposes to disarm the alarm. */
  readonly disarmAlarm: () => void;
}

/**
 * Compares all members' hashes once. Call it repeatedly while the alarm is active. Returns an error if the local
 * data differs from the majority's, and rejects if it cannot be read.
 */
export async function heal({
  check,
  isLeader,
  disarmAlarm,
}: HealDependencies): Promise<LostDataError | undefined> {
  const { outvoted, isUnanimous } = await compare(check);
  if (isUnanimous && isLeader()) disarmAlarm();
  return outvoted;
}

/** Returns an error if a majority agrees on a hash that differs from the local one. */
export async function checkAgainstMajority(
  check: HealDependencies["check"],
): Promise<LostDataError | undefined> {
  return (await compare(check)).outvoted;
}

async function compare({ localId, hashNow, fetchPeerHashes }: HealDependencies["check"]) {
  const own = await hashNow();
  const results = await fetchPeerHashes(own.hashRevision);
  const { membersByHash, majority } = compareHashes(localId, own, results);
  const outvoted =
    majority === undefined || majority === own.hash
      ? undefined
      : new LostDataError(
          `local data differs from the majority's: at revision ${own.hashRevision} their hash is ` +
            `${majority}, and the local hash is ${own.hash}`,
        );
  const matching = membersByHash.get(own.hash)!.length;
  return { outvoted, isUnanimous: results.length > 0 && matching === results.length + 1 };
}
