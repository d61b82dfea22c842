/** Reads the metadata buckets that other modules persist. Overlay rows override backend rows. */

import { sortInSteps } from "../../../lib/sort-in-steps.ts";
import type { Steps } from "../../../lib/steps.ts";
import type { BinaryKey, MetaChange } from "../../../storage/backend/backend.ts";
import type { Layers } from "../overlay/layers.ts";
import type { Memtable } from "../overlay/memtable.ts";

const rowsPerStep = 512;
const changesPerStep = 256;

interface MetaRow {
  key: BinaryKey;
  value: Uint8Array;
}

/** The rows of one bucket in a memtable. An undefined value deletes the row. */
type BucketChanges = ReadonlyMap<BinaryKey, MetaChange>;

/**
 * Returns all rows of a bucket. Changes applied between steps may or may not be included; modules read their
 * buckets at startup, before any entry is applied.
 */
export function* readMeta(layers: Layers, bucket: string): Steps<Map<BinaryKey, Uint8Array>> {
  const rows = new Map<BinaryKey, Uint8Array>();
  const { sealed, active } = layers;
  for (const page of storedPages(layers, bucket)) {
    for (const { key, value } of page) rows.set(key, value);
    if (page.length === rowsPerStep) yield;
  }

  if (sealed !== undefined) overlay(rows, sealed, bucket);
  overlay(rows, active, bucket);
  if (layers.active !== active) overlay(rows, layers.active, bucket);
  return rows;
}

/**
 * Passes the rows of a bucket to `visit` in key order, without holding all of them. Changes applied between
 * steps may or may not be included.
 */
export function* visitMeta(layers: Layers, bucket: string, visit: (row: MetaRow) => void): Steps<void> {
  const changes = new Map(
    [layers.sealed, layers.active].flatMap((each) => [...(each?.meta.get(bucket) ?? [])]),
  );
  const changedKeys = yield* sortInSteps([...changes.keys()]);
  let visited = 0;

  function* visitChangesBefore(end: BinaryKey | undefined): Steps<void> {
    while (visited < changedKeys.length && (end === undefined || changedKeys[visited]! < end)) {
      const { key, value } = changes.get(changedKeys[visited]!)!;
      if (value !== undefined) visit({ key, value });
      visited++;
      if (visited % changesPerStep === 0) yield;
    }
  }

  for (const page of storedPages(layers, bucket)) {
    for (const row of page) {
      yield* visitChangesBefore(row.key);
      if (!changes.has(row.key)) visit(row);
    }
    yield;
  }
  yield* visitChangesBefore(undefined);
}

function* storedPages(layers: Layers, bucket: string): Generator<readonly MetaRow[], void, undefined> {
  let after: BinaryKey | undefined;
  for (;;) {
    const page = layers.backend.meta(bucket, after, rowsPerStep);
    yield page;
    if (page.length < rowsPerStep) return;
    after = page[page.length - 1]!.key;
  }
}

function overlay(rows: Map<BinaryKey, Uint8Array>, memtable: Memtable, bucket: string): void {
  for (const { key, value } of memtable.meta.get(bucket)?.values() ?? []) {
    if (value === undefined) rows.delete(key);
    else rows.set(key, value);
  }
}

/**
 * Returns the first row of a bucket after a key. Use it to iterate over a bucket that changes while it is
 * read.
 */
export function metaRowAfter(layers: Layers, bucket: string, after: BinaryKey): MetaRow | undefined {
  const overlays = [layers.active, layers.sealed].map((memtable) => memtable?.meta.get(bucket));
  let from = after;
  for (;;) {
    const [stored] = layers.backend.meta(bucket, from, 1);
    const key = firstKeyAfter(from, stored?.key, overlays);
    if (key === undefined) return undefined;

    const topmost = overlays.find((rows) => rows?.has(key));
    if (topmost === undefined) return stored;

    const value = topmost.get(key)!.value;
    if (value !== undefined) return { key, value };

    // The overlay has deleted the row.
    from = key;
  }
}

/** Returns the first key after `after` that has a value in any layer. `storedKey` is the backend's. */
function firstKeyAfter(
  after: BinaryKey,
  storedKey: BinaryKey | undefined,
  overlays: readonly (BucketChanges | undefined)[],
): BinaryKey | undefined {
  let first = storedKey;
  for (const rows of overlays) {
    for (const { key, value } of rows?.values() ?? []) {
      if (key <= after || value === undefined) continue;
      if (first === undefined || key < first) first = key;
    }
  }
  return first;
}
