/** Operators copy, move and empty `member/snap` and `member/wal`, and put them on disks of their own. */
import assert from "node:assert/strict";
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { Etcd, type EtcdOptions } from "../../../src/embed/index.ts";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { claimOf, DirReplacedError } from "../../../src/runtime/disk/dir-claim.ts";
import { sqliteDriver } from "../../../src/runtime/sqlite/sqlite-driver.ts";
import { corruptText, databaseOf, removeSegments } from "../../framework/corrupt-files.ts";
import { keysOf, MemberWithBackup, utl } from "./member-with-backup.ts";

const root = mkdtempSync(join(tmpdir(), "etclite-runbooks-"));
after(() => rmSync(root, { recursive: true, force: true }));

const limits = { timeout: 120_000 };
const parts = ["snap", "wal"];

const start = (dataDir: string, options: EtcdOptions = {}) =>
  Etcd.start({ dataDir, unsafeNoFsync: true, listenClientUrls: "http://127.0.0.1:0", ...options });
const partOf = (dataDir: string, part: string) => join(dataDir, "member", part);

function empty(dir: string): void {
  for (const name of readdirSync(dir)) rmSync(join(dir, name), { recursive: true });
}

/** Returns the data directory of a stopped member that has the key "saved". */
async function stoppedMember(options: EtcdOptions = {}): Promise<string> {
  const dataDir = mkdtempSync(join(root, "data-"));
  await using etcd = await start(dataDir, options);
  await etcd.client.kv.put("saved", "1");
  return dataDir;
}

async function keysAfterStart(dataDir: string, options: EtcdOptions = {}): Promise<string[]> {
  await using etcd = await start(dataDir, options);
  return await keysOf(etcd);
}

function copyOf(dataDir: string): string {
  const copy = mkdtempSync(join(root, "copy-"));
  cpSync(dataDir, copy, { recursive: true });
  return copy;
}

describe("a member's state", () => {
  it("is gone once member/snap and the WAL's directory are empty", limits, async () => {
    for (const walDir of ["", join(root, "separate-wal")]) {
      const dataDir = await stoppedMember({ walDir });
      empty(partOf(dataDir, "snap"));
      empty(walDir || partOf(dataDir, "wal"));
      assert.deepEqual(await keysAfterStart(dataDir, { walDir }), []);
    }
  });

  it("is not reset by emptying one of them", limits, async () => {
    const dataDir = await stoppedMember();
    empty(partOf(dataDir, "snap"));
    assert.deepEqual(await keysAfterStart(dataDir), ["saved"]);

    empty(partOf(dataDir, "wal"));
    await assert.rejects(start(dataDir), /--force-new-cluster. To start without data, empty both/);
    assert.deepEqual(await keysAfterStart(dataDir, { forceNewCluster: true }), ["saved"]);
  });

  it("includes a member/snap that is put back after a start without it", limits, async () => {
    const dataDir = await stoppedMember();
    const snap = partOf(dataDir, "snap");
    renameSync(snap, `${snap}.away`);
    await keysAfterStart(dataDir);

    rmSync(snap, { recursive: true });
    renameSync(`${snap}.away`, snap);
    assert.deepEqual(await keysAfterStart(dataDir), ["saved"]);
  });

  it("needs an operator's choice once the files that etcd would have are deleted", limits, async () => {
    const dataDir = await stoppedMember();
    rmSync(join(partOf(dataDir, "snap"), "db"));
    removeSegments(dataDir);

    for (const _ of ["start", "restart"])
      await assert.rejects(start(dataDir), /To start without data, empty both/);
  });

  it("is that of a cold backup which is unpacked over a crashed member", limits, async () => {
    const dataDir = await stoppedMember();
    const backup = copyOf(dataDir);

    await using etcd = await start(dataDir);
    const store = join(partOf(dataDir, "snap"), "etclite", "store");
    // This much is written to the database at once.
    for (const key of ["later", "latest"]) await etcd.client.kv.put(key, "x".repeat(700_000));
    await eventually("the database has the keys", () => existsSync(join(store, "store.values")));
    await eventually(
      "its transaction is committed",
      () => statSync(join(store, "store.db-wal")).size > 3 * 4096,
    );
    const crashed = copyOf(dataDir);

    for (const part of parts) cpSync(partOf(backup, part), partOf(crashed, part), { recursive: true });
    await assert.rejects(utl("hashkv", crashed), /store\.db-wal is left over/);
    assert.deepEqual(await keysAfterStart(crashed), ["saved"]);
  });

  it("is that of a cold backup which is unpacked over a corrupt member", limits, async () => {
    const dataDir = await stoppedMember();
    const backup = copyOf(dataDir);

    const file = databaseOf(dataDir);
    {
      await using etcd = await start(dataDir);
      await etcd.client.kv.put("corrupt", "intact value");
    }
    corruptText(file, "intact value");
    {
      await using etcd = await start(dataDir);
      const put = { key: new TextEncoder().encode("corrupt"), prev_kv: true };
      await assert.rejects(etcd.client.kv.txn({ success: [{ request_put: put }] }), /fails its checksum/);
    }

    // One of these writes gets the index of the rejected one.
    for (const part of parts) cpSync(partOf(backup, part), partOf(dataDir, part), { recursive: true });
    const written = Array.from({ length: 10 }, (_, at) => `written ${at}`);
    {
      await using etcd = await start(dataDir);
      for (const key of written) await etcd.client.kv.put(key, "1");
    }

    // A replay of the entire WAL must not skip it either.
    rmSync(file);
    cpSync(join(partOf(backup, "snap"), "etclite", "store", "store.db"), file);
    assert.deepEqual(await keysAfterStart(dataDir), ["saved", ...written]);
  });
});

