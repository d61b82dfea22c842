/**
 * Removes credentials from log entries before they are backed up. Read access to a backup must not grant
 * access to the running cluster, and a restore needs neither auth tokens nor plaintext passwords.
 */

import { type EntryRun, encodeEntryRecord, scanEntries } from "../codec/entry-record.ts";
import { DecodeError } from "../codec/protowire-read.ts";
import { decodeRaftRequest, encodeRaftRequest } from "../codec/raft-internal.ts";
import { EntryType } from "../codec/raftpb/entry.ts";
import type { RaftIndex } from "../lib/ids.ts";
import { kindOf } from "../state/requests/all-kinds.ts";

export type IsRejected = (index: RaftIndex) => boolean;

/**
 * Returns `run` with the `secretFields` of every request cleared; indexes and terms are unchanged. An entry
 * that had no effect on this member because of local corruption becomes empty: a restore would otherwise
 * apply a write that the member has rejected. The input is never modified, and is returned itself if no entry
 * changes.
 */
export function redactEntries(run: EntryRun, isRejected?: IsRejected): EntryRun {
  const chunks: Uint8Array[] = [];
  let copiedTo = 0;
  scanEntries(run.records, {
    entry(type, term, index, records, from, to, start) {
      // The entry's record begins at `start`, and ends with its data, [from, to).
      const isRequest = type === EntryType.normal && from !== to;
      if (!isRequest) return;

      const isEmptied = isRejected?.(index) === true;
      if (!isEmptied && isDataRequest(records[from]!)) return;

      const data = isEmptied ? new Uint8Array(0) : redactRequest(records.subarray(from, to));
      if (data === undefined) return;

      chunks.push(records.subarray(copiedTo, start), encodeEntryRecord({ type, term, index, data }));
      copiedTo = to;
    },
  });
  if (chunks.length === 0) return run;
  return { ...run, records: Buffer.concat([...chunks, run.records.subarray(copiedTo)]) };
}

/**
 * Recognizes a KV or lease request by the protobuf tag that it starts with. These have no credentials, so
 * most entries need no decoding.
 */
function isDataRequest(firstByte: number): boolean {
  const isCompleteTag = firstByte < 0x80;
  const isLengthDelimited = (firstByte & 7) === 2;
  const field = firstByte >>> 3;
  return isCompleteTag && isLengthDelimited && kindOf(field).touchesData;
}

function redactRequest(data: Uint8Array): Uint8Array | undefined {
  try {
    const { header, body } = decodeRaftRequest(data);
    if (body.kind !== "request") return undefined;
    const redacted = kindOf(body.field).redact?.(body.bytes);
    return redacted && encodeRaftRequest(header, body.field, redacted);
  } catch (error) {
    // An entry that is not a request has no fields to clear, and must not stop the backup.
    if (error instanceof DecodeError) return undefined;
    throw error;
  }
}
