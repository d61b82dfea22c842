/** Deletes the keys of a lease within the transaction in progress. */

import type { LeaseId, Revision } from "../../../lib/ids.ts";
import type { Steps } from "../../../lib/steps.ts";
import type { BinaryKey, KeySpan } from "../../../storage/backend/backend.ts";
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
    const verifiedUpTo = keys.length < scannedKeysMin ? "" : scanAdjacent(layers, lease, span, keys.length);
    from = span.to;

    for (const key of keys) {
      const { slowReads } = layers;
      // Verify the key's row now, so that corruption fails this entry instead of the write of the entire memtable.
      if (key > verifiedUpTo) layers.metadataWritten(key);
      remover.remove(key);
      if (firstKeys.length < revokedKeysListedMax) firstKeys.push(key);
      if (layers.slowReads !== slowReads) yield;
    }
  }
  remover.end();
  return { count: remover.count, firstKeys };
}

/**
 * Verifies up to `limit` backend rows of a span whose keys of `lease` are deleted in this step, and returns the last one's
 * key, or "". If they all belong to the lease, later scans seek past them.
 */
function scanAdjacent(layers: Layers, lease: LeaseId, span: KeySpan, limit: number): BinaryKey {
  const options = { atRevision: layers.baseRevision, limit, bytes: scanBytesMax, keysOnly: true };
  // A corrupt row of another key must not fail the entry.
  const rows = unlessCorrupt(() => layers.backend.scanPart(span, options).rows) ?? [];
  const lastKey = rows.at(-1)?.key;
  if (lastKey === undefined) return "";

  const areAllDeleted = rows.every((row) => row.lease === lease);
  if (areAllDeleted)
    layers.hidden.add({ from: span.from, to: `${lastKey}\0` }, (layers.revision + 1) as Revision);
  return lastKey;
}
