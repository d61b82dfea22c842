/** Data in a format or layout that this version does not know is rejected, and never repaired or replaced. */
import assert from "node:assert/strict";
import { mkdtempSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { eventually } from "../../src/lib/testing/eventually.ts";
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
  "a forced start": (site) => site.start({ forceNewCluster: true }),
  "utl check": ({ dataDir }) => utl("check", "--data-dir", dataDir),
  "utl repair": ({ dataDir }) => utl("repair", "--data-dir", dataDir),
  "utl defrag": ({ dataDir }) => utl("defrag", "--data-dir", dataDir),
};

/** Writes SQLite's `user_version`, and returns the previous one. */
function setFormat({ dataDir }: MemberWithBackup, format: number): number {
  const file = join(dataDir, "member", "snap", "etclite", "store", "store.db");
  const bytes = readFileSync(file);
  const previous = bytes.readUInt32BE(60);
  bytes.writeUInt32BE(format, 60);
  writeFileSync(file, bytes);
  return previous;
}

/** Opening a database creates SQLite's temporary files. */
const dataIn = ({ dir }: MemberWithBackup) =>
  Object.entries(filesIn(dir)).filter(([path]) => !/-(shm|wal)$|reserve$/.test(path));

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
