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
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import type { RaftIndex } from "../../lib/ids.ts";
import { silentLogger } from "../../lib/testing/silent-logger.ts";
import { nodeDisk } from "../../runtime/disk/disk.ts";
import { openBackend } from "../../storage/backend/open.ts";
import { databaseBytes } from "../../storage/bbolt/testing/random-database.ts";
import { openWal } from "../../storage/wal/open.ts";
import { isEtcdMember } from "../etcd-guard-file.ts";
import { resolveDataPaths } from "../layout.ts";
import { createEtcdDir, etcdMetadata } from "../testing/etcd-dir.ts";
import { importInPlace } from "./import-in-place.ts";

const root = mkdtempSync(join(tmpdir(), "etclite-in-place-"));
after(() => rmSync(root, { recursive: true, force: true }));
const logger = silentLogger;
/** In milliseconds. Each test performs many fsyncs. */
const timeout = 60_000;

/** The Raft snapshot file that records the database's position. */
const raftSnapshot = "0000000000000002-0000000000000005.snap";

const etcdDir = (name: string): Promise<string> => createEtcdDir(join(root, name));

/** Asserts that the directory was converted completely and has the guard file. */
async function assertConverted(dir: string, walDir?: string): Promise<void> {
  const { stores, log } = await resolveDataPaths(dir, walDir);
  const backend = await openBackend({ kind: "sqlite", dir: join(stores, "store") });
  assert.equal(Number(backend.position.appliedIndex), 5);
  assert.equal(Number(backend.position.revision), 3);
  await backend.close();
  const { wal, contents } = await openWal({ dir: log, metadata: new Uint8Array(0) }, 5 as RaftIndex);
  assert.deepEqual(contents.metadata, etcdMetadata);
  assert.deepEqual(
    contents.entries.map(({ index }) => Number(index)),
    [6],
  );
  assert.deepEqual(contents.snapshot?.confState.voters, [42n]);
  await wal.close();
  assert.match(readFileSync(databaseOf(dir), "latin1"), /^This is an etclite data directory/);
}

const databaseOf = (dir: string): string => join(dir, "member", "snap", "db");

/** Returns the contents of all files under `dir`, by relative path. */
function filesIn(dir: string): Map<string, string> {
  const names = readdirSync(dir, { recursive: true, encoding: "utf8" }).sort();
  const files = names.filter((name) => statSync(join(dir, name)).isFile());
  return new Map(files.map((name) => [name, readFileSync(join(dir, name), "latin1")]));
}

