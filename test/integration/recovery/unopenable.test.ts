/** A file that cannot be opened shows nothing about the data: nothing is called corrupt, or given up. */
import assert from "node:assert/strict";
import { cpSync, mkdirSync, mkdtempSync, readdirSync, renameSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { after, describe, it } from "node:test";
import { openSqliteBackend } from "../../../src/storage/backend/sqlite/sqlite-backend.ts";
import { HistoryBuilder } from "../../../src/storage/backend/testing/history-builder.ts";
import { Cluster } from "../../framework/cluster/cluster.ts";
import { databaseOf, truncateWalAt } from "../../framework/corrupt-files.ts";
import { keysOf, MemberWithBackup, utl } from "./member-with-backup.ts";

const root = mkdtempSync(join(tmpdir(), "etclite-unopenable-"));
after(() => rmSync(root, { recursive: true, force: true }));

const options = { timeout: 120_000, skip: process.platform !== "linux" && "needs Linux's file errors" };
const noBackup = { backupTo: "" };

/** Causes SQLITE_CANTOPEN, also for root, because SQLite follows no link there. */
function blockWalFile(database: string): Disposable {
  symlinkSync("missing", `${database}-wal`);
  return { [Symbol.dispose]: () => rmSync(`${database}-wal`) };
}

/** Makes reads of large values fail. A directory needs entries to be as long as the file. */
function blockValues(database: string): Disposable {
  const values = join(dirname(database), "store.values");
  const kept = join(mkdtempSync(join(root, "values-")), "kept");
  renameSync(values, kept);
  for (let entry = 0; entry < 200; entry++)
    mkdirSync(join(values, `entry number ${entry}`), { recursive: true });

  const unblock = () => {
    rmSync(values, { recursive: true });
    renameSync(kept, values);
  };
  return { [Symbol.dispose]: unblock };
}

function namesOnly(cause: RegExp): (error: Error) => boolean {
  return ({ message }) => {
    assert.match(message, cause);
    assert.doesNotMatch(message, /corrupt|restore|replace|force-new-cluster|heal/);
    return true;
  };
}

describe("a database that SQLite cannot open", options, () => {
  const cannotOpen = namesOnly(/unable to open database file/);

  it("is neither repaired nor restored by a start or by `utl repair`", async () => {
    const site = new MemberWithBackup(root);
    await site.write(["a"]);
    const stores = dirname(dirname(site.database));
    const before = readdirSync(stores);
    {
      using _ = blockWalFile(site.database);
      await assert.rejects(site.start(), cannotOpen);
      await assert.rejects(
        utl("repair", "--data-dir", site.dataDir, "--backup-to", site.backupTo),
        cannotOpen,
      );
    }
    assert.deepEqual(readdirSync(stores), before);

    await using etcd = await site.start();
    assert.equal(await etcd.client.kv.put("b", ""), 3);
  });

  it("is not called corrupt by `utl check`", async () => {
    const site = new MemberWithBackup(root);
    await site.write(["a"]);

    using _ = blockWalFile(site.database);
    await assert.rejects(utl("check", "--data-dir", site.dataDir), cannotOpen);
  });

  it("is no reason for `utl repair` to advise replacing a member of a cluster", async () => {
    await using cluster = await Cluster.start({ dir: join(root, "cluster"), size: 2, flags: [] });
    const { members } = cluster;
    const member = members[0]!;
    await member.postPut("key", "value");
    await member.stop();

    using _ = blockWalFile(databaseOf(member.dataDir));
    const flags = [
      `--data-dir=${member.dataDir}`,
      `--name=${member.name}`,
      `--initial-advertise-peer-urls=${member.peerUrl}`,
      `--initial-cluster=${members.map(({ name, peerUrl }) => `${name}=${peerUrl}`).join()}`,
    ];
    await assert.rejects(utl("repair", ...flags), cannotOpen);
  });
});

describe("a database whose check cannot run", options, () => {
  const cannotCheck = namesOnly(/cannot check the database/);
  const largeValue = "v".repeat(2048);

  it("is not called corrupt if it is a copy", async () => {
    const [dir, copy] = [join(root, "original"), join(root, "copy")];
    const store = await openSqliteBackend({ dir, sync: false });
    await store.write(new HistoryBuilder().put("large", largeValue).memtable());
    cpSync(dir, copy, { recursive: true });
    await store.close();

    {
      using _ = blockValues(join(copy, "store.db"));
      await assert.rejects(openSqliteBackend({ dir: copy, sync: false }), cannotCheck);
    }
    const opened = await openSqliteBackend({ dir: copy, sync: false });
    await opened.close();
    assert.equal(opened.checkAtOpen?.kind, "intact");
  });

  it("is not called corrupt if it is about to replace a short WAL", async () => {
    const site = new MemberWithBackup(root);
    {
      await using etcd = await site.start(noBackup);
      await etcd.client.kv.put("large", largeValue);
      await etcd.client.kv.put("last", "the last value");
    }
    truncateWalAt(site.dataDir, "the last value");

    {
      using _ = blockValues(site.database);
      await assert.rejects(site.start(noBackup), cannotCheck);
    }
    await using etcd = await site.start(noBackup);
    assert.deepEqual(await keysOf(etcd), ["large", "last"]);
  });
});
