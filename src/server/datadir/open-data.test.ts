import assert from "node:assert/strict";
import {
  existsSync,
  mkdirSync,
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
import { configFromObject } from "../../config/from-object.ts";
import type { RaftIndex, Term } from "../../lib/ids.ts";
import { DirInUseError } from "../../lib/runtime/dir-lock.ts";
import { MissingDiskError } from "../../lib/runtime/mounts.ts";
import { silentLogger } from "../../lib/testing/silent-logger.ts";
import { createMemberDir } from "./new-member.ts";
import { type DataDir, openData } from "./open-data.ts";
import { createEtcdDir } from "./testing/etcd-dir.ts";

const root = mkdtempSync(join(tmpdir(), "etclite-data-"));
after(() => rmSync(root, { recursive: true, force: true }));

const open = (dataDir: string): Promise<DataDir> => openData(configFromObject({ dataDir }), silentLogger);

async function close(data: DataDir): Promise<void> {
  await data.close();
}

describe("a data directory", () => {
  const guardPath = (dir: string): string => join(dir, "member", "snap", "db");

  it("is not created while its disk is missing", {
    skip: process.platform !== "linux" && "needs the mount table of Linux",
  }, async () => {
    const [mountPoint, record] = [join(root, "mount-point"), join(root, "mounts")];
    mkdirSync(mountPoint);
    writeFileSync(record, `${mountPoint}\n`);
    process.env["ETCLITE_MOUNT_RECORD"] = record;
    const opened = open(join(mountPoint, "data")).finally(() => delete process.env["ETCLITE_MOUNT_RECORD"]);
    await assert.rejects(opened, MissingDiskError);
    assert.deepEqual(readdirSync(mountPoint), []);
  });

  /** Opens the directory, and asserts that a job that copies etcd's database then fails. */
  async function assertGuardedAfterStart(dir: string): Promise<void> {
    await close(await open(dir));
    assert.throws(() => readFileSync(guardPath(dir)));
    assert.match(readFileSync(join(guardPath(dir), "README"), "utf8"), /etclite utl export --to-etcd/);
  }

  it("gets an etcd guard, which is restored if it is missing or a file", async () => {
    const dir = join(root, "new");
    await assertGuardedAfterStart(dir);

    rmSync(join(dir, "member", "snap"), { recursive: true });
    await assertGuardedAfterStart(dir);

    rmSync(guardPath(dir), { recursive: true });
    writeFileSync(guardPath(dir), "a corrupt guard file");
    await assertGuardedAfterStart(dir);
    assert.deepEqual(readdirSync(join(dir, "member", "snap")), ["db"]);
  });

  it("written by etcd gets a guard, even after a crash that left it at its temporary path", async () => {
    const dir = await createEtcdDir(join(root, "guarded"));
    await assertGuardedAfterStart(dir);

    renameSync(guardPath(dir), `${guardPath(dir)}.guard`);
    await assertGuardedAfterStart(dir);
  });

  it("restored for several members ignores --force-new-cluster until a start without it", async () => {
    const dataDir = join(root, "restored");
    const initialCluster = new Map(["a", "b"].map((name) => [name, [`http://${name}:2380`]]));
    const member = { dataDir, walDir: undefined, name: "a", initialCluster, initialClusterToken: "" };
    await createMemberDir(member, silentLogger, async (_, createCluster) => ({
      cluster: createCluster(),
      index: 2 as RaftIndex,
      term: 1 as Term,
    }));
    const acted = [];
    for (const forceNewCluster of [true, false, true]) {
      const data = await openData(configFromObject({ dataDir, forceNewCluster }), silentLogger);
      acted.push(data.isForced);
      await close(data);
    }
    assert.deepEqual(acted, [false, false, true]);
  });

  it("written by etcd is converted by only one of two concurrent servers", async () => {
    const dir = await createEtcdDir(join(root, "two"));
    const both = await Promise.allSettled([open(dir), open(dir)]);
    const [opened] = both.filter((one) => one.status === "fulfilled");
    const [rejected] = both.filter((one) => one.status === "rejected");
    assert.ok(rejected?.reason instanceof DirInUseError);
    assert.equal(Number(opened?.value.stores.current.position.revision), 3);
    await close(opened!.value);
  });

  it("written by etcd is rejected while the database's disk is not mounted", async () => {
    const dir = await createEtcdDir(join(root, "unmounted"));
    const [snap, disk] = [join(dir, "member", "snap"), join(root, "away")];
    renameSync(snap, disk);
    mkdirSync(snap);
    await assert.rejects(open(dir), /wal contains an etcd WAL, but its database, .*snap.db, is missing/);
    rmSync(snap, { recursive: true });
    renameSync(disk, snap);
    const data = await open(dir);
    assert.equal(Number(data.stores.current.position.revision), 3);
    await close(data);
  });

  it("puts the WAL behind a member/wal symlink unless a WAL already exists", async () => {
    const [dir, disk] = [join(root, "linked"), join(root, "disk")];
    mkdirSync(join(dir, "member"), { recursive: true });
    mkdirSync(disk);
    symlinkSync(disk, join(dir, "member", "wal"), "junction");
    const data = await open(dir);
    await close(data);
    assert.equal(data.walDir, join(dir, "member", "wal", "etclite"));
    assert.ok(existsSync(join(dir, "member", "store", "store.db")));
    rmSync(join(disk, "etclite"), { recursive: true });
    mkdirSync(join(dir, "member", "log"));
    // An existing WAL is not moved.
    const second = await open(dir);
    await close(second);
    assert.equal(second.walDir, join(dir, "member", "log"));
  });
});
