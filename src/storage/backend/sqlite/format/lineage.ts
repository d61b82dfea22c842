/** Locates the earlier versions of a key without reading them. */
import { isMilestone } from "./schema.ts";

/** Where a version and its nearest predecessors are in `log`. */
export interface Lineage {
  readonly seq: number;
  /** The number of the key's versions before this one, since the key was first stored. */
  readonly chain: number;
  /**
   * The seqs of the predecessors, latest first, back to the previous milestone or the key's first version. A
   * row of `log` has only the first of them.
   */
  readonly older: readonly number[];
}

const none: readonly number[] = [];

/** Returns the lineage of the version at `seq`, which follows `previous` or is its key's first. */
export function lineageAfter(previous: Lineage | undefined, seq: number): Lineage {
  if (previous === undefined) return { seq, chain: 0, older: none };

  const older = isMilestone(previous.chain) ? [previous.seq] : [previous.seq, ...previous.older];
  return { seq, chain: previous.chain + 1, older };
}

/** Returns the lineage for a row of `log`. `prev` is 0 for a key's first version. */
export function linkTo(prev: number, seq: number, chain: number): Lineage {
  return { seq, chain, older: prev === 0 ? none : [prev] };
}