describe("an etcd data directory", () => {
  it("is converted in place, preserving etcd's files", { timeout }, async () => {
    const dir = await etcdDir("plain");
    const before = filesIn(dir);
    await importInPlace(dir, undefined, logger);
    assert.deepEqual(readdirSync(join(dir, "member")).sort(), ["snap", "wal"]);
    assert.deepEqual(readdirSync(join(dir, "member", "snap")).sort(), [
      raftSnapshot,
      "db",
      "db.etcd",
      "etclite",
    ]);
    await assertConverted(dir);
    await importInPlace(dir, undefined, logger); // a second call changes nothing
    await assertConverted(dir);
    // Follow the rollback instructions in the guard file.
    for (const name of ["snap/etclite", "wal/etclite"])
      rmSync(join(dir, "member", name), { recursive: true });
    renameSync(`${databaseOf(dir)}.etcd`, databaseOf(dir));
    assert.deepEqual(filesIn(dir), before);
  });

  it("keeps its WAL in --wal-dir", { timeout }, async () => {
    const dir = await etcdDir("apart");
    const walDir = join(root, "apart-wal");
    renameSync(join(dir, "member", "wal"), walDir);
    const before = filesIn(walDir);
    await importInPlace(dir, walDir, logger);
    await assertConverted(dir, walDir);
    const after = filesIn(walDir);
    for (const [name, bytes] of before) assert.equal(after.get(name), bytes);
    assert.deepEqual(readdirSync(join(dir, "member")).sort(), ["snap"]);
  });

  it("keeps the backend and the WAL on their symlinked disks", { timeout }, async () => {
    const dir = await etcdDir("linked");
    const disk = join(root, "disk");
    for (const [name, to] of [
      ["member/wal", "log"],
      ["member/snap", "database"],
      ["member", "member"],
    ] as const) {
      mkdirSync(disk, { recursive: true });
      renameSync(join(dir, name), join(disk, to));
      // On Windows, junctions need no privileges.
      symlinkSync(join(disk, to), join(dir, name), "junction");
    }
    await importInPlace(dir, undefined, logger);
    await assertConverted(dir);
    assert.ok(existsSync(join(disk, "database", "etclite", "store", "store.db")));
    assert.equal(readdirSync(join(disk, "log", "etclite")).length, 1);
    assert.deepEqual(readdirSync(join(disk, "member")).sort(), ["snap", "wal"]);
  });

  it("is intact in one of the two formats wherever a conversion is interrupted", {
    timeout: 2 * timeout,
  }, async () => {
    const made = await etcdDir("stopped");
    const before = filesIn(made);
    const ends = new Set<string>();
    for (let changes = 0, done = false; !done; changes++) {
      const dir = join(root, `stopped-${changes}`);
      cpSync(made, dir, { recursive: true });
      const restart = stopDiskAfter(changes);
      done = await importInPlace(dir, undefined, logger).then(
        () => true,
        () => false,
      );
      restart();
      if (await isEtcdMember(join(dir, "member"))) {
        const after = filesIn(dir);
        for (const [name, bytes] of before)
          assert.equal(after.get(name), bytes, `${name} after ${changes} changes`);
        ends.add("etcd's");
      } else ends.add(done ? "done" : "etclite");
      await importInPlace(dir, undefined, logger);
      await assertConverted(dir);
      assert.deepEqual(readdirSync(join(dir, "member", "snap")).sort(), [
        raftSnapshot,
        "db",
        "db.etcd",
        "etclite",
      ]);
      rmSync(dir, { recursive: true });
    }
    assert.deepEqual([...ends], ["etcd's", "etclite", "done"]);
  });

  it("has leftovers removed durably before the import marker", { timeout }, async () => {
    const dir = await etcdDir("left");
    const member = join(dir, "member");
    for (const name of ["snap/etclite/store", "wal/etclite"])
      mkdirSync(join(member, name), { recursive: true });
    writeFileSync(`${databaseOf(dir)}.importing`, "");
    const { remove, syncDir } = nodeDisk;
    /** The directory entries that would survive a power failure. */
    const onDisk = new Map(
      [join(member, "snap", "etclite"), join(member, "wal")].map((path) => [path, readdirSync(path)]),
    );
    let found: string[] | undefined;
    nodeDisk.syncDir = async (path) => {
      await syncDir(path);
      if (onDisk.has(path)) onDisk.set(path, readdirSync(path));
    };
    nodeDisk.remove = async (path) => {
      if (path.endsWith(".importing")) found ??= [...onDisk.values()].flat();
      await remove(path);
    };
    try {
      await importInPlace(dir, undefined, logger);
    } finally {
      Object.assign(nodeDisk, { remove, syncDir });
    }
    assert.deepEqual(found?.filter((name) => !name.endsWith(".wal")).sort(), []);
    await assertConverted(dir);
  });

  it("is converted again without overwriting an earlier preserved database", { timeout }, async () => {
    const dir = await etcdDir("twice");
    writeFileSync(`${databaseOf(dir)}.etcd`, "earlier");
    await importInPlace(dir, undefined, logger);
    await assertConverted(dir);
    assert.equal(readFileSync(`${databaseOf(dir)}.etcd`, "latin1"), "earlier");
    assert.ok(existsSync(`${databaseOf(dir)}.etcd.2`));
  });

  it("is rejected and unchanged if its WAL is corrupt", { timeout }, async () => {
    const dir = await etcdDir("corrupt");
    const [name] = readdirSync(join(dir, "member", "wal"));
    writeFileSync(join(dir, "member", "wal", name!), new Uint8Array(100).fill(9));
    const before = filesIn(dir);
    await assert.rejects(importInPlace(dir, undefined, logger), /^Error|EtcdWalError/);
    assert.deepEqual(filesIn(dir), before);
  });

  it("keeps quarantined data if its import fails", { timeout }, async () => {
    const dir = await etcdDir("quarantine");
    const kept = join(dir, "member", "snap", "etclite", "lost-20261223T190000Z");
    mkdirSync(kept, { recursive: true });
    rmSync(join(dir, "member", "wal"), { recursive: true });
    await assert.rejects(importInPlace(dir, undefined, logger), /no etcd WAL/);
    assert.ok(existsSync(kept));
  });

  it("is rejected and unchanged if its WAL is missing", async () => {
    const dir = await etcdDir("elsewhere");
    renameSync(join(dir, "member", "wal"), join(dir, "..", "elsewhere-wal"));
    const before = filesIn(dir);
    await assert.rejects(importInPlace(dir, undefined, logger), /no etcd WAL in .*wal: .*--wal-dir/);
    assert.deepEqual(filesIn(dir), before);
  });

  it("has its database moved aside if etcd never became a member", async () => {
    const dir = join(root, "unused");
    const member = join(dir, "member");
    mkdirSync(join(member, "snap"), { recursive: true });
    const row = { key: Buffer.from("storageVersion"), value: Buffer.from("3.6.0") };
    writeFileSync(join(member, "snap", "db"), databaseBytes([{ name: "meta", rows: [row] }]));
    await importInPlace(dir, undefined, logger);
    assert.deepEqual(readdirSync(member), ["snap"]);
    assert.ok(!(await isEtcdMember(member)));
    // With a WAL, etcd counts as a member, so the error is reported.
    renameSync(`${databaseOf(dir)}.etcd`, databaseOf(dir));
    mkdirSync(join(member, "wal"));
    writeFileSync(join(member, "wal", "0000000000000000-0000000000000000.wal"), "");
    await assert.rejects(importInPlace(dir, undefined, logger), /no metadata record/);
    assert.ok(await isEtcdMember(member));
  });

  it("has its database moved aside if etcd was killed while creating it", async () => {
    const dir = join(root, "empty");
    mkdirSync(join(dir, "member", "snap"), { recursive: true });
    writeFileSync(databaseOf(dir), "");
    await importInPlace(dir, undefined, logger);
    assert.ok(!(await isEtcdMember(join(dir, "member"))));
  });

  it("names only the directories that have etclite's data", { timeout }, async () => {
    for (const own of ["snap", "wal"]) {
      const dir = await etcdDir(`mixed-${own.length}`);
      const path = join(dir, "member", own, "etclite");
      mkdirSync(join(path, "store.2"), { recursive: true });

      const namesPath = ({ message }: Error) => message.includes(`of both etclite (${path}) and etcd`);
      await assert.rejects(importInPlace(dir, undefined, logger), namesPath);
    }
  });

  it("attributes etclite's WAL to etclite if only the database is etcd's", { timeout }, async () => {
    const dir = await etcdDir("copied-snapshot");
    const stores = join(dir, "member", "snap", "etclite");
    const wal = join(dir, "member", "wal");
    mkdirSync(join(stores, "store"), { recursive: true });
    rmSync(wal, { recursive: true });
    mkdirSync(wal);
    writeFileSync(join(wal, "owner"), "");

    const expected = `of both etclite (${stores}, ${wal}) and etcd (${databaseOf(dir)}):`;
    const namesOwners = ({ message }: Error) => message.includes(expected);
    await assert.rejects(importInPlace(dir, undefined, logger), namesOwners);
  });

  it("does not replace existing etclite data", { timeout }, async () => {
    const dir = await etcdDir("mixed");
    const member = join(dir, "member");
    mkdirSync(join(member, "snap", "etclite", "store"), { recursive: true });
    await assert.rejects(importInPlace(dir, undefined, logger), /contains data of both etclite .* and etcd/);
    assert.deepEqual(readdirSync(member).sort(), ["snap", "wal"]);
    // An etcd that failed at startup left no data to conflict with. etclite's WAL may be in a separate
    // directory.
    const walDir = join(root, "mixed-wal");
    renameSync(join(member, "wal"), walDir);
    writeFileSync(databaseOf(dir), databaseBytes([{ name: "meta", rows: [] }]));
    await importInPlace(dir, walDir, logger);
    assert.ok(!(await isEtcdMember(member)));
    assert.deepEqual(readdirSync(member).sort(), ["snap"]);
  });
});

/**
 * Allows `changes` disk modifications and then fails every call, as if the process were killed. Returns a
 * function that restores the disk.
 */
function stopDiskAfter(changes: number): () => void {
  const real = { ...nodeDisk };
  let left = changes;
  for (const [name, call] of Object.entries(real)) {
    const counted = async (...argv: unknown[]): Promise<unknown> => {
      if (name !== "list" && argv[1] !== "read") left--;
      if (left < 0) throw new Error("stopped");
      return (call as (...argv: unknown[]) => Promise<unknown>)(...argv);
    };
    Object.assign(nodeDisk, { [name]: counted });
  }
  return () => void Object.assign(nodeDisk, real);
}
