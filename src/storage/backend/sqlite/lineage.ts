/**
 * The column `older`, which locates the earlier versions of a key without reading them. It holds one varint per version,
 * latest first, back to the previous milestone or the key's first version: the distance from the seq of its successor.
 */
import { Reader } from "../../../codec/protowire-read.ts";
import { varintSize, writeVarint } from "../../../codec/protowire-write.ts";
import { isMilestone, type Lineage } from "./schema.ts";

/** Returns the lineage of the version at `seq`, which follows `previous` or is its key's first. */
export function lineageAfter(previous: Lineage | undefined, seq: number): Lineage {
  if (previous === undefined) return { seq, chain: 0, older: null };

  const inherited = isMilestone(previous.chain) ? null : previous.older;
  const distance = seq - previous.seq;
  const older = new Uint8Array(varintSize(distance) + (inherited?.length ?? 0));
  const at = writeVarint(older, 0, distance);
  if (inherited !== null) older.set(inherited, at);
  return { seq, chain: previous.chain + 1, older };
}

/** Returns the seqs of a verified version and of the versions in its `older`, latest first. */
export function seqsOf({ seq, older }: Lineage): number[] {
  const seqs = [seq];
  if (older === null) return seqs;

  const reader = new Reader(older);
  while (reader.more()) {
    seq -= reader.int();
    seqs.push(seq);
  }
  return seqs;
}
