/** Data in a format or layout that this version does not know is rejected, and never repaired or replaced. */
import assert from "node:assert/strict";
import { mkdtempSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { crc32 } from "node:zlib";
import { decodeJoinToken } from "../../src/cmd/init/join-token.ts";
import { crc32c } from "../../src/lib/crc32c.ts";
import { encodeState } from "../../src/lib/state-file.ts";
import { eventually } from "../../src/lib/testing/eventually.ts";
import { sqliteDriver } from "../../src/runtime/sqlite/sqlite-driver.ts";
import { segmentName } from "../../src/storage/wal/segment-name.ts";
import { encodeChecked, parseSecretFile } from "../../src/transport/tls/cluster-secret.ts";
import { databaseOf, segmentsOf } from "../framework/corrupt-files.ts";
import { keysOf, MemberWithBackup, utl } from "../integration/recovery/member-with-backup.ts";

const root = mkdtempSync(join(tmpdir(), "etclite-unknown-format-"));
after(() => rmSync(root, { recursive: true, force: true }));

const limits = { timeout: 120_000 };

function filesIn(dir: string): Record<string, string> {
  const files = readdirSync(dir, { recursive: true, withFileTypes: true }).filter((entry) => entry.isFile());
  const paths = files.map(({ parentPath, name }) => join(parentPath, name));
  return Object.fromEntries(paths.map((path) => [path, readFileSync(path, "base64")]));
}

const uses: Record<string, (site: MemberWithBackup) => Promise<unknown>> = {
  "a member that would recover from its backup": (site) => site.start({ recovery: "automatic" }),
  "a member that leaves its recovery to an operator": (site) => site.start({ recovery: "manual" }),
  "a member without recovery": (site) => site.start({ recovery: "off" }),
  "a member that would rejoin its cluster": (site) => site.start({ initialClusterState: "auto" }),
  "a forced start": (site) => site.start({ forceNewCluster: true }),
  "utl check": ({ dataDir }) => utl("check", "--data-dir", dataDir),
  "utl repair": ({ dataDir }) => utl("repair", "--data-dir", dataDir),
  "utl defrag": ({ dataDir }) => utl("defrag", "--data-dir", dataDir),
};

/** Writes SQLite's `user_version`, and returns the previous one. */
function setFormat({ dataDir }: MemberWithBackup, format: number): number {
  const file = databaseOf(dataDir);
  const bytes = readFileSync(file);
  const previous = bytes.readUInt32BE(60);
  bytes.writeUInt32BE(format, 60);
  writeFileSync(file, bytes);
  return previous;
}

const latestSegment = ({ dataDir }: MemberWithBackup): string => segmentsOf(dataDir).at(-1)!;

/** Returns the segment with version 2 in its header, and a matching checksum. */
function inLaterFormat(segment: string): Buffer {
  const bytes = readFileSync(segment);
  bytes.writeUInt32LE(2, 8);
  bytes.writeUInt32LE(crc32c(bytes.subarray(0, 60)), 60);
  return bytes;
}

/** Opening a database creates SQLite's temporary files, and a start rewrites its lock and its record. */
const dataIn = ({ dir }: MemberWithBackup) =>
  Object.entries(filesIn(dir)).filter(([path]) => !/-(shm|wal)$|reserve$|lock\.pid$|holder$/.test(path));

async function assertAllRejected(site: MemberWithBackup, expected: RegExp): Promise<void> {
  const before = dataIn(site);
  for (const [name, use] of Object.entries(uses)) {
    await assert.rejects(use(site), expected, name);
    assert.deepEqual(dataIn(site), before, name);
  }
}

describe("a data directory", () => {
  it("is rejected if its database has a lower or a higher format", limits, async () => {
    const site = new MemberWithBackup(root);
    await site.write(["kept"]);
    const current = setFormat(site, 0);

    for (const format of [current - 1, current + 1]) {
      setFormat(site, format);
      await assertAllRejected(site, /unsupported database format.*use the version of etclite that wrote it/);
    }

    setFormat(site, current);
    await using etcd = await site.start();
    assert.deepEqual(await keysOf(etcd), ["kept"]);
  });

  it("is rejected if a database of another format was copied while it was open", limits, async () => {
    const site = new MemberWithBackup(root);
    await site.write(["kept"]);
    const etcd = await site.start();
    await etcd.client.kv.put("later", "1");
    const restoreImage = site.saveImage();
    await etcd[Symbol.asyncDispose]();
    restoreImage();

    // The header may also be in the -wal file.
    rmSync(`${site.database}-wal`);
    setFormat(site, 8);

    await assertAllRejected(site, /(?<!corrupt.*)unsupported database format 8(?!.*corrupt)/s);
  });

  it("is rejected if the later format is only in the -wal file", limits, async () => {
    for (const migration of ["ALTER TABLE meta RENAME TO later_meta", "DELETE FROM meta"]) {
      const site = new MemberWithBackup(root);
      await site.write(["kept"]);
      const db = (await sqliteDriver()).open(site.database, { readOnly: false });
      db.exec(migration);
      db.exec("PRAGMA user_version = 8");
      const restoreImage = site.saveImage();
      db.close();
      restoreImage();

      const wal = readFileSync(`${site.database}-wal`);
      await assertAllRejected(site, /unsupported database format 8/);
      assert.deepEqual(readFileSync(`${site.database}-wal`), wal);
    }
  });

  const laterWal = /\.wal has format 2, .*use the version of etclite that wrote it/;

  it("is rejected if its WAL has a later format, even if the database seems corrupt", limits, async () => {
    const site = new MemberWithBackup(root);
    await site.write(["kept"]);
    writeFileSync(latestSegment(site), inLaterFormat(latestSegment(site)));
    await assertAllRejected(site, laterWal);

    site.zeroDatabaseHeader();
    await assertAllRejected(site, laterWal);
  });

  it("is rejected if a segment that a start would delete unread has a later format", limits, async () => {
    const site = new MemberWithBackup(root);
    await site.write(["kept"]);
    // The WAL of a repair leaves a gap in the sequence.
    await utl("repair", "--data-dir", site.dataDir);
    const detached = join(site.dataDir, "member", "wal", segmentName(0, 1).name);
    writeFileSync(detached, inLaterFormat(latestSegment(site)));

    await assertAllRejected(site, laterWal);
  });

  it("is recovered if the WAL's version fails its checksum", limits, async () => {
    const site = new MemberWithBackup(root);
    await site.write(["kept"]);
    writeFileSync(latestSegment(site), readFileSync(latestSegment(site)).fill(2, 8, 9));

    await assert.rejects(utl("check", "--data-dir", site.dataDir), /segment header checksum mismatch/);
    await using etcd = await site.start();
    assert.deepEqual(await keysOf(etcd), ["kept"]);
  });

  it("is rejected if a small file has a version, unless that fails its checksum", limits, async () => {
    const site = new MemberWithBackup(root);
    await site.write(["kept"]);
    const pathOf = (name: string) => join(site.dataDir, "member", "snap", "etclite", name);
    const later = encodeState({ version: 2 });

    for (const name of [
      "bootstrap.json",
      "history.json",
      "solo.json",
      "backup-position",
      "shared-log.json",
    ]) {
      writeFileSync(pathOf(name), later);
      await assertAllRejected(site, new RegExp(`${name} has format 2, .*use the version of etclite`));
      rmSync(pathOf(name));
    }

    writeFileSync(pathOf("history.json"), later.replace('"version":2', '"version":3'));
    await using etcd = await site.start();
    assert.deepEqual(await keysOf(etcd), ["kept"]);
  });

  it(
    "is rejected while its database, or any file that describes it, is directly in member",
    limits,
    async () => {
      const site = new MemberWithBackup(root);
      await site.write(["kept"]);
      const member = join(site.dataDir, "member");
      const stores = join(member, "snap", "etclite");
      const remedy = /has an unsupported layout.*move everything except snap, wal and lock into .*etclite/;

      for (const names of [readdirSync(stores), ["store"], ["id"], ["backup-position"]]) {
        for (const name of names) renameSync(join(stores, name), join(member, name));
        await assertAllRejected(site, remedy);
        for (const name of names) renameSync(join(member, name), join(stores, name));
      }

      await using etcd = await site.start();
      assert.deepEqual(await keysOf(etcd), ["kept"]);
    },
  );
});

describe("a backup in an unknown format", () => {
  const rejection = /has format 3, .*use the version of etclite that wrote it/;

  async function siteWithBackup(): Promise<MemberWithBackup> {
    const site = new MemberWithBackup(root);
    await site.write(["old"]);
    for (const path of Object.keys(filesIn(site.backupTo))) {
      if (!path.endsWith("timeline.json")) continue;
      writeFileSync(path, JSON.stringify({ ...JSON.parse(readFileSync(path, "utf8")), version: 3 }));
    }
    return site;
  }

  it("is not restored, by an empty member or by an operator", limits, async () => {
    const site = await siteWithBackup();
    rmSync(site.dataDir, { recursive: true });
    const before = filesIn(site.backupTo);

    await assert.rejects(site.start(), rejection);
    await assert.rejects(utl("restore", "--from", site.backupTo, "--data-dir", site.dataDir), rejection);
    assert.deepEqual(filesIn(site.backupTo), before);
  });

  it("is not restored in part if only its entries have that format", limits, async () => {
    const site = new MemberWithBackup(root);
    await site.write(["first"]);
    await site.write(["second"]);
    for (const path of Object.keys(filesIn(site.backupTo)).filter((path) => path.includes("entries-"))) {
      const bytes = readFileSync(path).fill(3, 8, 9);
      bytes.writeUInt32LE(crc32(bytes.subarray(0, -4)), bytes.length - 4);
      writeFileSync(path, bytes);
    }
    rmSync(site.dataDir, { recursive: true });
    const before = filesIn(site.backupTo);

    await assert.rejects(site.start(), rejection);
    await assert.rejects(utl("restore", "--from", site.backupTo, "--data-dir", site.dataDir), rejection);
    assert.deepEqual(filesIn(site.backupTo), before);
  });

  it("is not continued by a member, which serves and logs the way out", limits, async () => {
    const site = await siteWithBackup();
    const before = filesIn(site.backupTo);
    const lines: string[] = [];

    await using etcd = await site.start({ onLog: (line) => lines.push(line) });
    await etcd.client.kv.put("new", "1");
    const isFromWriter = (line: string) => line.includes("failed to back up") && rejection.test(line);
    await eventually("the writer has failed", async () => lines.some(isFromWriter));
    assert.deepEqual(await keysOf(etcd), ["new", "old"]);
    assert.deepEqual(filesIn(site.backupTo), before);
  });
});

describe("a line of text in a later format", () => {
  const rejection = /has format 2, .*use the version of etclite that wrote it/;
  const lineWith = (prefix: string) => encodeChecked(prefix, new Uint8Array(32));

  it("is rejected as a join token", () => {
    assert.throws(() => decodeJoinToken(lineWith("etclite-join-2:")), rejection);
    assert.throws(() => decodeJoinToken(lineWith("etclite-secret-2:")), /expected a join token/);
  });

  it("is rejected in a secret file", () => {
    for (const prefix of ["etclite-secret-2:", "etclite-rotation-2:"])
      assert.throws(() => parseSecretFile(lineWith(prefix), "the file"), rejection);
  });
});
