import assert from "node:assert/strict";
import { mkdtempSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, it } from "node:test";
import { HistoryBuilder } from "../../testing/history-builder.ts";
import { openLocally } from "../../testing/local-client.ts";

const root = mkdtempSync(join(tmpdir(), "etclite-access-time-"));
after(() => rmSync(root, { recursive: true, force: true }));

for (const isBulkLoad of [false, true]) {
  it(`reads without updating an access time${isBulkLoad ? " after a bulk load" : ""}`, {
    skip: process.platform !== "linux" && "needs relatime",
  }, async () => {
    const dir = mkdtempSync(join(root, "store-"));
    const store = await openLocally(dir, { isBulkLoad });
    const history = new HistoryBuilder();
    await store.write({ ...history.put("small").memtable(), isImport: isBulkLoad });
    await store.sync();
    await store.write(history.put("large", "x".repeat(5_000)).memtable());

    assert.equal(store.versionAt("large", store.position.revision)?.value.length, 5_000);
    const wasUpdated = (name: string) => statSync(join(dir, name)).atimeMs < Date.now() + 60_000;
    const updated = ["store.db", "store.db-wal", "store.values"].filter(wasUpdated);
    await store.close();
    assert.deepEqual(updated, []);
  });
}
