import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, it } from "node:test";
import type { Revision } from "../../../../lib/ids.ts";
import { Prng } from "../../../../lib/testing/prng.ts";
import { randomSeed } from "../../../../lib/testing/random-seed.ts";
import { HistoryBuilder } from "../../testing/history-builder.ts";
import { openSqliteBackend } from "../sqlite-backend.ts";
import { KnownKeys } from "./known-keys.ts";

const tempDir = mkdtempSync(join(tmpdir(), "etclite-keys-"));
after(() => rmSync(tempDir, { recursive: true, force: true }));

it("the key filter has no false negatives", {
  timeout: 60_000,
}, async () => {
  const seed = randomSeed();
  const random = new Prng(seed);
  const store = await openSqliteBackend({ dir: tempDir, sync: false });
  const builder = new HistoryBuilder();
  const keys: string[] = [];
  const write = async (count: number) => {
    for (let i = 0; i < count; i++) {
      const key = `key ${random.below(1e9)}`.padEnd(i % 10 === 0 ? 300 : 0);
      keys.push(key);
      builder.put(key, key);
      // Delete some keys as well.
      if (i % 7 === 0) builder.delete(keys[random.below(keys.length)]!);
    }
    await store.write(builder.memtable());
  };
  const check = () => {
    const { revision } = store.position;
    for (const key of keys) {
      const isLive = (store.latestMetadata(key)?.version ?? 0) > 0;
      assert.equal(isLive, builder.isLive(key), `${key} (seed ${seed})`);
      assert.equal(store.versionAt(key, revision)?.value.length ?? 0, isLive ? key.length : 0);
    }
  };
  await write(1_000);
  for (let i = 0; i < 5_000; i++) assert.equal(store.latestMetadata(`other ${i}`), undefined);
  // Keep writing while the filter is being built.
  for (let i = 0; i < 10; i++) {
    await write(100);
    if (i % 5 === 0) check();
  }
  await store.compact(builder.revision as Revision);
  await write(10);
  check();
  await store.close();
});

it("no key is missed while the filter is rebuilt for a growing file", { timeout: 60_000 }, async () => {
  const seed = randomSeed();
  const random = new Prng(seed);
  const dir = join(tempDir, "growing");
  const store = await openSqliteBackend({ dir, sync: false, missesBeforeFilter: 0 });
  const builder = new HistoryBuilder();
  const background: Promise<unknown>[] = [];
  let created = 0;
  for (let round = 0; round < 120; round++) {
    // Other background work delays the filter builds, so several may be due at once.
    if (random.below(4) === 0) background.push(store.compact(builder.revision as Revision));
    const first = created;
    created += 10 + random.below(10 + 4 * round);
    for (let i = first; i < created; i++) builder.put(`key ${i}`, "value");
    await store.write(builder.memtable());
    for (let i = first; i < created; i++) {
      assert.equal(store.latestMetadata(`key ${i}`)?.version, 1, `key ${i} (seed ${seed})`);
    }
  }
  for (let i = 0; i < created; i++)
    assert.equal(store.latestMetadata(`key ${i}`)?.version, 1, `key ${i} (seed ${seed})`);
  await Promise.all(background);
  await store.close();
});

it("the filter is built after many misses, and rebuilt when the file has doubled", () => {
  const known = new KnownKeys();
  const search = (times: number) => {
    for (let i = 0; i < times; i++) known.recordMiss();
  };
  search(4_999);
  assert.equal(known.isDue(1_000_000), false);
  search(1);
  assert.equal(known.isDue(1_000_000), true);
  const memory = known.begin(1_000_000);
  assert.equal(known.isDue(1_000_000), false, "a build is in progress");
  assert.equal(known.isMissing(new Uint8Array(3)), false, "an incomplete filter is not used");
  known.complete(memory);
  assert.equal(known.isMissing(new Uint8Array(3)), true);
  search(5_000);
  assert.equal(known.isDue(1_900_000), false);
  assert.equal(known.isDue(2_000_000), true);
  assert.equal(known.begin(1e12).byteLength, 4 * 1024 * 1024);
  assert.equal(known.isMissing(new Uint8Array(3)), false, "the old filter lacks recent writes");
  assert.equal(known.isDue(1e13), false, "only one build runs at a time");
});
