/** The server and the offline tools reject data directories that are incomplete, shared or mismatched. */

import assert from "node:assert/strict";
import {
  chownSync,
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { after, describe, it } from "node:test";
import { decodeLogMetadata } from "../../codec/log-metadata.ts";
import { configFromObject } from "../../config/from-object.ts";
import { createWal } from "../../datadir/create-wal.ts";
import { databaseIn, isEtcdMember } from "../../datadir/etcd-guard-file.ts";
import { type DataDir, openData } from "../../datadir/open-data.ts";
import { createEtcdDir, etcdMetadata } from "../../datadir/testing/etcd-dir.ts";
import type { RaftIndex } from "../../lib/ids.ts";
import { silentLogger } from "../../lib/testing/silent-logger.ts";
import { isLostData } from "../../recovery/failure.ts";
import { initialMembers } from "../../replication/initial-members.ts";
import { nodeDisk } from "../../runtime/disk/disk.ts";
import { DirInUseError } from "../../runtime/files/dir-lock.ts";
import { verifyWal } from "../../storage/wal/verify.ts";
import { runUtl } from "./main.ts";

const root = mkdtempSync(join(tmpdir(), "etclite-safety-"));
after(() => rmSync(root, { recursive: true, force: true }));
const timeout = 120_000;

const open = (dataDir: string, walDir = "") => openData(configFromObject({ dataDir, walDir }), silentLogger);

async function close(data: DataDir): Promise<void> {
  await data.close();
}

async function utl(...args: string[]): Promise<{ status: number; text: string }> {
  let text = "";
  const append = (chunk: string) => {
    text += chunk;
  };
  const status = await runUtl(args, { out: append, err: append });
  return { status, text };
}

async function mustUtl(...args: string[]): Promise<void> {
  const { status, text } = await utl(...args);
  assert.equal(status, 0, text);
}

let etcdDir: Promise<string> | undefined;
/** An etcd data directory at revision 3. */
const etcd = (): Promise<string> => (etcdDir ??= createEtcdDir(join(root, "etcd")));
const restoreArgs = async () => [
  "snapshot",
  "restore",
  databaseIn(join(await etcd(), "member")),
  "--skip-hash-check",
];
const dirArgs = (dir: string) => ["--data-dir", join(dir, "data"), "--wal-dir", join(dir, "wal")];

/**
 * Runs `command` and copies `dir` after each directory sync and rename. Each copy is what a kill would leave
 * there.
 */
async function interruptions(dir: string, command: () => Promise<void>): Promise<string[]> {
  const copies: string[] = [];
  const { syncDir, rename } = nodeDisk;
  const copy = () => {
    copies.push(`${dir}.${copies.length}`);
    cpSync(dir, copies.at(-1)!, { recursive: true });
  };
  Object.assign(nodeDisk, {
    syncDir: (path: string) => syncDir(path).then(copy),
    rename: (from: string, to: string) => rename(from, to).then(copy),
  });
  await command().finally(() => Object.assign(nodeDisk, { syncDir, rename }));
  return copies;
}

describe("an interrupted command", () => {
  for (const operation of ["restore", "import"]) {
    it(`leaves a directory that is rejected until the ${operation} is repeated`, { timeout }, async () => {
      const args = operation === "restore" ? await restoreArgs() : ["import", "--from-etcd", await etcd()];
      const dir = join(root, operation);
      for (const volume of ["data", "wal"]) mkdirSync(join(dir, volume, "lost+found"), { recursive: true });
      const copies = await interruptions(dir, () => mustUtl(...args, ...dirArgs(dir)));
      const incomplete = copies.filter((copy) => !existsSync(join(copy, "data", "member")));
      assert.ok(incomplete.length >= 5 && incomplete.length < copies.length);
      const message = new RegExp(`is incomplete: the ${operation} that writes to it was interrupted`);
      for (const copy of incomplete) {
        await assert.rejects(open(join(copy, "data"), join(copy, "wal")), message);
        assert.match((await utl("check", ...dirArgs(copy))).text, message);
      }
      // This attempt has already written its WAL.
      const last = incomplete.at(-1)!;
      await mustUtl(...args, ...dirArgs(last));
      assert.ok(existsSync(join(last, "wal", "lost+found")));
      const data = await open(join(last, "data"), join(last, "wal"));
      await close(data);
      assert.equal(Number(data.stores.current.position.revision), 3);
    });

    it(`leaves a directory that starts once the ${operation} has published it`, { timeout }, async () => {
      const args = operation === "restore" ? await restoreArgs() : ["import", "--from-etcd", await etcd()];
      const dir = join(root, `published-${operation}`);
      const copies = await interruptions(dir, () => mustUtl(...args, "--data-dir", dir));
      const published = copies.filter((copy) => existsSync(join(copy, "member")));
      assert.ok(published.some((copy) => readdirSync(copy).length > 1));

      for (const copy of published) {
        const data = await open(copy);
        await close(data);
        assert.equal(Number(data.stores.current.position.revision), 3);
        assert.deepEqual(readdirSync(copy), ["member"]);
      }
    });
  }

  it("leaves an export that neither etcd nor etclite starts on", { timeout }, async () => {
    const [source, to] = [join(root, "export-source"), join(root, "export")];
    await mustUtl("import", "--from-etcd", await etcd(), "--data-dir", source);
    const args = ["export", "--data-dir", source, "--to-etcd"];
    let last = "";
    for (const copy of await interruptions(to, () => mustUtl(...args, to))) {
      if (await isEtcdMember(join(copy, "member"))) {
        assert.ok(existsSync(join(copy, "member", "wal")));
        continue;
      }
      // etcd fails on a database file that is not bbolt, and starts empty without one.
      assert.ok(existsSync(databaseIn(join(copy, "member"))));
      await assert.rejects(open(copy), /is incomplete: the export/);
      last = copy;
    }
    await mustUtl(...args, last);
    assert.deepEqual(readdirSync(last), ["member"]);
  });
});

describe("a failed restore", () => {
  it("leaves a directory that is rejected until a restore succeeds", { timeout }, async () => {
    const dir = join(root, "failed");
    const attempts = [
      ["snapshot", "restore", join(root, "absent.db")],
      ["restore", "--from", join(root, "absent")],
    ];
    for (const args of attempts) {
      rmSync(dir, { recursive: true, force: true });
      assert.equal((await utl(...args, ...dirArgs(dir))).status, 1);
      await assert.rejects(open(join(dir, "data"), join(dir, "wal")), /is incomplete: the restore/);
    }
    await mustUtl(...(await restoreArgs()), ...dirArgs(dir));
    await close(await open(join(dir, "data"), join(dir, "wal")));
  });
});

describe("a WAL directory", () => {
  /**
   * Creates `data` and `wal` in a new directory as a first start does. The database has applied nothing yet.
   */
  async function started(name: string): Promise<{ dir: string; dataDir: string; walDir: string }> {
    const dir = join(root, name);
    const [dataDir, walDir] = [join(dir, "data"), join(dir, "wal")];
    const data = await open(dataDir, walDir);
    await createWal(walDir, {
      metadata: etcdMetadata,
      snapshot: undefined,
      entries: [],
      hardState: undefined,
    });
    await (await data.openWal({ metadata: etcdMetadata }, 0 as RaftIndex)).wal.close();
    await close(data);
    return { dir, dataDir, walDir };
  }

  it("is locked against other servers and offline tools", { timeout }, async () => {
    const { dir, dataDir, walDir } = await started("shared");
    const copy = join(dir, "copy");
    cpSync(dataDir, copy, { recursive: true });
    const data = await open(dataDir, walDir);
    try {
      await assert.rejects(open(copy, walDir), DirInUseError);
      for (const args of [
        ["check", "--timeout=1ms"],
        ["export", "--to-etcd", join(dir, "etcd")],
      ]) {
        const { text } = await utl(...args, "--data-dir", copy, "--wal-dir", walDir);
        assert.match(text, /wal is in use by another server/);
      }
    } finally {
      await close(data);
    }
    await close(await open(copy, walDir));
  });

  it("is accepted only with its own data directory", { timeout }, async () => {
    const [a, b] = [await started("a"), await started("b")];
    const foreign = /belongs to another data directory/;
    await assert.rejects(open(b.dataDir, a.walDir), foreign);
    await assert.rejects(open(join(a.dir, "unmounted"), a.walDir), foreign);
    await assert.rejects(open(a.dataDir), /its WAL is missing/);
    const checked = await utl("check", "--data-dir", b.dataDir, "--wal-dir", a.walDir);
    assert.equal(checked.status, 1);
    assert.match(checked.text, foreign);
    const restored = await utl(
      ...(await restoreArgs()),
      "--data-dir",
      join(a.dir, "new"),
      "--wal-dir",
      a.walDir,
    );
    assert.match(restored.text, /exists and contains a WAL/);
    await mustUtl("check", ...dirArgs(a.dir));
  });

  it("may be discarded by an empty auto member only if that member wrote it", { timeout }, async () => {
    const { dir, dataDir, walDir } = await started("replaced disk");
    rmSync(dataDir, { recursive: true });
    const errorOf = (settings: object) =>
      openData(configFromObject({ dataDir, walDir, ...settings }), silentLogger).then(
        close,
        (error) => error,
      );
    for (const other of [
      { name: "other" },
      { initialClusterToken: "other" },
      { dataDir: join(dir, "other") },
    ]) {
      const error = await errorOf(other);
      assert.match(error.message, /belongs to another data directory/);
      assert.equal(isLostData(error), false);
    }
    assert.equal(isLostData(await errorOf({})), true);
  });
});

describe("a restore with --config-file", () => {
  it("creates the member that the file describes", { timeout }, async () => {
    const home = join(root, "home");
    const [dataDir, walDir, file] = [join(home, "etcd", "data"), join(home, "wal"), join(root, "member.yml")];
    const cluster = new Map([
      ["a", ["http://127.0.0.1:1"]],
      ["b", ["http://127.0.0.1:2"]],
    ]);
    const settings = {
      name: "b",
      "data-dir": dataDir,
      "wal-dir": walDir,
      "initial-advertise-peer-urls": "http://127.0.0.1:2",
      "initial-cluster": "a=http://127.0.0.1:1,b=http://127.0.0.1:2",
      "initial-cluster-token": "blue",
    };
    writeFileSync(file, JSON.stringify(settings));
    mkdirSync(home);
    if (process.getuid?.() === 0) chownSync(home, 65534, 65534);
    await mustUtl(...(await restoreArgs()), "--config-file", file);
    const { nodeId } = decodeLogMetadata((await verifyWal(walDir)).metadata);
    assert.equal(nodeId, initialMembers(cluster, "blue").find(({ name }) => name === "b")?.id);
    assert.ok(existsSync(join(dataDir, "member", "snap", "etclite", "store")));
    for (const name of readdirSync(home, { recursive: true, encoding: "utf8" })) {
      assert.equal(statSync(join(home, name)).uid, statSync(home).uid, name);
    }
  });

  it("warns of a force-new-cluster that would split the restored members", { timeout }, async () => {
    const file = join(root, "forced.yml");
    const settings = {
      name: "a",
      "data-dir": join(root, "forced"),
      "initial-advertise-peer-urls": "http://127.0.0.1:1",
      "initial-cluster": "a=http://127.0.0.1:1,b=http://127.0.0.1:2",
      "force-new-cluster": true,
    };
    writeFileSync(file, JSON.stringify(settings));

    const { status, text } = await utl(...(await restoreArgs()), "--config-file", file);
    assert.equal(status, 0, text);
    assert.match(text, /force-new-cluster is set.*remove the setting/);
  });

  it("takes the backup target from the file, and reports errors in it", async () => {
    const file = join(root, "backup.yml");
    const target = join(dirname(file), "no-backups");
    writeFileSync(file, JSON.stringify({ "data-dir": join(root, "unused"), "backup-to": target }));
    assert.ok((await utl("restore", "--config-file", file)).text.includes(target));
    writeFileSync(file, "heartbeat-interval: soon\n");
    assert.match((await utl("restore", "--config-file", file)).text, /^Error: .*backup\.yml:1:/);
  });
});
