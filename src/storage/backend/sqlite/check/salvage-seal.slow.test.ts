/** Gives entire tables their rows from an earlier time, as stale pages of a small database do. */
import assert from "node:assert/strict";
import { copyFileSync, existsSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { sqliteDriver } from "../../../../runtime/sqlite/sqlite-driver.ts";
import { MemoryBackend } from "../../memory/memory-backend.ts";
import { everything, rev } from "../../testing/contract-subject.ts";
import { HistoryBuilder } from "../../testing/history-builder.ts";
import { openLocally } from "../../testing/local-client.ts";
import { fileName } from "../format/schema.ts";
import { openSqliteBackend } from "../sqlite-backend.ts";
import { Salvage } from "./salvage.ts";

const root = mkdtempSync(join(tmpdir(), "etclite-salvage-seal-"));
after(() => rmSync(root, { recursive: true, force: true }));

type Step = (history: HistoryBuilder) => unknown;

const compact = (history: HistoryBuilder) => history.put("z").compactTo(history.revision);
const reverted = (table: string) => `DELETE FROM ${table}; INSERT INTO ${table} SELECT * FROM old.${table};`;

/**
 * Writes "a", "b" and a lease, and then `change`. In `damage`, the schema `old` is the store between the two.
 */
async function storeAfter(change: Step, damage = ""): Promise<string> {
  const dir = mkdtempSync(join(root, "store-"));
  const history = new HistoryBuilder();
  const write = async () => {
    const store = await openLocally(dir);
    await store.write(history.memtable());
    await store.compact(rev(history.compactRevision));
    await store.close();
  };

  history.put("a", "1").put("b", "1").put("z").meta("lease", "1", "x");
  await write();
  copyFileSync(join(dir, fileName), join(dir, "old.db"));
  change(history);
  await write();

  const db = (await sqliteDriver()).open(join(dir, fileName), { readOnly: false });
  db.exec(`ATTACH '${join(dir, "old.db")}' AS old; ${damage}`);
  db.close();
  return dir;
}

/** Resolves with the live keys of the copy, and the doubts. */
async function salvaged(change: Step, damage: string, keepsLaterRows = false): Promise<string> {
  const salvage = await Salvage.open(await storeAfter(change, damage));
  const target = new MemoryBackend();
  const options = { buckets: ["lease"], expendableBuckets: ["lease"], keepsLaterRows };
  const { doubts } = await salvage.copyTo(target, options).finally(() => salvage.close());

  const rows = target.scan(everything, { atRevision: target.position.revision, limit: 100, keysOnly: true });
  return [rows.map(({ key }) => key).join(""), ...doubts].join(" ");
}

async function wasClosed(dir: string): Promise<boolean> {
  const salvage = await Salvage.open(dir);
  salvage.close();
  return salvage.wasClosed;
}

describe("a salvage", () => {
  const deletes: Step = (history) => compact(history.delete("a"));
  const restoresRow = "INSERT INTO log SELECT * FROM old.log WHERE seq = 1;";

  it("drops a compacted key that only `cur` or only `log` still has", async () => {
    assert.equal(await salvaged(deletes, reverted("cur")), "bz");
    assert.equal(await salvaged(deletes, restoresRow), "bz");
  });

  it("doubts a compacted key that both still have", async () => {
    assert.equal(await salvaged(deletes, reverted("cur") + restoresRow), "abz keys");
  });

  it("doubts a stale `log` that has the sealed number of rows", async () => {
    assert.equal(await salvaged(deletes, `${restoresRow} DELETE FROM log WHERE seq = 2`), "abz keys");
  });

  it("doubts a write that both `log` and `cur` lack", async () => {
    const overwrites: Step = (history) => history.put("a", "2");
    assert.equal(await salvaged(overwrites, reverted("cur") + reverted("log")), "abz keys");
  });

  it("doubts a row of `meta` that is back", async () => {
    const revokes: Step = (history) => history.meta("lease", "1", undefined);
    const damage = "INSERT INTO meta SELECT * FROM old.meta WHERE bucket = 'lease'";
    assert.equal(await salvaged(revokes, damage), "abz metadata");
    assert.equal(await salvaged(revokes, reverted("meta")), "abz keys metadata");
  });

  it("doubts a stale position, and keeps the later rows on request", async () => {
    const adds: Step = (history) => history.put("c");
    assert.equal(await salvaged(adds, reverted("state")), "abz keys metadata");
    assert.equal(await salvaged(adds, reverted("state"), true), "abcz keys metadata");
    assert.equal(await salvaged(adds, reverted("state") + reverted("meta")), "abz keys");
  });
});

describe("wasClosed", () => {
  const adds: Step = (history) => history.put("c");

  it("stays true when only a salvage has opened the database", async () => {
    const dir = await storeAfter(adds);
    assert.equal(await wasClosed(dir), true);
    assert.equal(await wasClosed(dir), true);
  });

  it("is false beside an empty -wal file, which stays", async () => {
    const dir = await storeAfter(adds);
    writeFileSync(join(dir, `${fileName}-wal`), "");
    assert.equal(await wasClosed(dir), false);
    assert.ok(existsSync(join(dir, `${fileName}-wal`)));
  });

  it("stays false after a start that follows a crash without any transaction", async () => {
    const dir = await storeAfter(adds);
    const restart = async () => (await openSqliteBackend({ dir, boot: "the same", sync: false })).close();
    await restart();
    assert.equal(await wasClosed(dir), true);

    writeFileSync(join(dir, `${fileName}-wal`), "");
    await restart();
    assert.equal(await wasClosed(dir), false);
  });

  it("is false if the seal is from an earlier close", async () => {
    assert.equal(await wasClosed(await storeAfter(adds, reverted("meta"))), false);
    assert.equal(await wasClosed(await storeAfter(adds, reverted("meta") + reverted("state"))), false);
  });

  it("is false for a copy of an open database without its -wal file", async () => {
    const dir = await storeAfter(adds);
    const copy = mkdtempSync(join(root, "copy-"));
    const store = await openLocally(dir);
    await store.write({ ...store.position, versions: [], meta: [] });
    copyFileSync(join(dir, fileName), join(copy, fileName));
    await store.close();
    assert.equal(await wasClosed(copy), false);
  });
});