describe("a member whose parts are on disks of their own", () => {
  function siteWithLinks(): MemberWithBackup {
    const site = new MemberWithBackup(root);
    mkdirSync(join(site.dataDir, "member"), { recursive: true });
    for (const part of parts) {
      mkdirSync(join(site.dir, part));
      symlinkSync(join(site.dir, part), partOf(site.dataDir, part), "junction");
    }
    return site;
  }

  async function assertKeptOnDisks(site: MemberWithBackup): Promise<void> {
    await using etcd = await site.start();
    assert.deepEqual(await keysOf(etcd), ["kept"]);
    assert.deepEqual(readdirSync(site.dataDir).sort(), ["member", "processes"]);
    assert.ok(existsSync(join(site.dir, "snap", "etclite", "store", "store.db")));
    assert.ok(readdirSync(join(site.dir, "wal")).some((name) => name.endsWith(".wal")));
  }

  it("restores its backup onto those disks once they are empty", limits, async () => {
    const site = siteWithLinks();
    await site.write(["kept"]);
    for (const part of parts) empty(join(site.dir, part));
    await assertKeptOnDisks(site);
  });

  it("repairs its database", limits, async () => {
    const site = siteWithLinks();
    await site.write(["kept"]);
    site.zeroDatabaseHeader();
    await assertKeptOnDisks(site);
  });

  it("replaces data that it cannot repair, and keeps that", limits, async () => {
    const site = siteWithLinks();
    await site.write(["kept"]);
    site.zeroDatabaseHeader();
    site.removeWalSegments();
    await assertKeptOnDisks(site);

    const [kept] = readdirSync(join(site.dir, "snap")).filter((name) => name.startsWith("lost-"));
    assert.ok(existsSync(join(site.dir, "snap", kept!, "etclite", "store", "store.db")));
  });

  it("is restored by an operator, who needs --replace only while it has data", limits, async () => {
    const site = siteWithLinks();
    await site.write(["kept"]);
    const restore = (...flags: string[]) =>
      utl("restore", "--from", site.backupTo, "--data-dir", site.dataDir, ...flags);

    await assert.rejects(restore(), /not empty/);
    await restore("--replace");
    for (const part of parts) empty(join(site.dir, part));
    await restore();
    await assertKeptOnDisks(site);
  });
});

