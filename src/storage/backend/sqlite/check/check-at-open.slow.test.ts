/** When a store is checked, and what each result does. */
import assert from "node:assert/strict";
import {
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { encodeUtf8 } from "../../../../lib/utf8.ts";
import { sqliteDriver } from "../../../../runtime/sqlite/sqlite-driver.ts";
import { BackendCopyError, BackendCorruptError } from "../../errors.ts";
import { rev } from "../../testing/contract-subject.ts";
import { HistoryBuilder } from "../../testing/history-builder.ts";
import {
  corruptRows,
  createSmallStore,
  earlierBoot,
  editStore,
  lostRows,
} from "../../testing/small-store.ts";
import { checkClosedStore } from "../check-closed-store.ts";
import { openReader } from "../format/connection.ts";
import { fileName } from "../format/schema.ts";
import { sealedBoot } from "../format/seal.ts";
import { openSqliteBackend, type SqliteBackendOptions } from "../sqlite-backend.ts";
import { checkOnce } from "./check.ts";
import { openCorruptionJournal } from "./corruption-journal.ts";

const root = mkdtempSync(join(tmpdir(), "etclite-open-"));
after(() => rmSync(root, { recursive: true, force: true }));

const options = { timeout: 120_000 };
const newDir = () => mkdtempSync(join(root, "store-"));
const contentsOf = (dir: string) =>
  readdirSync(dir).map((name) => [name, readFileSync(join(dir, name), "hex")]);

async function storeWith(...faults: readonly string[]): Promise<string> {
  const dir = newDir();
  await createSmallStore(dir);
  await editStore(dir, ...faults);
  return dir;
}

const serve = (dir: string, more: Partial<SqliteBackendOptions> = {}) =>
  openSqliteBackend({ dir, sync: false, checksAfterReboot: true, ...more });

/** Opens and closes the store, and returns the kind of its check, if it had one. */
async function restart(dir: string, more: Partial<SqliteBackendOptions> = {}): Promise<string | undefined> {
  const store = await serve(dir, more);
  await store.close();
  return store.checkAtOpen?.kind;
}

describe("a server's store", options, () => {
  it("is checked once in each boot", async () => {
    const dir = await storeWith();
    assert.equal(await restart(dir, { boot: earlierBoot }), undefined);
    assert.equal(await restart(dir), "intact");
    assert.equal(await restart(dir, { watchCheck: () => assert.fail("a check was announced") }), undefined);
    assert.equal(await restart(dir, { boot: "a later boot" }), "intact");
  });

  it("records the boot without a write or a close, after a check and when it is new", async () => {
    for (const dir of [await storeWith(), newDir()]) {
      const store = await serve(dir, { boot: "a later boot" });
      await store.sync();

      const db = openReader(await sqliteDriver(), store.file, 0);
      const boot = sealedBoot(db);
      db.close();
      await store.close();
      assert.equal(boot, "a later boot");
    }
  });

  it("is still checked after a tool has written to it", async () => {
    const dir = newDir();
    await restart(dir, { boot: earlierBoot });
    const store = await openSqliteBackend({ dir, sync: false });
    await store.write(new HistoryBuilder().put("key").memtable());
    await store.close();

    assert.equal(store.checkAtOpen, undefined);
    assert.equal(await restart(dir), "intact");
  });

  it("opens without a check if its first start has not created the tables", async () => {
    const dir = newDir();
    writeFileSync(join(dir, fileName), "");
    assert.equal(await restart(dir), undefined);
    assert.equal(await restart(dir), undefined);
  });

  it("serves around an unreadable row, and is not checked again", async () => {
    const dir = await storeWith(corruptRows.log);
    const store = await serve(dir);
    const value = store.versionAt("k20", store.position.revision)?.value;
    await store.close();

    assert.equal(store.checkAtOpen?.kind, "unreadable");
    assert.deepEqual(value && [...value], [...encodeUtf8("new")]);
    assert.equal(await restart(dir), undefined);
  });

  it("does not open if it is inconsistent, and stays unchanged", async () => {
    const dir = await storeWith(lostRows.cur, corruptRows.cur);
    const before = contentsOf(dir);
    await assert.rejects(serve(dir), (error: Error) => {
      assert.ok(error instanceof BackendCorruptError && !(error instanceof BackendCopyError));
      assert.doesNotMatch(error.message, /k60/);
      return true;
    });
    assert.deepEqual(contentsOf(dir), before);
  });

  it("does not open within one boot if it is inconsistent and has an alarm", async () => {
    const dir = await storeWith(lostRows.cur);
    assert.equal(await restart(dir, { boot: earlierBoot }), undefined);

    await (await openCorruptionJournal(dir)).append({ event: "detected", error: "corrupt" });
    await assert.rejects(serve(dir, { boot: earlierBoot }), BackendCorruptError);
  });

  it("opens if the check cannot run, and is checked again", {
    skip: process.platform !== "linux" && "needs directories with a size",
  }, async () => {
    const dir = newDir();
    const store = await serve(dir, { boot: earlierBoot });
    await store.write(new HistoryBuilder().put("key", "v".repeat(2048)).memtable());
    await store.close();

    // Only the check reads the value, and a directory makes that read fail. Its entries make it long enough.
    const values = join(dir, "store.values");
    renameSync(values, `${dir}.values`);
    for (let entry = 0; entry < 200; entry++)
      mkdirSync(join(values, `entry number ${entry}`), { recursive: true });
    assert.equal(await restart(dir), "not run");

    rmSync(values, { recursive: true });
    renameSync(`${dir}.values`, values);
    assert.equal(await restart(dir), "intact");
  });

  it("stays unchanged and unchecked if its check is aborted", async () => {
    const dir = await storeWith();
    const before = contentsOf(dir);
    const signal = AbortSignal.abort(new Error("stop"));
    await assert.rejects(serve(dir, { watchCheck: (check) => check.run(signal) }), signal.reason);

    assert.deepEqual(contentsOf(dir), before);
    assert.equal(await restart(dir), "intact");
  });
});

describe("an unreadable row", options, () => {
  for (const [corrupt, corruption] of Object.entries(corruptRows)) {
    it(`of ${corrupt} hides no lost row, and is no contradiction itself`, async () => {
      assert.equal((await checkOnce(await storeWith(corruption))).result.kind, "unreadable");

      for (const [lost, loss] of Object.entries(lostRows)) {
        // The seal has only one sum for all of `meta`.
        if (corrupt === "meta" && lost === "meta") continue;
        const { result } = await checkOnce(await storeWith(corruption, loss));
        assert.equal(result.kind, "inconsistent", `a row of ${lost}`);
      }
    });
  }
});

describe("checkClosedStore", options, () => {
  it("returns each result, and changes nothing", async () => {
    const faults = { intact: [], unreadable: [corruptRows.cur], inconsistent: [lostRows.meta] };
    for (const [kind, statements] of Object.entries(faults)) {
      const dir = await storeWith(...statements);
      const before = contentsOf(dir);
      assert.equal((await checkClosedStore(dir)).kind, kind);
      assert.deepEqual(contentsOf(dir), before);
    }
    assert.equal((await checkClosedStore(newDir())).kind, "not run");
  });

  it("rejects with the reason of its signal", async () => {
    const signal = AbortSignal.abort(new Error("stop"));
    await assert.rejects(checkClosedStore(await storeWith(), signal), signal.reason);
  });
});

describe("the check of an open store", options, () => {
  it("runs between writes, compactions and checkpoints", async (t) => {
    const store = await serve(newDir(), { walBytesMax: 100_000 });
    t.after(() => store.close());
    const history = new HistoryBuilder();

    for (let round = 0; round < 10; round++) {
      for (let key = 0; key < 50; key++) history.put(`key ${key}`, `${round}`.repeat(100 * key));
      const compactRevision = rev(history.revision - 20);
      const written = store.write(history.compactTo(compactRevision).memtable());
      const [result] = await Promise.all([store.check(), written, store.compact(compactRevision)]);
      assert.deepEqual(result, { kind: "intact" });
    }
  });

  it("gives way to clients that wait for a write", async (t) => {
    const store = await serve(newDir());
    t.after(() => store.close());
    const history = new HistoryBuilder();
    for (let key = 0; key < 5_000; key++) history.put(`key ${key}`, "value");

    // The check waits behind the write.
    const written = store.write(history.memtable());
    const check = store.check();
    const resume = store.suspendPacing();
    const whileWaiting = store.check();
    resume();

    await written;
    assert.deepEqual([(await check).kind, (await whileWaiting).kind], ["not run", "not run"]);
    assert.equal((await store.check()).kind, "intact");
  });

  it("confirms a finding although clients wait", async (t) => {
    const store = await serve(await storeWith(lostRows.cur), { boot: earlierBoot });
    t.after(() => store.close());
    store.dropCaches = async () => void store.suspendPacing();

    assert.equal((await store.check()).kind, "inconsistent");
  });

  it("finds a lost row, and does not run after a close", async () => {
    const store = await serve(await storeWith(lostRows.cur), { boot: earlierBoot });
    const result = await store.check();
    await store.close();

    assert.equal(result.kind, "inconsistent");
    assert.equal((await store.check()).kind, "not run");
  });
});
