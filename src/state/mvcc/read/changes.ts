/**
 * Reads the history in order across the backend, the sealed memtable and the active memtable. A revision
 * is never split, because watchers receive complete revisions.
 */

import type { Revision } from "../../../lib/ids.ts";
import type { Steps } from "../../../lib/steps.ts";
import type { Version } from "../../../storage/backend/backend.ts";
import { BackendCorruptError } from "../../../storage/backend/errors.ts";
import type { Layers } from "../overlay/layers.ts";
import type { Memtable } from "../overlay/memtable.ts";
import type { ChangeSlice } from "../types.ts";

export interface ChangeLimits {
  readonly rows: number;
  readonly bytes: number;
}

/** Sorts after every change of a revision. */
const lastSub = Number.MAX_SAFE_INTEGER;

/**
 * Returns the changes after revision `after`: at least one complete revision, if there is one. A slice never
 * spans two layers, so a short slice does not mean that the end was reached; check `upTo`.
 */
export function* changesAfter(layers: Layers, after: Revision, limits: ChangeLimits): Steps<ChangeSlice> {
  if (after < layers.baseRevision) {
    const slice = yield* fromBackend(layers, after, limits);
    if (slice.versions.length > 0 || slice.corruption) return slice;
    after = slice.upTo;
  }
  const { sealed, active, revision } = layers;
  if (sealed !== undefined && after < active.baseRevision) {
    const slice = fromMemtable(sealed, after, active.baseRevision, limits);
    if (slice.versions.length > 0) return slice;
    after = slice.upTo;
  }
  return fromMemtable(active, after, revision, limits);
}

function fromMemtable(
  memtable: Memtable,
  after: Revision,
  last: Revision,
  limits: ChangeLimits,
): ChangeSlice {
  const { versions } = memtable;
  const start = memtable.firstAfter(after);
  let end = start;
  let bytes = 0;
  let revision = after;
  // Versions after `last` belong to an uncommitted transaction.
  while (end < versions.length && versions[end]!.modRevision <= last) {
    const version = versions[end]!;
    const full = end - start >= limits.rows || bytes >= limits.bytes;
    if (full && version.modRevision !== revision) {
      return { versions: versions.slice(start, end), upTo: (version.modRevision - 1) as Revision };
    }
    revision = version.modRevision;
    bytes += version.value.length;
    end++;
  }
  return { versions: versions.slice(start, end), upTo: last };
}

function* fromBackend(layers: Layers, after: Revision, limits: ChangeLimits): Steps<ChangeSlice> {
  const versions: Version[] = [];
  try {
    return yield* readBackend(layers, after, limits, versions);
  } catch (error) {
    if (!(error instanceof BackendCorruptError)) throw error;
    // The corrupt row may belong to the last revision that was read.
    const last = versions.at(-1)?.modRevision;
    const complete = versions.filter(({ modRevision }) => modRevision !== last);
    if (complete.length > 0) return { versions: complete, upTo: (last! - 1) as Revision };
    return { versions: [], upTo: (after + 1) as Revision, corruption: error };
  }
}

function* readBackend(
  layers: Layers,
  after: Revision,
  limits: ChangeLimits,
  versions: Version[],
): Steps<ChangeSlice> {
  const { backend, baseRevision } = layers;
  // The sealed memtable may already be visible in the backend. Its versions are read from the overlay instead.
  let upTo = baseRevision;
  let position = { revision: after, sub: lastSub };
  for (let pages = 1; ; pages++) {
    const page = backend.history(position, limits.rows, limits.bytes, true, upTo);
    if (page.length === 0) return { versions, upTo };
    for (const version of page) versions.push(version);
    // Further pages only complete the last revision.
    const { modRevision, sub } = page[page.length - 1]!;
    position = { revision: modRevision, sub };
    upTo = modRevision;
    if (pages > 1) yield;
  }
}
