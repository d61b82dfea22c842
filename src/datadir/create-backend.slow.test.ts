import assert from "node:assert/strict";
import { mkdtempSync, readdirSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { recordingLogger } from "../lib/testing/recording-logger.ts";
import { nodeDisk } from "../runtime/disk/disk.ts";
import { HistoryBuilder } from "../storage/backend/testing/history-builder.ts";
import { DatabaseFile } from "../storage/bbolt/database-file.ts";
import { createBackendFromFile } from "./create-backend.ts";
import { createEtcdDir } from "./testing/etcd-dir.ts";

const root = mkdtempSync(join(tmpdir(), "etclite-space-"));
after(() => rmSync(root, { recursive: true, force: true }));

/** Key counts, and key and value sizes in bytes. */
const shapes = [
  { count: 8_000, key: 8, value: 8 },
  { count: 3_000, key: 250, value: 10 },
  { count: 3_000, key: 100, value: 10, lease: 7n },
  { count: 1_500, key: 60, value: 1500 },
  { count: 500, key: 1000, value: 10 },
  { count: 1_200, key: 300, value: 10, differsEarly: true },
  { count: 100, key: 3000, value: 10, differsEarly: true },
  { count: 500, key: 20, value: 2050 },
  { count: 40, key: 60, value: 100_000 },
];

async function databaseOf({
  count,
  key,
  value,
  lease,
  differsEarly,
}: (typeof shapes)[number]): Promise<string> {
  const history = new HistoryBuilder();
  const keyOf = (i: number) => (differsEarly ? String(i).padEnd(key, "k") : String(i).padStart(key, "k"));
  for (let i = 0; i < count; i++) history.put(keyOf(i), "v".repeat(value), lease);
  const dir = await createEtcdDir(join(root, `${key}-${value}`), history);
  return join(dir, "member", "snap", "db");
}

describe("an import", () => {
  for (const shape of shapes) {
    const name = `warns only if it outgrows etcd's file: ${shape.key}-byte keys, ${shape.value}-byte values`;
    it(name, { timeout: 60_000 }, async () => {
      const path = await databaseOf(shape);
      const file = await DatabaseFile.open(nodeDisk, path);
      const dir = join(root, `store-${shape.key}-${shape.value}`);
      const logger = recordingLogger();
      await createBackendFromFile(dir, file, {}, logger);
      const taken = readdirSync(dir).reduce((sum, name) => sum + statSync(join(dir, name)).size, 0);
      const sizes = JSON.stringify({ key: shape.key, taken, database: file.bytes });
      assert.ok(taken <= 5 * file.bytes, sizes);
      const outgrowsEtcd = shape.key >= 100 && shape.key <= 300;
      assert.equal(logger.lines.length, outgrowsEtcd ? 1 : 0, `warnings for ${sizes}`);
      await file.close();
      rmSync(dir, { recursive: true });
    });
  }

  it("fails as on a full disk before it takes the space that it must leave", async () => {
    const file = await DatabaseFile.open(nodeDisk, await databaseOf({ count: 10, key: 10, value: 10 }));
    const created = createBackendFromFile(join(root, "short"), file, { keptBytes: Number.MAX_SAFE_INTEGER });
    await assert.rejects(
      created.finally(() => file.close()),
      { diskFull: true },
    );
  });
});
