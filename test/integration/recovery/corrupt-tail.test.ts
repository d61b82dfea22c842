/** A single member with an intact database continues before the corrupt tail of its WAL. */
import assert from "node:assert/strict";
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { after, describe, it } from "node:test";
import { names, storesDirOf } from "../../../src/datadir/layout.ts";
import type { Etcd, EtcdOptions } from "../../../src/embed/index.ts";
import { jumpRevisions } from "../../../src/lib/ids.ts";
import { corruptText, segmentsOf, simulateReboot } from "../../framework/corrupt-files.ts";
import { quarantinesOf } from "../../framework/corrupt-rows.ts";
import { SkippingClock } from "./injected-host.ts";
import { keysOf, MemberWithBackup, utl } from "./member-with-backup.ts";

const root = mkdtempSync(join(tmpdir(), "etclite-corrupt-tail-"));
after(() => rmSync(root, { recursive: true, force: true }));
const slow = { timeout: 120_000 };

const withBackup = { recovery: "default" } as const;
const defaults = { ...withBackup, backupTo: "" } as const;

async function run<T>(
  site: MemberWithBackup,
  use: (etcd: Etcd) => Promise<T>,
  options: EtcdOptions = defaults,
) {
  await using etcd = await site.start(options);
  return await use(etcd);
}

/** Resolves with the last revision. */
async function putAll(etcd: Etcd, keys: readonly string[]): Promise<number> {
  let revision = 0;
  for (const key of keys) revision = await etcd.client.kv.put(key, `value of ${key}.`);
  return revision;
}

/** Returns a function that puts the current version of a file or directory back. */
function saveCopy(site: MemberWithBackup, path: string): () => void {
  const copy = join(mkdtempSync(join(site.dir, "copy-")), "copy");
  cpSync(path, copy, { recursive: true });
  return () => {
    rmSync(path, { recursive: true });
    cpSync(copy, path, { recursive: true });
  };
}

const saveDatabase = (site: MemberWithBackup) => saveCopy(site, dirname(site.database));
const corruptEntry = (site: MemberWithBackup, key: string) =>
  corruptText(segmentsOf(site.dataDir), `value of ${key}.`);

/** The database has the key "a". The WAL also has "b" to "e", at the revisions 3 to 6, but "c" is corrupt. */
async function withCorruptTail(afterwards?: (etcd: Etcd) => Promise<unknown>): Promise<MemberWithBackup> {
  const site = new MemberWithBackup(root);
  await run(site, (etcd) => putAll(etcd, ["a"]));

  const revertDatabase = saveDatabase(site);
  await run(site, (etcd) => putAll(etcd, ["b", "c", "d", "e"]).then(() => afterwards?.(etcd)));
  revertDatabase();

  corruptEntry(site, "c");
  return site;
}

async function assertContinues(site: MemberWithBackup, keys: readonly string[], options?: EtcdOptions) {
  const check = async (etcd: Etcd) => {
    assert.deepEqual(await keysOf(etcd), keys);
    assert.ok((await etcd.client.kv.put("a", "")) > jumpRevisions);
  };
  await run(site, check, options);
}

const post = async (etcd: Etcd, path: string, body: object): Promise<string> =>
  (await fetch(`${etcd.endpoint}/v3/${path}`, { method: "POST", body: JSON.stringify(body) })).text();

const addUser = (etcd: Etcd) => post(etcd, "auth/user/add", { name: "eve", options: { no_password: true } });

/** `utl check` fails if it finds a problem. */
const checkOutput = (site: MemberWithBackup) => utl("check", "--data-dir", site.dataDir).catch(String);

function bytesIn(dir: string): number {
  const paths = readdirSync(dir, { recursive: true }).map((name) => join(dir, String(name)));
  return paths.reduce((sum, path) => sum + statSync(path).size, 0);
}

