/** Database files that were copied at different times are rejected; consistent copies are not. */
import assert from "node:assert/strict";
import {
  cpSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  statSync,
  utimesSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, it } from "node:test";
import { sqliteDriver } from "../../../../runtime/sqlite/sqlite-driver.ts";
import type { Backend } from "../../backend.ts";
import { HistoryBuilder } from "../../testing/history-builder.ts";
import { checkStore } from "../check/check.ts";
import { openSqliteBackend } from "../sqlite-backend.ts";
import { openReader } from "./connection.ts";
import { isCopy } from "./seal.ts";

const root = mkdtempSync(join(tmpdir(), "etclite-seal-"));
after(() => rmSync(root, { recursive: true, force: true }));
const timeout = 60_000;
const rejected = /copied while the server was running/;

const keyOf = (n: number): string => `key/${String(n).padStart(4, "0")}`;
const open = (dir: string) => openSqliteBackend({ dir, sync: false });

type Change = (history: HistoryBuilder, backend: Backend) => Promise<void>;

/**
 * Returns an open database with a transaction in its -wal file, and its file as it was before `change` was
 * checkpointed.
 */
async function changed(name: string, change: Change) {
  const dir = join(root, name);
  const history = new HistoryBuilder();
  for (let n = 0; n < 400; n++) history.put(keyOf(n), "old").meta("authUsers", keyOf(n), "old".repeat(20));
  let backend = await open(dir);
  await backend.write(history.memtable());
  await backend.close();
  const staleFile = readFileSync(join(dir, "store.db"));
  backend = await open(dir);
  await change(history, backend);
  await backend.close();
  backend = await open(dir);
  await backend.write(history.put(keyOf(399), "latest").memtable());
  return { dir, backend, staleFile };
}

const changes: Record<string, Change> = {
  "an overwritten key": (history, backend) => backend.write(history.put(keyOf(7), "new").memtable()),
  "a changed user": (history, backend) =>
    backend.write(history.meta("authUsers", keyOf(7), "new".repeat(20)).memtable()),
  "a deleted and compacted key": async (history, backend) => {
    history.delete(keyOf(7)).put(keyOf(398), "new");
    const memtable = history.compactTo(history.revision).memtable();
    await backend.write(memtable);
    await backend.compact(memtable.revision);
  },
};

for (const [name, change] of Object.entries(changes)) {
  it(`rejects a copy whose database file lacks ${name}`, { timeout }, async () => {
    const { dir, backend, staleFile } = await changed(name, change);
    const [intact, mixed] = [`${dir} intact`, `${dir} mixed`];
    for (const copy of [intact, mixed]) cpSync(dir, copy, { recursive: true });
    await backend.close();
    await (await open(intact)).close();
    writeFileSync(join(mixed, "store.db"), staleFile);
    await assert.rejects(open(mixed), rejected);
    // The first attempt must not have merged the files.
    await assert.rejects(open(mixed), rejected);
    assert.notDeepEqual((await checkStore(mixed)).problems, []);
  });
}

it("recognizes the original files, and rejects them once overwritten in place", { timeout }, async () => {
  const { dir, backend, staleFile } = await changed("in place", changes["an overwritten key"]!);
  const file = join(dir, "store.db");
  const db = openReader(await sqliteDriver(), file, 1024 * 1024);
  assert.equal(isCopy(db, file, statSync(`${file}-wal`).size), false);
  db.close();
  const wal = readFileSync(`${file}-wal`);
  await backend.close();
  writeFileSync(file, staleFile);
  writeFileSync(`${file}-wal`, wal);
  await assert.rejects(open(dir), rejected);
});

it("rejects a file that was copied during a checkpoint, without its -wal file", { timeout }, async () => {
  const { dir, backend, staleFile } = await changed("torn", changes["an overwritten key"]!);
  await backend.defragment();
  await backend.close();
  const reopened = await open(dir);
  await reopened.write({ ...reopened.position, versions: [], meta: [] });
  const file = join(dir, "store.db");
  const intact = readFileSync(file);
  await reopened.close();
  const torn = Buffer.from(intact);
  for (let at = 0; at < staleFile.length; at += 4096) {
    const page = staleFile.subarray(at, at + 4096);
    // The page of `cur` that has the key, and no values.
    if (page.includes(keyOf(7)) && !page.includes("old")) page.copy(torn, at);
  }
  const copy = `${dir} copy`;
  mkdirSync(copy);
  for (const target of [copy, dir]) {
    writeFileSync(join(target, "store.db"), torn);
    for (let attempt = 0; attempt < 2; attempt++) await assert.rejects(open(target), rejected);
  }
  writeFileSync(join(copy, "store.db"), intact);
  await (await open(copy)).close();
});

it("opens a consistent copy that has a corrupt row, and detects it when it is read", {
  timeout,
}, async () => {
  const { dir, backend } = await changed("corrupt row", (history, backend) => {
    history.put("large", `${" ".repeat(1000)}intact${" ".repeat(1000)}`);
    // Fill the row's page, so that the next transaction does not put an intact copy of it into the -wal file.
    for (let n = 0; n < 4; n++) history.put("filler", " ".repeat(2000));
    return backend.write(history.memtable());
  });
  const copy = `${dir} copy`;
  cpSync(dir, copy, { recursive: true });
  await backend.close();
  const file = join(copy, "store.db");
  writeFileSync(file, readFileSync(file, "latin1").replace("intact", "broken"), "latin1");
  const opened = await open(copy);
  try {
    assert.throws(() => opened.versionAt("large", opened.position.revision), /a value fails its checksum/);
  } finally {
    await opened.close();
  }
});

it("reuses the -wal file, and rejects its old frames if the new header is lost", { timeout }, async () => {
  const { dir, backend: first } = await changed("reused", changes["an overwritten key"]!);
  await first.close();
  const [file, walBytesMax] = [join(dir, "store.db"), 100_000];
  const backend = await openSqliteBackend({ dir, sync: false, walBytesMax });
  const write = async (from: number, to: number) => {
    const value = new Uint8Array(1000);
    const meta = Array.from({ length: to - from }, (_, n) => ({
      bucket: "authUsers",
      key: keyOf(from + n),
      value,
    }));
    await backend.write({ ...backend.position, versions: [], meta });
    // The reply follows the checkpoint after the write.
    await backend.sync();
  };
  await write(0, 1);
  // File times are coarse, so the next checkpoint might not change a recent one.
  utimesSync(file, 1, 1);
  await write(0, 1);
  const oldFrames = readFileSync(`${file}-wal`);
  await write(100, 300);
  const checkpointed = statSync(file).mtimeMs;
  await write(1, 2);
  assert.equal(statSync(`${file}-wal`).size, walBytesMax);
  assert.equal(statSync(file).mtimeMs, checkpointed, "a small write causes no further checkpoint");
  const db = openReader(await sqliteDriver(), file, 1024 * 1024);
  assert.equal(isCopy(db, file, walBytesMax), false);
  db.close();
  await backend.close();
  writeFileSync(`${file}-wal`, oldFrames);
  await assert.rejects(open(dir), rejected);
});