describe("a running member", { skip: process.platform === "win32" && "open files cannot be moved" }, () => {
  const contentsOf = (dir: string) =>
    readdirSync(dir, { recursive: true, encoding: "utf8" })
      .sort()
      .map((name) => [name, statSync(join(dir, name)).isFile() && readFileSync(join(dir, name), "base64")]);

  const replacements: Record<string, (path: string, copy: string) => void> = {
    swapped(path, copy) {
      renameSync(path, `${copy}.replaced`);
      renameSync(copy, path);
    },
    "emptied and filled"(path, copy) {
      empty(path);
      cpSync(copy, path, { recursive: true });
    },
  };

  for (const part of ["", ...parts]) {
    for (const [how, replace] of Object.entries(replacements)) {
      it(
        `fails after its next write, and changes nothing in member/${part} once that is ${how}`,
        limits,
        async () => {
          const dataDir = await stoppedMember();
          const backup = copyOf(dataDir);
          const failure = Promise.withResolvers<Error>();
          const etcd = await start(dataDir, { onFatal: failure.resolve });

          replace(partOf(dataDir, part), partOf(backup, part));
          const before = contentsOf(partOf(dataDir, part));
          // A large value needs a file that the member has not opened yet.
          await etcd.client.kv.put("later", "x".repeat(10_000)).catch(() => {});

          assert.match((await failure.promise).message, /was moved, deleted or replaced/);
          await etcd.close();
          assert.deepEqual(contentsOf(partOf(dataDir, part)), before);
        },
      );
    }
  }

  const isWritten = (path: string) => /(\.wal|store\.db(-wal|-shm)?)$/.test(path);
  const filesOf = (dataDir: string) =>
    readdirSync(dataDir, { recursive: true, encoding: "utf8" })
      .map((name) => join(dataDir, name))
      .filter((path) => statSync(path).isFile());
  /** The check that follows a write. */
  const checkClaim = (dataDir: string) => claimOf(dataDir)!.check();

  it(
    "continues, and starts again, after a cleaner has deleted the files that it does not write",
    limits,
    async () => {
      const dataDir = await stoppedMember();
      const etcd = await start(dataDir);
      const { canBeExclusive } = await sqliteDriver();
      const neededLock = canBeExclusive ? undefined : partOf(dataDir, "lock");

      const oldFiles = filesOf(dataDir).filter((path) => !isWritten(path) && path !== neededLock);
      assert.ok(oldFiles.includes(partOf(dataDir, "wal/owner")));
      assert.ok(oldFiles.includes(partOf(dataDir, "snap/etclite/id")));
      for (const path of oldFiles) rmSync(path);

      await etcd.client.kv.put("later", "1");
      await checkClaim(dataDir);
      await etcd.close();
      assert.deepEqual(await keysAfterStart(dataDir), ["later", "saved"]);
    },
  );

  for (const suffix of [".wal", "store.db"]) {
    it(`fails once its *${suffix} file is deleted`, limits, async () => {
      const dataDir = await stoppedMember();
      const etcd = await start(dataDir, { onFatal() {} });

      rmSync(filesOf(dataDir).find((path) => path.endsWith(suffix))!);
      try {
        await assert.rejects(checkClaim(dataDir), DirReplacedError);
      } finally {
        await etcd.close().catch(() => {});
      }
    });
  }

  it("fails once its lock file is deleted, unless its database has a lock", limits, async () => {
    const dataDir = await stoppedMember();
    const etcd = await start(dataDir, { onFatal() {} });

    rmSync(partOf(dataDir, "lock"));
    const continues = await checkClaim(dataDir).then(
      () => true,
      () => false,
    );
    await etcd.close().catch(() => {});
    assert.equal(continues, (await sqliteDriver()).canBeExclusive);
  });

  it("changes nothing in a directory that is swapped in just before it stops", limits, async () => {
    const dataDir = await stoppedMember();
    const backup = copyOf(dataDir);
    const etcd = await start(dataDir);
    await etcd.client.kv.put("later", "x".repeat(10_000));

    replacements["swapped"]!(dataDir, backup);
    const before = contentsOf(dataDir);
    await assert.rejects(etcd.close(), /was moved, deleted or replaced/);
    assert.deepEqual(contentsOf(dataDir), before);
  });
});
