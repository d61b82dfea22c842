/** Compares an entire store with the naive model. */
import assert from "node:assert/strict";
import type { LeaseId, Revision } from "../../../lib/ids.ts";
import type { Backend, BinaryKey, Version } from "../backend.ts";
import { unlessCorrupt } from "../errors.ts";
import { countAll, everything, rev } from "./contract-subject.ts";
import type { NaiveModel } from "./naive-model.ts";

const leases = [1n, 2n, 3n] as LeaseId[];
const rowsMax = 1e6;
const bytesMax = Number.POSITIVE_INFINITY;

/** The expected query results. Computed once, because the model is slow and is compared with many stores. */
export interface Expected {
  readonly revision: Revision;
  readonly compactRevision: Revision;
  readonly keys: readonly BinaryKey[];
  /** The rows at some revisions from the compact revision on. */
  readonly rows: readonly { readonly at: Revision; readonly lines: readonly string[]; readonly live: Live }[];
  readonly metadata: readonly { readonly key: BinaryKey; readonly modRevision: Revision }[];
  /** The first change of each key after the compact revision. */
  readonly changes: readonly { readonly key: BinaryKey; readonly revision: number | undefined }[];
  readonly history: readonly string[];
  readonly leased: readonly (readonly BinaryKey[])[];
  readonly meta: readonly string[];
}

type Live = ReadonlyMap<BinaryKey, string>;

/** Formats a row for fast comparison and readable failures. */
function line(row: Version): string {
  const { key, modRevision, sub, createRevision, version, lease, value } = row;
  const text = Buffer.from(value).toString("latin1");
  return `${key} ${modRevision}.${sub} ${createRevision} ${version} ${lease} ${text}`;
}

export function expectedOf(model: NaiveModel): Expected {
  const revision = rev(model.revision);
  const compactRevision = rev(model.compactRevision);
  const middle = rev(Math.floor((revision + compactRevision) / 2));
  const latest = model.scan(everything, revision);
  const keys = [...new Set(model.versions.map((version) => version.key))];
  return {
    revision,
    compactRevision,
    keys,
    changes: keys.map((key) => ({ key, revision: model.nextChange(key, compactRevision) })),
    rows: [revision, middle, compactRevision].map((at) => {
      const rows = model.scan(everything, at);
      return { at, lines: rows.map(line), live: new Map(rows.map((row) => [row.key, line(row)])) };
    }),
    metadata: latest.map(({ key, modRevision }) => ({ key, modRevision })),
    history: model.history(afterCompacted(compactRevision)).map(line),
    leased: leases.map((lease) => model.keysOfLease(lease)),
    meta: model.metaRows("lease").map(metaLine),
  };
}

const afterCompacted = (revision: Revision) => ({ revision, sub: Number.MAX_SAFE_INTEGER });
const metaLine = (row: { key: string; value: Uint8Array }) =>
  `${row.key} ${Buffer.from(row.value).toString("latin1")}`;

function same(actual: readonly string[], expected: readonly string[], what: string): void {
  const at = expected.findIndex((text, i) => text !== actual[i]);
  if (at < 0 && actual.length === expected.length) return;
  const i = at < 0 ? expected.length : at;
  const short = (text: string | undefined) => text?.slice(0, 80);
  assert.fail(`${what}: row ${i} is ${short(actual[i])} instead of ${short(expected[i])}`);
}

/**
 * Checks every read whose result the contract guarantees, that is, at or above the compact revision.
 * Corruption errors propagate.
 */
export function compareWith(backend: Backend, expected: Expected): void {
  for (const compare of comparisons(backend, expected)) compare();
}

/** Like `compareWith`, but skips each read that reports corruption. */
export function compareUnlessCorrupt(backend: Backend, expected: Expected): void {
  for (const compare of comparisons(backend, expected)) unlessCorrupt(compare);
}

/** Yields a function for each read, which makes that read and checks its result. */
function* comparisons(backend: Backend, expected: Expected): Generator<() => void> {
  for (const rows of expected.rows) yield* comparisonsAtRevision(backend, rows, expected.keys);

  for (const { key, modRevision } of expected.metadata) {
    yield () => {
      const actual = backend.latestMetadata(key)?.modRevision;
      if (actual !== modRevision) assert.fail(`metadata of ${key}: ${actual} instead of ${modRevision}`);
    };
  }
  for (const { key, revision } of expected.changes) {
    yield () => {
      const actual = backend.nextChange(key, expected.compactRevision);
      if (actual !== revision) assert.fail(`next change of ${key}: ${actual} instead of ${revision}`);
    };
  }
  const after = afterCompacted(expected.compactRevision);
  yield () => same(backend.history(after, rowsMax, bytesMax).map(line), expected.history, "history");
  for (const [i, lease] of leases.entries()) {
    yield () =>
      same(backend.keysOfLease(lease, undefined, rowsMax), expected.leased[i]!, `keys of lease ${lease}`);
  }
  yield () => same(backend.meta("lease", undefined, rowsMax).map(metaLine), expected.meta, "meta");
}

/** Checks counts. Only for intact stores, because counts do not verify rows. */
export function compareCounts(backend: Backend, expected: Expected): void {
  for (const { at, lines } of expected.rows) {
    assert.equal(countAll(backend, everything, at, 1000), lines.length, `count at ${at}`);
  }
}

export function compareKey(
  backend: Backend,
  { at, live }: { at: Revision; live: Live },
  key: BinaryKey,
): void {
  const version = backend.versionAt(key, at);
  const actual = version && version.version > 0 ? line(version) : undefined;
  if (actual !== live.get(key)) assert.fail(`${key} at ${at}: ${actual} instead of ${live.get(key)}`);
}

function* comparisonsAtRevision(
  backend: Backend,
  { at, lines, live }: Expected["rows"][number],
  allKeys: readonly BinaryKey[],
): Generator<() => void> {
  yield () =>
    same(backend.scan(everything, { atRevision: at, limit: rowsMax }).map(line), lines, `scan at ${at}`);

  yield () => {
    const options = { atRevision: at, limit: rowsMax, keysOnly: true, descending: true };
    const keys = backend.scan(everything, options).map(({ key }) => key);
    same(keys.reverse(), [...live.keys()], `keys at ${at}`);
  };

  for (const key of allKeys) {
    yield () => compareKey(backend, { at, live }, key);

    yield () => {
      const none = backend.versionAt(`${key} not there`, at);
      if (none && none.version > 0) assert.fail(`found a key that was never written: ${none.key}`);
    };
  }
}
