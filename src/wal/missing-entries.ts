/** Checks that the WAL covers the entries applied to the store. */
import type { RaftIndex, Term } from "../lib/ids.ts";
import type { WalContents } from "./wal.ts";

/** The last entry applied to the store. */
export interface AppliedPosition {
  readonly appliedIndex: RaftIndex;
  readonly appliedTerm: Term;
}

/**
 * Returns an error message if the WAL has lost entries that the store has applied, otherwise undefined. This
 * happens if a disk loses synced data, or with `--unsafe-no-fsync`.
 *
 * The term is checked as well as the index: if a leader overwrote uncommitted entries and its own entries
 * were lost, the stale ones remain and may extend past the applied index.
 */
export function missingEntries(
  { lastIndex, lastTerm }: Pick<WalContents, "lastIndex" | "lastTerm">,
  { appliedIndex, appliedTerm }: AppliedPosition,
): string | undefined {
  if (lastIndex < appliedIndex) {
    return `the log ends at entry ${lastIndex}, but the store holds entries up to ${appliedIndex}: entries are missing from the log`;
  }
  if (lastTerm < appliedTerm) {
    return `the log ends in term ${lastTerm}, but the store holds entries of term ${appliedTerm}: entries are missing from the log`;
  }
  return undefined;
}
