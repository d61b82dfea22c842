/**
 * Decides whether a WAL and the log of a base belong to one history. An index and a term do not show that: a
 * member that was rolled back can repeat both. But every request has a random ID, so two logs that hold the
 * same request at the same index are equal up to it.
 */

import { decodeRaftRequest } from "../../../codec/raft-internal.ts";
import { type Entry, EntryType } from "../../../codec/raftpb/entry.ts";
import { crc32c } from "../../../lib/crc32c.ts";
import type { RaftIndex, Term } from "../../../lib/ids.ts";
import { kindOf } from "../../../state/requests/all-kinds.ts";
import { ignoringSink, type SalvageSink, scanWal, type WalFiles } from "../../../storage/wal/salvage.ts";

export interface EntryDigest {
  readonly index: RaftIndex;
  readonly term: Term;
  /**
   * Of a request. Undefined for any other entry, and for a request whose credentials a backup removes. The
   * copy of a rejected request is empty, so it has none either.
   */
  readonly checksum: number | undefined;
}

export function digestOf({ type, term, index, data }: Entry): EntryDigest {
  const isComparable = type === EntryType.normal && data.length > 0 && !isRedacted(data);
  return { index, term, checksum: isComparable ? crc32c(data) >>> 0 : undefined };
}

function isRedacted(data: Uint8Array): boolean {
  const { body } = decodeRaftRequest(data);
  return body.kind !== "request" || kindOf(body.field).redact !== undefined;
}

/** Reads the digests of the readable entries from `first` to `last`, by index. */
export async function readDigests(
  files: WalFiles,
  first: number,
  last: number,
): Promise<ReadonlyMap<number, EntryDigest>> {
  const { sink } = await scanWal(files, () => digestSink(first, last));
  return sink.digests;
}

function digestSink(first: number, last: number): SalvageSink & { digests: Map<number, EntryDigest> } {
  const digests = new Map<number, EntryDigest>();
  let endIndex = 0;

  return {
    ...ignoringSink,
    digests,
    entry(type, term, index, payload, from, to) {
      const overwritten = { from: Math.max(index, first), to: Math.min(endIndex, last) };
      for (let at = overwritten.from; at <= overwritten.to; at++) digests.delete(at);
      endIndex = index;

      if (index < first || index > last) return;
      digests.set(index, digestOf({ type, term, index, data: payload.subarray(from, to) }));
    },
  };
}

/** "same" proves that the logs are equal up to this entry. "unknown" proves nothing. */
export function compareEntries(
  own: EntryDigest | undefined,
  other: EntryDigest,
): "same" | "other term" | "other request" | "unknown" {
  if (own === undefined) return "unknown";
  if (own.term !== other.term) return "other term";
  if (own.checksum === undefined || other.checksum === undefined) return "unknown";
  return own.checksum === other.checksum ? "same" : "other request";
}

/** Between peers, a digest is an entry whose data is the checksum, or empty. */
export function encodeDigest({ index, term, checksum }: EntryDigest): Entry {
  const data = Buffer.alloc(checksum === undefined ? 0 : 4);
  if (checksum !== undefined) data.writeUInt32BE(checksum);
  return { type: EntryType.normal, index, term, data };
}

export function decodeDigest({ index, term, data }: Entry): EntryDigest {
  return { index, term, checksum: data.length === 4 ? Buffer.from(data).readUInt32BE() : undefined };
}
