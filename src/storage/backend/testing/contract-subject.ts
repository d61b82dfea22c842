/** Helpers shared by the contract suites. */
import assert from "node:assert/strict";
import { hasWireForm } from "../../../codec/key-value.ts";
import type { Revision } from "../../../lib/ids.ts";
import type { Backend, BinaryKey, KeySpan, Version } from "../backend.ts";
import { HistoryBuilder } from "./history-builder.ts";
import { NaiveModel } from "./naive-model.ts";

export interface ContractSubject {
  readonly name: string;
  /** Opens a new, empty store. */
  open(): Promise<Backend>;
  /** Closes a store and opens the same data again; undefined if nothing survives a close. */
  readonly reopen?: (backend: Backend) => Promise<Backend>;
  /** Checks a closed store and throws if it is inconsistent. */
  readonly inspect?: (closed: Backend) => Promise<void>;
}

export const everything: KeySpan = { from: "", to: undefined };
export const rev = (revision: number) => revision as Revision;
export const allBytes = Number.POSITIVE_INFINITY;

/** Converts the value to a plain Uint8Array, so that a Buffer compares equal. */
export function plain<T extends { readonly value: Uint8Array }>(row: T | undefined): T | undefined {
  if (row === undefined) return undefined;

  const stored = row as T & Version;
  if (hasWireForm(stored)) {
    const { key, modRevision, sub, createRevision, version, lease, value } = stored;
    return { key, modRevision, sub, createRevision, version, lease, value } as unknown as T;
  }

  const { link: _, ...fields } = row as T & Pick<Version, "link">;
  return { ...fields, value: new Uint8Array(row.value) } as unknown as T;
}

export function sameRows(actual: readonly Version[], expected: readonly Version[]): void {
  assert.deepEqual(actual.map(plain), expected);
}

/** Writes the builder's pending changes to the backend and the model. */
export async function write(backend: Backend, builder: HistoryBuilder, model?: NaiveModel): Promise<void> {
  const memtable = builder.memtable();
  model?.write(memtable);
  await backend.write(memtable);
}

/** Runs one test against a new store, then closes and inspects the store. */
export async function withStore(
  subject: ContractSubject,
  test: (backend: Backend) => Promise<void>,
): Promise<void> {
  const backend = await subject.open();
  try {
    await test(backend);
  } finally {
    await backend.close();
  }
  await subject.inspect?.(backend);
}

/** Counts an entire span by summing partial counts. */
export function countAll(backend: Backend, span: KeySpan, at: number, limit: number): number {
  let total = 0;
  let calls = 0;
  for (let from: BinaryKey | undefined = span.from; from !== undefined;) {
    const part = backend.count({ from, to: span.to }, rev(at), limit);
    assert.ok(part.count <= limit);
    total += part.count;
    from = part.next;
    assert.ok(++calls < 10_000, "the count does not terminate");
  }
  return total;
}

/** Writes 300 keys over about 1,000 revisions, with overwrites, deletes and re-creations. */
export async function fill(backend: Backend): Promise<{ maker: HistoryBuilder; model: NaiveModel }> {
  const builder = new HistoryBuilder();
  const model = new NaiveModel();
  const key = (i: number) => `key ${String(i % 300).padStart(3, "0")}`;
  for (let i = 0; i < 900; i++) {
    const n = (i * 7919) % 1000;
    if (n % 4 === 3) builder.delete(key(n));
    else
      builder.transaction(
        { put: key(n), value: `v${i}` },
        { put: key(n + 150), value: `w${i}`, lease: BigInt(n % 3) },
      );
    if (i % 200 === 199) await write(backend, builder, model);
  }
  await write(backend, builder, model);
  return { maker: builder, model };
}

export const spans: readonly KeySpan[] = [
  everything,
  { from: "key 100", to: undefined },
  { from: "key 050", to: "key 200" },
  { from: "key 2", to: "key 2\xff" },
  { from: "key 123", to: "key 123\0" },
  { from: "l", to: "z" },
  { from: "key 200", to: "key 100" },
];
