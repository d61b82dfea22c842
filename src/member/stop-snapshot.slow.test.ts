import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { after, describe, it } from "node:test";
import { databaseIn, occupantOf, snapDirIn, writeEtcdGuardFile } from "../datadir/etcd-guard-file.ts";
import { storesDirIn } from "../datadir/layout.ts";
import { type LogFields, silentLogger } from "../lib/logger.ts";
import { fileSystemOf } from "../runtime/disk/file-system.ts";
import { openSqliteBackend } from "../storage/backend/sqlite/sqlite-backend.ts";
import { HistoryBuilder } from "../storage/backend/testing/history-builder.ts";
import { type StopSnapshotLimits, saveStopSnapshot } from "./stop-snapshot.ts";

const root = mkdtempSync(join(tmpdir(), "etclite-stop-"));
after(() => rmSync(root, { recursive: true, force: true }));

const mebibyte = 1024 * 1024;
const patient = { timeoutMs: 600_000 };
const hasTmpfs = (await fileSystemOf("/dev/shm")) === "memory";

async function stoppedMember(inUseBytes = 0, parent = root) {
  const memberDir = mkdtempSync(join(parent, "member-"));
  const storesDir = storesDirIn(memberDir);
  mkdirSync(storesDir, { recursive: true });
  await writeEtcdGuardFile(memberDir);

  const store = await openSqliteBackend({ dir: join(storesDir, "store"), sync: false });
  await store.write(new HistoryBuilder().put("large", "v".repeat(3 * mebibyte)).memtable());
  await store.close();

  const backend = { sizes: () => ({ totalBytes: inUseBytes, inUseBytes }) };
  const reasons: unknown[] = [];
  const logger = {
    ...silentLogger,
    info() {},
    warn: (_message: string, fields?: LogFields) => void reasons.push(fields?.reason),
  };
  return {
    backend,
    databaseFile: store.file,
    isComplete: true,
    memberId: "1",
    memberDir,
    storesDir,
    walDir: storesDir,
    logger,
    reasons,
  };
}

async function assertKeepsGuard(
  member: Awaited<ReturnType<typeof stoppedMember>>,
  limits: Partial<StopSnapshotLimits>,
  reason: RegExp,
) {
  await saveStopSnapshot(member, { ...patient, ...limits });
  assert.match(member.reasons.join(), reason);
  assert.equal(await occupantOf(member.memberDir), "guard");
  assert.deepEqual(readdirSync(member.storesDir), ["store"]);
}

describe("the snapshot at a stop", () => {
  it("replaces the guard if it fits", async () => {
    const member = await stoppedMember(10 * mebibyte);
    await saveStopSnapshot(member, { ...patient, freeBytes: async () => 16 * mebibyte });
    assert.equal(await occupantOf(member.memberDir), "snapshot");
  });

  it("leaves the space for a repair", async () => {
    const limits = { freeBytes: async () => 15 * mebibyte };
    await assertKeepsGuard(await stoppedMember(10 * mebibyte), limits, /of free disk space/);

    // A member stops for a repair only if it could delete keys afterwards.
    const member = await stoppedMember();
    member.backend.sizes = () => ({ totalBytes: 0, inUseBytes: 0, deletionBytes: 10 * mebibyte });
    await assertKeepsGuard(member, limits, /of free disk space/);
  });

  it("takes no more of a tmpfs than the memory limit leaves", { skip: !hasTmpfs && "no tmpfs" }, async () => {
    const member = await stoppedMember(10 * mebibyte, "/dev/shm");
    try {
      await assertKeepsGuard(member, { memoryBytes: () => 12 * mebibyte }, /of memory on this tmpfs/);
      await saveStopSnapshot(member, patient);
      assert.equal(await occupantOf(member.memberDir), "snapshot");
    } finally {
      rmSync(member.memberDir, { recursive: true });
    }
  });

  it("is not attempted for a large database", async () => {
    await assertKeepsGuard(await stoppedMember(1024 * mebibyte), {}, /would take too long/);
  });

  it("is not taken of a database that lacks acknowledged writes", async () => {
    await assertKeepsGuard({ ...(await stoppedMember()), isComplete: false }, {}, /lacks entries/);
  });

  it("is not taken of a database that is known to be corrupt", async () => {
    const alarm = { records: [{ event: "detected", error: "a row fails its checksum" }] };
    for (const finding of [{ checkAtOpen: { kind: "unreadable" } }, { corruptionJournal: alarm }]) {
      const member = await stoppedMember();
      Object.assign(member.backend, finding);
      await assertKeepsGuard(member, {}, /is corrupt/);
    }
  });

  it("leaves no sign of an open database while it reads that", {
    skip: process.platform === "win32" && "cannot remove open files",
  }, async () => {
    const member = await stoppedMember();
    const files = () => readdirSync(dirname(member.databaseFile)).sort();
    const before = { files: files(), content: readFileSync(member.databaseFile) };

    let during: string[] = [];
    const freeBytes = async () => {
      during = files();
      return Number.POSITIVE_INFINITY;
    };
    await saveStopSnapshot(member, { ...patient, freeBytes });

    assert.equal(await occupantOf(member.memberDir), "snapshot");
    assert.deepEqual([during, files()], [before.files, before.files]);
    assert.ok(readFileSync(member.databaseFile).equals(before.content));
  });

  it("is given up before its timeout if it is too slow to finish", async () => {
    // Each chunk takes a second, and no timer ever fires.
    let nowMs = 0;
    const clock = { monotonicMs: () => (nowMs += 1000), after: () => ({ cancel() {} }) };
    await assertKeepsGuard(await stoppedMember(), { clock, timeoutMs: 5000 }, /takes more than 5s/);
  });

  it("does not wait for a disk that hangs", async () => {
    const limits = { timeoutMs: 1, freeBytes: () => new Promise<number>(() => {}) };
    // Unlike a real disk, neither that promise nor the timeout keeps the event loop alive.
    const alive = setInterval(() => {}, 1000);
    await assertKeepsGuard(await stoppedMember(), limits, /takes more than 1ms/).finally(() =>
      clearInterval(alive),
    );
  });

  it("keeps a file that someone has put in the place of the guard", async () => {
    const member = await stoppedMember();
    const backup = Buffer.alloc(20_000, "backup");
    writeFileSync(databaseIn(member.memberDir), backup);

    await saveStopSnapshot(member, patient);
    const snap = snapDirIn(member.memberDir);
    const quarantine = readdirSync(snap).find((name) => name.startsWith("lost-"));
    assert.ok(readFileSync(join(snap, quarantine!, "db")).equals(backup));
    assert.equal(await occupantOf(member.memberDir), "snapshot");
  });
});