describe("a corrupt tail", () => {
  for (const recovery of ["default", "automatic"] as const) {
    it(`is dropped with one check and no copy of the database: ${recovery}`, slow, async () => {
      const site = await withCorruptTail();
      await simulateReboot(site.database);
      const { ino } = statSync(site.database);

      const lines: string[] = [];
      await assertContinues(site, ["a", "b"], { ...defaults, recovery, onLog: (line) => lines.push(line) });

      assert.equal(statSync(site.database).ino, ino);
      assert.deepEqual(quarantinesOf(site), []);
      assert.equal(lines.filter((line) => line.includes('"msg":"checking the database')).length, 1);
      assert.match(lines.join(""), /dropped the corrupt tail.*"recovered-revision":3,"dropped-entries":2/);
      assert.match(await checkOutput(site), /no problems found/);
    });
  }

  it("is listed as a problem, and printed once without `onLog`", slow, async (t) => {
    const site = await withCorruptTail();
    const { error } = console;
    const printed: string[] = [];
    console.error = (text: string) => printed.push(text);
    t.after(() => Object.assign(console, { error }));

    const withoutLog = { ...defaults, onLog: undefined as never };
    const status = await run(
      site,
      (etcd) => fetch(`${etcd.endpoint}/metrics`).then((got) => got.text()),
      withoutLog,
    );
    assert.match(status, /^etclite_problems\{kind="data-loss".* 1$/m);

    await run(site, keysOf, withoutLog);
    assert.equal(printed.length, 1);
    assert.match(
      printed[0]!,
      /^etclite: the store in .* up to revision 3, and it has dropped 2 readable entries/,
    );

    site.zeroDatabaseHeader();
    await run(site, keysOf, withoutLog);
    assert.match(printed[1]!, /has repaired its database/);
  });

  it("is saved completely, also if it is large", slow, async () => {
    const site = await withCorruptTail(async (etcd) => {
      for (const key of ["f", "g", "h"]) await etcd.client.kv.put(key, key.repeat(1_000_000));
      await putAll(etcd, ["last"]);
    });
    await assertContinues(site, ["a", "b"]);

    const walDir = dirname(segmentsOf(site.dataDir)[0]!);
    const copy = readdirSync(walDir).find((name) => name.endsWith(".broken"));
    assert.ok(readFileSync(join(walDir, copy!)).includes("value of last."));
  });

  it("is set aside, and leaves a WAL from which a later repair loses nothing", slow, async () => {
    const site = await withCorruptTail();
    await run(site, (etcd) => putAll(etcd, ["f"]));

    const walDir = dirname(segmentsOf(site.dataDir)[0]!);
    const [copy, ...others] = readdirSync(walDir).filter((name) => name.endsWith(".broken"));
    assert.deepEqual(others, []);
    assert.match(copy!, /\.wal\.[0-9a-f]+\.broken$/);
    assert.ok(readFileSync(join(walDir, copy!)).includes("value of e."));

    site.zeroDatabaseHeader();
    await assertContinues(site, ["a", "b", "f"]);
  });

  it("keeps its bump and the later writes if the database loses them", slow, async () => {
    const site = await withCorruptTail();
    const revertDatabase = saveDatabase(site);
    const revision = await run(site, (etcd) => putAll(etcd, ["f"]));

    revertDatabase();
    assert.match(await checkOutput(site), /start: serve: .* revision bump/);
    await run(site, async (etcd) => assert.equal(await putAll(etcd, ["g"]), revision + 1), {
      ...defaults,
      recovery: "manual",
    });

    revertDatabase();
    assert.match(await utl("repair", "--data-dir", site.dataDir), /no data was lost\nthe WAL is unchanged/);
    await assertContinues(site, ["a", "b", "f", "g"]);
  });

  it("rises above an earlier bump that it contains", slow, async () => {
    const site = await withCorruptTail();
    const revertDatabase = saveDatabase(site);
    const issued = await run(site, (etcd) => putAll(etcd, ["f", "g"]));

    revertDatabase();
    corruptEntry(site, "b");
    assert.ok((await run(site, (etcd) => putAll(etcd, ["h"]))) > issued + jumpRevisions / 2);
  });

  it("stays if it has a change of users, until `automatic` is set", slow, async () => {
    const site = await withCorruptTail(addUser);
    const before = segmentsOf(site.dataDir).map((path) => readFileSync(path));

    assert.match(await checkOutput(site), /start: refuse: .*change of authentication/);
    await assert.rejects(site.start(defaults), /with a change of authentication, users/);
    assert.deepEqual(
      segmentsOf(site.dataDir).map((path) => readFileSync(path)),
      before,
    );

    await assertContinues(site, ["a", "b"], { ...defaults, recovery: "automatic" });
  });

  it("stays beside a corrupt database", slow, async () => {
    const site = await withCorruptTail();
    site.corruptValue("a");
    await assert.rejects(site.start(defaults), /the WAL is corrupt/);
  });

  it("stays with `manual` and `off`, until `utl repair` drops it without a copy", slow, async () => {
    const site = await withCorruptTail();
    for (const recovery of ["manual", "off"] as const)
      await assert.rejects(site.start({ ...defaults, recovery }), /utl repair/);
    assert.match(await checkOutput(site), /start: heal: .* 2 later entries are readable/);

    const report =
      /^continued the intact database .* revision 1000000003; before: 2, recovered: 3\nlost writes/;
    assert.match(await utl("repair", "--data-dir", site.dataDir, "--dry-run"), report);
    assert.match(await utl("repair", "--data-dir", site.dataDir), report);

    assert.deepEqual(quarantinesOf(site), []);
    await assertContinues(site, ["a", "b"], { ...defaults, recovery: "manual" });
  });

  it("costs little space, however often it recurs", slow, async () => {
    const cutCount = 20;
    const site = new MemberWithBackup(root);
    let issued = await run(site, (etcd) => putAll(etcd, ["first"]));
    const bytesBefore = bytesIn(site.dataDir);

    for (let cut = 0; cut < cutCount; cut++) {
      const revision = await run(site, (etcd) => putAll(etcd, [`kept ${cut}`]));
      assert.ok(revision > issued);

      const revertDatabase = saveDatabase(site);
      issued = await run(site, (etcd) => putAll(etcd, [`corrupt ${cut}`, `dropped ${cut}`]));
      revertDatabase();
      corruptEntry(site, `corrupt ${cut}`);
    }

    assert.equal((await run(site, keysOf)).length, 1 + cutCount);
    assert.ok(bytesIn(site.dataDir) - bytesBefore < cutCount * 16 * 1024);

    site.zeroDatabaseHeader();
    assert.equal((await run(site, keysOf)).length, 1 + cutCount);
  });
});

describe("a corrupt tail beside a backup", () => {
  /** The backup has the keys up to "c". The WAL also has "d" to "f", and the database only "a". */
  async function withUploads(corruptKeys: readonly string[]) {
    const site = new MemberWithBackup(root);
    await site.write(["a"], withBackup);

    const revertDatabase = saveDatabase(site);
    const revertRecord = saveCopy(site, join(storesDirOf(site.dataDir), names.backupPosition));
    await run(
      site,
      (etcd) => putAll(etcd, ["b", "c"]).then((revision) => site.uploaded(revision)),
      withBackup,
    );

    const historyFile = join(storesDirOf(site.dataDir), names.historyState);
    await run(site, (etcd) => putAll(etcd, ["d", "e", "f"]));
    rmSync(historyFile);

    revertDatabase();
    for (const key of corruptKeys) corruptEntry(site, key);
    return { site, revertRecord };
  }

  /** Ends the waits for a target that does not respond. */
  async function whileOffline(site: MemberWithBackup, work: () => Promise<unknown>): Promise<void> {
    const remount = site.unmountBackup();
    using clock = new SkippingClock();
    const timer = setInterval(() => clock.skip(1000), 100);
    await work().finally(() => clearInterval(timer));
    remount();
  }

  it("loses nothing if the backup bridges it, even without a record of that upload", slow, async () => {
    const { site, revertRecord } = await withUploads(["b"]);
    revertRecord();
    await assertContinues(site, ["a", "b", "c", "d", "e", "f"], withBackup);
  });

  it("takes what the backup has, although that leaves a gap", slow, async () => {
    const { site } = await withUploads(["b", "d"]);
    await assertContinues(site, ["a", "b", "c"], withBackup);
  });

  it("waits for a backup that the record names, unless `automatic` is set", slow, async () => {
    const { site } = await withUploads(["b"]);
    await whileOffline(site, async () => {
      await assert.rejects(site.start(withBackup), /the WAL is corrupt/);
      await assertContinues(site, ["a"], { ...withBackup, recovery: "automatic" });
    });
  });

  it("does not wait for a backup that ends before it", slow, async () => {
    const { site } = await withUploads(["e"]);
    await whileOffline(site, () => assertContinues(site, ["a", "b", "c", "d"], withBackup));
  });

  it("continues the backup across its bump", slow, async () => {
    const { site } = await withUploads(["e"]);
    await site.write(["g"], withBackup);
    assert.deepEqual(quarantinesOf(site), []);

    rmSync(site.dataDir, { recursive: true });
    await assertContinues(site, ["a", "b", "c", "d", "g"], { ...withBackup, recovery: "automatic" });
  });
});
