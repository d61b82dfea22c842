/** The check must see the same transactions of a -wal file as SQLite, or it rejects an intact store. */
import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, it } from "node:test";
import { HistoryBuilder } from "../../../testing/history-builder.ts";
import { openLocally } from "../../../testing/local-client.ts";
import { fileName } from "../../format/schema.ts";
import { checkOnce } from "../check.ts";

const root = mkdtempSync(join(tmpdir(), "etclite-frames-"));
after(() => rmSync(root, { recursive: true, force: true }));

const pageSize = 512;
const headerBytes = 32;
const frameBytes = 24 + pageSize;

it("follows SQLite's recovery of a -wal file that is torn or corrupt anywhere", {
  timeout: 120_000,
}, async () => {
  const dir = mkdtempSync(join(root, "store-"));
  const store = await openLocally(dir, { pageSize });
  const history = new HistoryBuilder();
  for (let n = 0; n < 3; n++) await store.write(history.put(`key ${n}`, "v".repeat(300)).memtable());
  const database = readFileSync(store.file);
  const wal = readFileSync(`${store.file}-wal`);
  assert.deepEqual((await checkOnce(dir)).problems, [], "while the store is open");
  await store.close();

  const flipped = (offset: number) => {
    const bytes = Buffer.from(wal);
    bytes[offset]! ^= 1;
    return bytes;
  };
  // The header's sequence number and checksum.
  const variants = [wal, flipped(12), flipped(24)];
  for (let frame = headerBytes; frame < wal.length; frame += frameBytes) {
    // A salt, which the checksum does not cover, and the last byte of the page.
    variants.push(flipped(frame + 8), flipped(frame + frameBytes - 1), wal.subarray(0, frame + 100));
  }

  const keyCounts = new Set<number>();
  for (const [index, variant] of variants.entries()) {
    const copy = mkdtempSync(join(root, "copy-"));
    writeFileSync(join(copy, fileName), database);
    writeFileSync(join(copy, `${fileName}-wal`), variant);

    const { problems, keys } = await checkOnce(copy);
    assert.deepEqual(problems, [], `variant ${index}`);
    keyCounts.add(keys);
  }
  assert.deepEqual([...keyCounts].sort(), [0, 1, 2, 3]);
});
