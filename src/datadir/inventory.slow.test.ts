import assert from "node:assert/strict";
import { cpSync, mkdtempSync, rmSync, statSync, utimesSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { it } from "node:test";
import { openSqliteBackend } from "../storage/backend/sqlite/sqlite-backend.ts";
import { HistoryBuilder } from "../storage/backend/testing/history-builder.ts";
import { takeInventory, takeLockedInventory } from "./inventory.ts";
import { names, storesDirOf } from "./layout.ts";

it("only an inventory under the lock opens the databases", { timeout: 60_000 }, async (t) => {
  const dirs = { dataDir: mkdtempSync(join(tmpdir(), "etclite-inventory-")), walDir: undefined };
  t.after(() => rmSync(dirs.dataDir, { recursive: true, force: true }));

  const original = join(storesDirOf(dirs.dataDir), names.database);
  const copy = join(storesDirOf(dirs.dataDir), names.secondDatabase);
  const store = await openSqliteBackend({ dir: original });
  await store.write(new HistoryBuilder().put("key").memtable());
  await store.close();
  cpSync(original, copy, { recursive: true });

  // A reader creates a -wal file, which changes the directory.
  utimesSync(original, 0, 0);
  const wasOpened = () => statSync(original).mtimeMs !== 0;
  await takeInventory(dirs);
  assert.equal(wasOpened(), false);

  const { mixedDatabases } = await takeLockedInventory(dirs);
  assert.deepEqual([wasOpened(), mixedDatabases], [true, { copy, original }]);
});
