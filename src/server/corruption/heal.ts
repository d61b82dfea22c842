/**
 * Self-healing when members' data differs (see `--recovery`). A member that disagrees with the
 * majority rejoins, and so gets a copy of their data. Once all members agree, the leader disarms the CORRUPT
 * alarm, which blocks all writes.
 */
import type { MemberId } from "../../lib/ids.ts";
import { LostDataError } from "../../lib/lost-data-error.ts";
import { findMajority } from "./compare-hashes.ts";
import type { Comparison } from "./compare-with-peer.ts";

/** Whether there are peers, and each has the same data as this member. */
export const isUnanimous = ({ peers }: Comparison): boolean =>
  peers.length > 0 && peers.every(({ result }) => result === "equal");

/** Returns an error if a majority agrees on a hash that differs from the local one. */
export function outvotedError(localId: MemberId, comparison: Comparison): LostDataError | undefined {
  const { own } = comparison;
  const { majority } = findMajority(localId, comparison);
  if (majority === undefined || majority === own.hash) return undefined;

  return new LostDataError(
    `local data differs from the majority's: at revision ${own.hashRevision} their hash is ` +
      `${majority}, and the local hash is ${own.hash}`,
  );
}
