import assert from "node:assert/strict";
import { it } from "node:test";
import type { EntrySize, ListSizesResponse } from "../codec/gen/plain.ts";
import { fromBinaryKey, toBinaryKey } from "../lib/binary-key.ts";
import { Prng } from "../lib/testing/prng.ts";
import { randomSeed } from "../lib/testing/random-seed.ts";
import { measureSizes } from "./level-sizes.ts";

const entryOf = (key: string, bytes: number): EntrySize => ({
  key: fromBinaryKey(key),
  is_branch: true,
  keys: 1n,
  bytes: 1n,
  versions: 1n,
  history_bytes: BigInt(bytes),
});

it("keeps the 100 largest entries and the total, even if a branch is large only as the sum of its pages", async () => {
  const seed = randomSeed();
  const random = new Prng(seed);
  const sizes = new Map<string, number>();
  const parts: EntrySize[] = [];
  for (let n = 1_000; n < 2_000; n++) {
    const partSizes = n === 1_900 ? Array<number>(400).fill(3) : [1 + random.below(1_000)];
    for (const bytes of partSizes) {
      parts.push(entryOf(`${n}/`, bytes));
      sizes.set(`${n}/`, (sizes.get(`${n}/`) ?? 0) + bytes);
    }
  }

  const query = { prefix: "", separator: "/", ranges: [{ key: "1", rangeEnd: "\0" }] };
  const table = await measureSizes(query, async ({ key, resume_revision }) => {
    const at = Number(toBinaryKey(key!));
    assert.equal(resume_revision, BigInt(at - 1));
    const next = fromBinaryKey(at < parts.length ? String(at + 1) : "");
    return {
      entries: [parts[at - 1]!],
      others: entryOf("", 1),
      next,
      resume_revision: BigInt(at),
    } as ListSizesResponse;
  });

  const largest = [...sizes].sort((a, b) => b[1] - a[1]).slice(0, 100);
  assert.deepEqual(
    table.entries.map(({ key, size }) => [key, size.historyBytes]),
    largest,
    `seed ${seed}`,
  );
  assert.equal(table.entries[0]!.key, "1900/");
  assert.equal(table.total.versions, 2 * parts.length);
  assert.equal(table.others!.versions, 2 * parts.length - 499);
});
