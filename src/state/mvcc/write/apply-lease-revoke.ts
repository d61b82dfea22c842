/** Deletes the keys of a lease within the transaction in progress. */

import type { LeaseId } from "../../../lib/ids.ts";
import type { Steps } from "../../../lib/steps.ts";
import type { BinaryKey, KeySpan, Version } from "../../../storage/backend/backend.ts";
import { unlessCorrupt } from "../../../storage/backend/errors.ts";
import type { Layers } from "../overlay/layers.ts";
import { leaseKeys } from "../read/lease-keys.ts";
import { ReadView } from "../read/read-view.ts";
import { type RevokedKeys, revokedKeysListedMax } from "../types.ts";
import { KeyRemover } from "./key-remover.ts";

/** A scan is tried for this many keys or more. It reads a row several times as fast as a lookup. */
const scannedKeysMin = 64;
const scanBytesMax = 512 * 1024;

export function* writeLeaseRevoke(layers: Layers, lease: LeaseId): Steps<RevokedKeys> {
  const remover = new KeyRemover(layers, lease);
  const firstKeys: BinaryKey[] = [];
  let from: BinaryKey | undefined;

  for (const keys of leaseKeys(new ReadView(layers, layers.revision), lease)) {
    if (keys === undefined) {
      yield;
      continue;
    }

    const span = { from: from ?? keys[0]!, to: `${keys.at(-1)}\0` };
    // The rows describe the backend below the current overlay, which may be flushed during a pause.
    const { hidden } = layers;
    const rows = scanRows(layers, span, keys.length);
    const verifiedUpTo = lastKeyOf(rows);
    from = span.to;

    for (const key of keys) {
      const { slowReads } = layers;
      // Verify the key's row now, so that corruption fails this entry instead of the write of the entire
      // memtable.
      if (key > verifiedUpTo) layers.metadataWritten(key);
      remover.remove(key);
      if (layers.slowReads !== slowReads) yield;
    }

    // Only now, because a count reads the uncommitted state during a pause.
    const areAllDeleted = rows.length > 0 && rows.every((row) => row.lease === lease);
    if (areAllDeleted) hidden.add({ from: span.from, to: `${verifiedUpTo}\0` }, layers.writeRevision);

    firstKeys.push(...keys.slice(0, revokedKeysListedMax - firstKeys.length));
  }

  remover.end();
  return { count: remover.count, firstKeys };
}

const lastKeyOf = (rows: readonly Version[]): BinaryKey => rows.at(-1)?.key ?? "";

/** Reads and thereby verifies up to `limit` backend rows of a span. Reads none if lookups would be faster. */
function scanRows(layers: Layers, span: KeySpan, limit: number): Version[] {
  if (limit < scannedKeysMin) return [];

  const options = { atRevision: layers.baseRevision, limit, bytes: scanBytesMax, keysOnly: true };
  // A corrupt row of another key must not fail the entry.
  return unlessCorrupt(() => layers.backend.scanPart(span, options).rows) ?? [];
}
