import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, it } from "node:test";
import { setImmediate as nextIteration } from "node:timers/promises";
import { toBinaryKey } from "../../../../lib/binary-key.ts";
import { sqliteDriver } from "../../../../runtime/sqlite/sqlite-driver.ts";
import type { SealedMemtable } from "../../backend.ts";
import { MemoryBackend } from "../../memory/memory-backend.ts";
import { HistoryBuilder } from "../../testing/history-builder.ts";
import { openLocally } from "../../testing/local-client.ts";
import { fileName } from "../format/schema.ts";
import { Salvage } from "./salvage.ts";

const dir = mkdtempSync(join(tmpdir(), "etclite-salvage-"));
after(() => rmSync(dir, { recursive: true, force: true }));

/** Unlike the wall clock, CPU time does not depend on the load of the host. */
function cpuMs(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1000;
}

it("does not block the event loop while it scans the database", { timeout: 120_000 }, async () => {
  const history = new HistoryBuilder();
  for (let at = 0; at < 30_000; at++) history.put(`key ${at}`, "v".repeat(1000));
  const store = await openLocally(dir);
  await store.write(history.memtable());
  await store.close();

  const salvage = await Salvage.open(dir);
  const target = new MemoryBackend();
  const write: typeof target.write = (memtable) => nextIteration().then(() => target.write(memtable));
  const startMs = cpuMs();
  let isDone = false;
  const copied = salvage.copyTo({ write }, { buckets: [], expendableBuckets: [] }).finally(() => {
    isDone = true;
  });

  let [lastMs, longestMs] = [startMs, 0];
  while (!isDone) {
    await nextIteration();
    longestMs = Math.max(longestMs, cpuMs() - lastMs);
    lastMs = cpuMs();
  }
  await copied;
  salvage.close();

  // There are three passes.
  const totalMs = lastMs - startMs;
  assert.ok(longestMs < totalMs / 5, `blocked for ${longestMs} of ${totalMs} ms`);
});

it("ends its scan when its signal aborts", async () => {
  const storeDir = mkdtempSync(join(dir, "abort-"));
  const history = new HistoryBuilder();
  for (let at = 0; at < 30_000; at++) history.put(`key ${at}`, "v");
  const store = await openLocally(storeDir);
  await store.write(history.memtable());
  await store.close();

  const stopping = new AbortController();
  const salvage = await Salvage.open(storeDir, stopping.signal);
  stopping.abort(new Error("stopping"));
  const copied = salvage.copyTo(new MemoryBackend(), { buckets: [], expendableBuckets: [] });

  await assert.rejects(copied, /stopping/).finally(() => salvage.close());
});

it("copies a large revision in several memtables", async () => {
  const storeDir = mkdtempSync(join(dir, "revision-"));
  const puts = Array.from({ length: 3000 }, (_, at) => ({ put: `key ${at}`, value: "v".repeat(1000) }));
  const store = await openLocally(storeDir);
  await store.write(new HistoryBuilder().transaction(...puts).memtable());
  await store.close();

  const counts: number[] = [];
  const write = async ({ versions }: SealedMemtable) => void counts.push(versions.length);
  const salvage = await Salvage.open(storeDir);
  await salvage.copyTo({ write }, { buckets: [], expendableBuckets: [] });
  salvage.close();

  assert.equal(
    counts.reduce((sum, count) => sum + count),
    puts.length,
  );
  assert.ok(Math.max(...counts) < 500, `the memtables have ${counts} versions`);
});

it("does not give a key the value of another row that is found under its seq", async () => {
  const storeDir = mkdtempSync(join(dir, "misplaced-"));
  const store = await openLocally(storeDir);
  await store.write(new HistoryBuilder().put("a", "value of a").put("b", "value of b").memtable());
  await store.close();

  const db = (await sqliteDriver()).open(join(storeDir, fileName), { readOnly: false });
  db.exec("UPDATE log SET record = (SELECT record FROM log WHERE seq = 1) WHERE seq = 2");
  db.close();

  const copied: string[] = [];
  const write = async ({ versions }: SealedMemtable) => {
    for (const { key, value } of versions) copied.push(`${key}=${toBinaryKey(value)}`);
  };
  const salvage = await Salvage.open(storeDir);
  const { placeholders } = await salvage.copyTo({ write }, { buckets: [], expendableBuckets: [] });
  salvage.close();

  assert.deepEqual(copied, ["a=value of a", "b="]);
  assert.deepEqual(
    placeholders.map(({ key }) => key),
    ["b"],
  );
});
