import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, it } from "node:test";
import type { Revision } from "../../../../lib/ids.ts";
import { HistoryBuilder } from "../../testing/history-builder.ts";
import { openLocally } from "../../testing/local-client.ts";

const dir = mkdtempSync(join(tmpdir(), "etclite-repack-"));
after(() => rmSync(dir, { recursive: true, force: true }));

it("erases deleted data from the overflow pages of versions that have no gap between them", async () => {
  // Only with small pages does a version overflow. The small WAL makes a window one batch of rows.
  const store = await openLocally(dir, { pageSize: 1024, walBytesMax: 100_000 });
  const history = new HistoryBuilder();
  const count = 200;

  for (let i = 0; i < count; i++) history.put(`old ${i}`, "".padEnd(1950, "secret "));
  await store.write(history.memtable());
  for (let i = 0; i < count; i++) history.delete(`old ${i}`);
  await store.write(history.put("last").compactTo(history.revision).memtable());
  await store.compact(history.revision as Revision);

  // Each of these fills only the start of an overflow page that a deleted value has had.
  for (let i = 0; i < count; i++) history.put(`new ${i}`, "".padEnd(1000, "kept "));
  await store.write(history.memtable());

  await store.defragment(true);
  await store.close();
  assert.ok(!readFileSync(store.file).includes("secret"));
});
