import assert from "node:assert/strict";
import {
  cpSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { sqliteDriver } from "../../../../runtime/sqlite/sqlite-driver.ts";
import { BackendIoError } from "../../errors.ts";
import { HistoryBuilder } from "../../testing/history-builder.ts";
import { openReader } from "../format/connection.ts";
import { openSqliteBackend } from "../sqlite-backend.ts";
import { checkOnce } from "./check.ts";
import { planOpen } from "./check-at-open.ts";
import { hasLeftoverWal, originOf } from "./leftover-wal.ts";

// The name has characters that are special in a URI.
const root = mkdtempSync(join(tmpdir(), "etclite-leftover #%41-"));
after(() => rmSync(root, { recursive: true, force: true }));

const driver = await sqliteDriver();
const open = (dir: string) => openSqliteBackend({ dir, sync: false, busyTimeoutMs: 1 });
const fileIn = (dir: string) => join(dir, "store.db");

async function closedStore(name: string, value = "closed") {
  const dir = join(root, name);
  const history = new HistoryBuilder().put("key", value);
  const backend = await open(dir);
  await backend.write(history.memtable());
  await backend.close();
  return { dir, history, closedFile: readFileSync(fileIn(dir)) };
}

/** Returns a copy of the files as a crash after one more write would leave them. */
async function crashAfterWrite(dir: string, history: HistoryBuilder): Promise<string> {
  const backend = await open(dir);
  await backend.write(history.put("key", "later").memtable());
  const crashed = `${dir} crashed`;
  cpSync(dir, crashed, { recursive: true });
  await backend.close();
  return crashed;
}

describe("a -wal file", { skip: driver.name === "better-sqlite3" && "cannot ignore a -wal file" }, () => {
  it("is left over once an earlier, closed copy has replaced its database file", async () => {
    const { dir, history, closedFile } = await closedStore("earlier");
    const file = fileIn(await crashAfterWrite(dir, history));
    assert.equal(await hasLeftoverWal(file), false);

    writeFileSync(file, closedFile);
    assert.equal(await hasLeftoverWal(file), true);
    assert.ok(readFileSync(file).equals(closedFile), "the -wal file was applied");
  });

  it("is left over beside another closed database", async () => {
    const { dir, history } = await closedStore("first");
    const file = fileIn(await crashAfterWrite(dir, history));

    writeFileSync(file, (await closedStore("second", "x".repeat(1000))).closedFile);
    assert.equal(await hasLeftoverWal(file), true);
  });

  it("that cannot be opened answers no question about the database", {
    skip: process.platform === "win32" && "needs a link that SQLite does not follow",
  }, async () => {
    const { dir, history, closedFile } = await closedStore("linked");
    const file = fileIn(await crashAfterWrite(dir, history));
    writeFileSync(file, closedFile);
    renameSync(`${file}-wal`, `${file}.frames`);
    symlinkSync(`${file}.frames`, `${file}-wal`);

    await assert.rejects(hasLeftoverWal(file), BackendIoError);
    await assert.rejects(originOf(file), BackendIoError);
    await assert.rejects(planOpen({ file } as never), BackendIoError);
  });

  it("is not left behind by the test for a copy", async () => {
    const { dir } = await closedStore("asked");
    assert.equal(await originOf(fileIn(dir)), "original");
    assert.deepEqual(readdirSync(dir), ["store.db"]);
  });

  it("survives a check beside an empty database file", async () => {
    const { dir, history } = await closedStore("emptied");
    const crashed = await crashAfterWrite(dir, history);
    const walFile = `${fileIn(crashed)}-wal`;
    const frames = readFileSync(walFile);

    for (const contents of ["", "S"]) {
      writeFileSync(fileIn(crashed), contents);
      assert.match((await checkOnce(crashed)).problems.join(), /the file is empty/);
      assert.ok(readFileSync(walFile).equals(frames));
    }
  });

  it("belongs to a closed database file whose checkpoints a reader has blocked", async () => {
    const { dir, history, closedFile } = await closedStore("blocked");
    const backend = await open(dir);
    const reader = openReader(driver, fileIn(dir), 0);
    reader.exec("BEGIN");
    reader.prepare("SELECT * FROM state").get();
    await backend.write(history.put("key", "later").memtable());

    const crashed = `${dir} crashed`;
    cpSync(dir, crashed, { recursive: true });
    reader.close();
    await backend.close();

    assert.ok(readFileSync(fileIn(crashed), "latin1").includes('"isClosed":true'));
    assert.equal(readFileSync(fileIn(crashed)).length, closedFile.length);
    assert.equal(await hasLeftoverWal(fileIn(crashed)), false);
  });
});
