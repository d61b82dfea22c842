/** Deletes the keys of a lease within the transaction in progress. */

import type { LeaseId } from "../../../lib/ids.ts";
import type { Steps } from "../../../lib/steps.ts";
import type { BinaryKey } from "../../../storage/backend/backend.ts";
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
  for (const keys of leaseKeys(new ReadView(layers, layers.revision), lease)) {
    if (keys === undefined) {
      yield;
      continue;
    }
    verifyRows(layers, keys);
    for (const key of keys) {
      remover.remove(key);
      if (firstKeys.length < revokedKeysListedMax) firstKeys.push(key);
    }
  }
  remover.end();
  return { count: remover.count, firstKeys };
}

/** Reads the rows of sorted keys, so that corruption fails this entry instead of the write of the entire memtable. */
function verifyRows(layers: Layers, keys: readonly BinaryKey[]): void {
  let scannedUpTo = "";
  if (keys.length >= scannedKeysMin) {
    const span = { from: keys[0]!, to: `${keys.at(-1)}\0` };
    const options = {
      atRevision: layers.baseRevision,
      limit: keys.length,
      bytes: scanBytesMax,
      keysOnly: true,
    };
    // A corrupt row of another key must not fail the entry.
    scannedUpTo = unlessCorrupt(() => layers.backend.scanPart(span, options))?.rows.at(-1)?.key ?? "";
  }
  for (const key of keys) {
    if (key > scannedUpTo) layers.metadataWritten(key);
  }
}
