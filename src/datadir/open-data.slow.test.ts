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
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { EntryType } from "../codec/raftpb/entry.ts";
import { configFromObject } from "../config/from-object.ts";
import type { ClusterId, RaftIndex, Term } from "../lib/ids.ts";
import { recordingLogger } from "../lib/testing/recording-logger.ts";
import { silentLogger } from "../lib/testing/silent-logger.ts";
import { walActivity } from "../runtime/disk/wal-activity.ts";
import { DirInUseError } from "../runtime/files/dir-lock.ts";
import { MissingDiskError } from "../runtime/files/mounts.ts";
import { HistoryBuilder } from "../storage/backend/testing/history-builder.ts";
import {
  corruptRows,
  createSmallStore,
  earlierBoot,
  editStore,
  lostRows,
} from "../storage/backend/testing/small-store.ts";
import { databaseNames, incompleteMarker, storesDirOf } from "./layout.ts";
import { createMemberDir } from "./new-member.ts";
import { type DataDir, type OpenDataOptions, openData } from "./open-data.ts";
import { stageMember } from "./staging.ts";
import { createEtcdDir, etcdMetadata } from "./testing/etcd-dir.ts";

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

  /** Opens the directory, and asserts that the guard is then a regular file, which entry points test for. */
  async function assertGuardedAfterStart(dir: string): Promise<void> {
    await close(await open(dir));
    assert.match(readFileSync(guardPath(dir), "utf8"), /etclite utl export --to-etcd/);
  }

  /** Opens the directory and its WAL, and returns whether that had to be created. */
  async function openWithWal(dataDir: string, walDir = ""): Promise<boolean> {
    const data = await openData(configFromObject({ dataDir, walDir }), silentLogger);
    try {
      const { wal, contents } = await data.openWal({ metadata: etcdMetadata }, 0 as RaftIndex);
      await wal.close();
      return contents.created;
    } finally {
      await close(data);
    }
  }

  it("reports the syncs of its WAL to the caller and to background writers", async () => {
    const data = await open(join(root, "activity"));
    let syncs = 0;
    const { wal } = await data.openWal({ metadata: etcdMetadata, onSync: () => syncs++ }, 0 as RaftIndex);

    const startMs = Date.now();
    const entry = { type: EntryType.normal, term: 1 as Term, index: 1 as RaftIndex, data: new Uint8Array() };
    await new Promise((resolve) => wal.save({ entries: [entry], mustSync: true }, resolve));
    await wal.close();
    await close(data);
    assert.ok(syncs > 0);
    assert.ok(walActivity.idleMs <= Date.now() - startMs);
  });

  it("has member/wal only once it has a WAL, wherever that is", async () => {
    for (const walDir of ["", join(root, "late-wal")]) {
      const dir = join(root, `late-${walDir.length}`);
      await close(await openData(configFromObject({ dataDir: dir, walDir }), silentLogger));
      assert.equal(existsSync(join(dir, "member", "wal")), false);

      await openWithWal(dir, walDir);
      const names = readdirSync(join(dir, "member", "wal"));
      assert.equal(
        names.some((name) => name.endsWith(".wal")),
        walDir === "",
      );
    }
  });

  for (const [what, suffix] of Object.entries({ everything: "", "the segments": ".wal" })) {
    it(`keeps its WAL after a script has moved ${what} in member/wal to --wal-dir`, async () => {
      const [dir, walDir] = [join(root, `moved${suffix}`), join(root, `moved-to${suffix}`)];
      assert.equal(await openWithWal(dir), true);

      mkdirSync(walDir);
      const from = join(dir, "member", "wal");
      for (const name of readdirSync(from)) {
        if (name.endsWith(suffix)) renameSync(join(from, name), join(walDir, name));
      }
      assert.equal(await openWithWal(dir, walDir), false);
    });
  }

  it("that has only a copy of the guard file is rejected until that is deleted", async () => {
    const [original, copy] = [join(root, "copied-from"), join(root, "copied-to")];
    await openWithWal(original);
    cpSync(guardPath(original), guardPath(copy));
    for (const _ of ["first start", "restart"]) await assert.rejects(open(copy), /contains no data.*delete/);

    rmSync(guardPath(copy));
    assert.equal(await openWithWal(copy), true);
  });

  /**
   * Returns a directory whose database has the second name, as after a leader's snapshot, and a copy of it.
   */
  async function afterSnapshot(name: string) {
    const dir = join(root, name);
    const data = await open(dir);
    await data.stores.current.write(new HistoryBuilder().put("key").memtable());
    await close(data);

    const [copy, original] = databaseNames.map((each) => join(storesDirOf(dir), each)) as [string, string];
    renameSync(copy, original);
    cpSync(original, copy, { recursive: true });
    return { dir, copy, original };
  }

  it("is rejected if a copy lies beside the last database", async () => {
    const { dir, copy, original } = await afterSnapshot("mixed");

    await assert.rejects(open(dir), /store was copied beside .*store\.2, which this member used last/);
    assert.deepEqual([existsSync(copy), existsSync(original)], [true, true]);

    rmSync(copy, { recursive: true });
    await close(await open(dir));
  });

  it("starts beside an incomplete database whose inode number has changed", async () => {
    const { dir, copy } = await afterSnapshot("renumbered");
    writeFileSync(incompleteMarker(copy), "");

    const data = await open(dir);
    assert.equal(Number(data.stores.current.position.revision), 2);
    await close(data);
  });

  it("starts from a copy beside an incomplete database, and from a copy of both", async () => {
    const { dir, original } = await afterSnapshot("not-mixed");
    cpSync(dir, `${dir}-copy`, { recursive: true });
    await close(await open(`${dir}-copy`));

    writeFileSync(incompleteMarker(original), "");
    await close(await open(dir));
    assert.equal(existsSync(original), false);
  });

  it("never takes etcd's WAL for its own", async () => {
    const dir = await createEtcdDir(join(root, "beside"));
    await openWithWal(dir);
    rmSync(join(dir, "member", "wal", "etclite"), { recursive: true });
    await assert.rejects(openWithWal(dir), /wal.etclite/);
  });

  it("gets an etcd guard, which is restored if it is missing or corrupt", async () => {
    const dir = join(root, "new");
    await openWithWal(dir);
    assert.ok(existsSync(guardPath(dir)));

    rmSync(join(dir, "member", "snap"), { recursive: true });
    await assertGuardedAfterStart(dir);

    writeFileSync(guardPath(dir), "a corrupt guard file");
    await assertGuardedAfterStart(dir);
    assert.deepEqual(readdirSync(join(dir, "member", "snap")).sort(), ["db", "etclite"]);
  });

  it("has no guard while it has no data, however often it is opened", async () => {
    const dir = join(root, "never-joined");
    for (const _ of ["first start", "restart"]) {
      await close(await open(dir));
      assert.equal(existsSync(guardPath(dir)), false);
    }
  });

  it("gets a guard without a WAL if its database has data", async () => {
    const dir = join(root, "only-database");
    const data = await open(dir);
    await data.stores.current.write(new HistoryBuilder().put("key").memtable());
    await close(data);

    await assertGuardedAfterStart(dir);
  });

  it("gets a guard at once as the cache of a shared log", async () => {
    const dataDir = join(root, "guarded-cache");
    const config = configFromObject({ dataDir, sharedLog: "postgres://localhost/etclite" });
    await close(await openData(config, silentLogger, { cacheOf: 1n as ClusterId }));
    assert.ok(existsSync(guardPath(dataDir)));
  });

  const addEtcdData = async (dir: string): Promise<void> =>
    cpSync(await createEtcdDir(`${dir}.etcd`), dir, { recursive: true });

  it("is imported if etcd has used it after a failed join", async () => {
    const dir = join(root, "joined-by-etcd");
    await close(await open(dir));
    await addEtcdData(dir);

    const data = await open(dir);
    const { appliedIndex } = data.stores.current.position;
    await close(data);
    assert.equal(appliedIndex, 5);
  });

  it("is not imported over a database that has data or has had a WAL", async () => {
    const [withData, withWal] = [join(root, "etcd-over-data"), join(root, "etcd-over-wal")];
    const data = await open(withData);
    await data.stores.current.write(new HistoryBuilder().put("key").memtable());
    await close(data);

    await openWithWal(withWal);
    rmSync(join(withWal, "member", "wal"), { recursive: true });
    rmSync(guardPath(withWal));

    for (const dir of [withData, withWal]) {
      await addEtcdData(dir);
      await assert.rejects(open(dir), /contains data of both/);
    }
  });

  it("written by etcd gets a guard, even after a crash that left it at its temporary path", async () => {
    const dir = await createEtcdDir(join(root, "guarded"));
    await assertGuardedAfterStart(dir);

    renameSync(guardPath(dir), `${guardPath(dir)}.notice`);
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

  it("starts after a restore onto a linked disk has ended before its last rename", async () => {
    const [dataDir, disk] = [join(root, "interrupted"), join(root, "interrupted-disk")];
    for (const dir of [dataDir, disk]) mkdirSync(dir);
    symlinkSync(disk, join(dataDir, "member"), "junction");

    const obstacle = storesDirOf(dataDir);
    const restored = stageMember({ dataDir, walDir: undefined }, "automatic restore", async (staged) => {
      await staged.prepareWal();
      mkdirSync(join(obstacle, "occupied"), { recursive: true });
    });
    await assert.rejects(restored, { syscall: "rename" });
    rmSync(obstacle, { recursive: true });

    await close(await open(dataDir));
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

  it("puts the WAL behind a member/wal symlink", async () => {
    const [dir, disk] = [join(root, "linked"), join(root, "disk")];
    mkdirSync(join(dir, "member"), { recursive: true });
    mkdirSync(disk);
    symlinkSync(disk, join(dir, "member", "wal"), "junction");
    await openWithWal(dir);
    assert.ok(readdirSync(disk).some((name) => name.endsWith(".wal")));
    assert.ok(existsSync(join(dir, "member", "snap", "etclite", "store", "store.db")));
  });
});

describe("the first start after a reboot", { timeout: 120_000 }, () => {
  /** Returns a function that opens a directory whose database is from `earlierBoot` and has these faults. */
  async function dataWith(...faults: readonly string[]) {
    const dataDir = mkdtempSync(join(root, "reboot-"));
    const store = join(storesDirOf(dataDir), databaseNames[0]);
    await close(await open(dataDir));
    rmSync(store, { recursive: true });
    await createSmallStore(store);
    await editStore(store, ...faults);

    const logger = recordingLogger();
    const start = (options: OpenDataOptions) => openData(configFromObject({ dataDir }), logger, options);
    return { start, logger };
  }

  it("checks the database once, within `whileChecking`, and warns of an unreadable row", async () => {
    const { start, logger } = await dataWith(corruptRows.log);
    const advanced: boolean[] = [];
    const whileChecking: OpenDataOptions["whileChecking"] = async ({ progress, run }) => {
      const before = progress();
      await run();
      advanced.push(progress() > before);
    };

    const data = await start({ whileChecking });
    const isIntact = await data.stores.checkCurrent();
    await close(data);
    await close(await start({ whileChecking }));

    assert.equal(isIntact, false);
    assert.deepEqual(advanced, [true]);
    assert.ok(logger.lines.some(({ level, message }) => level === "warn" && /unreadable/.test(message)));
  });

  it("ends on its signal, and releases the directory", async () => {
    const { start } = await dataWith();
    const signal = AbortSignal.abort(new Error("stop"));
    await assert.rejects(start({ signal }), signal.reason);

    const data = await start({});
    await close(data);
    assert.deepEqual(data.stores.current.checkAtOpen, { kind: "intact" });
  });

  it("is not needed for `checkCurrent` to find an inconsistent database", async () => {
    const { start } = await dataWith(lostRows.cur);
    const data = await start({ boot: earlierBoot });
    assert.equal(await data.stores.checkCurrent().finally(() => close(data)), false);
  });
});
