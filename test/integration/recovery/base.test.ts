/** A single member whose WAL does not start at the first entry applies it after a recovery point. */
import assert from "node:assert/strict";
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { after, describe, it } from "node:test";
import type { EtcdOptions } from "../../../src/embed/index.ts";
import { jumpRevisions } from "../../../src/lib/ids.ts";
import type { BaseSource } from "../../../src/recovery/rebuild/base-source.ts";
import { withSiteIn } from "../../../src/recovery/rebuild/perform.ts";
import { buildFromBase } from "../../../src/recovery/rebuild/rebuild-member.ts";
import { surveyWal } from "../../../src/recovery/rebuild/survey-wal.ts";
import type { Backend } from "../../../src/storage/backend/backend.ts";
import { flipBit, segmentsOf } from "../../framework/corrupt-files.ts";
import { keysOf, MemberWithBackup, utl } from "./member-with-backup.ts";

const root = mkdtempSync(join(tmpdir(), "etclite-base-"));
after(() => rmSync(root, { recursive: true, force: true }));
const slow = { timeout: 120_000 };

/** Resolves with the revision. */
async function writeOffline(site: MemberWithBackup, key: string): Promise<number> {
  const remount = site.unmountBackup();
  const etcd = await site.start();
  try {
    return await etcd.client.kv.put(key, `value of ${key}`);
  } finally {
    await etcd.close();
    remount();
  }
}

async function keysAfterStart(site: MemberWithBackup, options?: EtcdOptions): Promise<string[]> {
  await using etcd = await site.start(options);
  return await keysOf(etcd);
}

const filesIn = (dir: string): string[] =>
  readdirSync(dir, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map(({ parentPath, name }) => join(parentPath, name));

describe("a member with `recovery: automatic`", () => {
  it("keeps the writes that only its WAL has, and repeats no revision", slow, async () => {
    const site = await MemberWithBackup.restored(root);
    const revision = await writeOffline(site, "c");
    site.zeroDatabaseHeader();

    await using etcd = await site.start();
    assert.deepEqual(await keysOf(etcd), ["a", "b", "c"]);
    assert.ok((await etcd.client.kv.put("d", "")) > revision + jumpRevisions / 2);
    assert.deepEqual(site.quarantined, []);
  });

  for (const [what, pathOf] of [
    ["file", (database: string) => database],
    ["directory", dirname],
  ] as const) {
    it(`does so if the ${what} of its database is gone`, slow, async () => {
      const site = await MemberWithBackup.restored(root);
      await writeOffline(site, "c");
      rmSync(pathOf(site.database), { recursive: true });
      assert.deepEqual(await keysAfterStart(site), ["a", "b", "c"]);
    });
  }

  it("starts from an earlier point if the last file of the backup is corrupt", slow, async () => {
    const site = await MemberWithBackup.restored(root);
    const known = new Set(filesIn(site.backupTo));
    await site.write(["c"]);
    await writeOffline(site, "d");

    const logFiles = filesIn(site.backupTo).filter((path) => !known.has(path) && path.includes("log"));
    assert.ok(logFiles.length > 0);
    for (const path of logFiles) flipBit(path, readFileSync(path).length >> 1);
    site.zeroDatabaseHeader();
    assert.deepEqual(await keysAfterStart(site), ["a", "b", "c", "d"]);
  });

  it("does not mix its WAL with what the backup has from before a rollback", slow, async () => {
    const site = await MemberWithBackup.restored(root);
    const rollBack = site.saveImage();
    await site.write(["other"]);
    rollBack();
    await writeOffline(site, "own");

    site.zeroDatabaseHeader();
    assert.deepEqual(await keysAfterStart(site), ["a", "b", "own"]);
  });

  it("keeps the entries of a WAL whose first frame is corrupt", slow, async () => {
    const site = await MemberWithBackup.restored(root);
    await writeOffline(site, "c");
    const [segment] = segmentsOf(site.dataDir);
    flipBit(segment!, 100);

    site.zeroDatabaseHeader();
    assert.deepEqual(await keysAfterStart(site), ["a", "b", "c"]);
  });

  it("changes nothing while the backup is unreachable", slow, async () => {
    const site = await MemberWithBackup.restored(root);
    await writeOffline(site, "c");
    site.zeroDatabaseHeader();

    const remount = site.unmountBackup();
    await assert.rejects(site.start(), /store\.db/);
    remount();
    assert.deepEqual(await keysAfterStart(site), ["a", "b", "c"]);
  });

  it("takes the writes that only its backup has", slow, async () => {
    const site = await MemberWithBackup.restored(root);
    const rollBack = site.saveImage();
    await site.write(["c"]);
    rollBack();

    site.zeroDatabaseHeader();
    assert.deepEqual(await keysAfterStart(site), ["a", "b", "c"]);
  });

  it("repairs itself without a backup", slow, async () => {
    const site = new MemberWithBackup(root);
    const withoutBackup = { backupTo: "" };
    {
      await using etcd = await site.start(withoutBackup);
      await etcd.client.kv.put("a", "");
    }

    site.zeroDatabaseHeader();
    assert.deepEqual(await keysAfterStart(site, withoutBackup), ["a"]);
  });
});

describe("the base of a single member", () => {
  it(
    "gets the committed writes before the rest of the WAL is loaded, except for rejected ones",
    slow,
    async () => {
      const member = new MemberWithBackup(root);
      await member.write(["a", "b", "c"]);
      await keysAfterStart(member);

      let base: Backend | undefined;
      const source: BaseSource = {
        name: "an empty database",
        async fetch(_wanted, staging) {
          base = await staging.createBackend();
          await base.sync();
          return base;
        },
      };

      let revisionAtLastRead: number | undefined;
      const withSite = withSiteIn({ dataDir: member.dataDir, walDir: undefined });
      await withSite(async (site) => {
        const { disk } = site.files;
        const open: typeof disk.open = (...args) => {
          revisionAtLastRead = base?.position.revision;
          return disk.open(...args);
        };
        const files = { ...site.files, disk: { ...disk, open } };

        const wal = (await surveyWal(files))!;
        const options = {
          wal,
          sources: [source],
          indexMin: 0,
          old: undefined,
          isEndConfirmed: false,
          accept() {},
        };
        await buildFromBase({ ...site, files, rejected: [wal.lastWriteIndex] }, options);
      });
      assert.equal(revisionAtLastRead, 3);
    },
  );
});

describe("`utl repair --config-file`", () => {
  it("does the same for a member that may not heal itself", slow, async () => {
    const site = await MemberWithBackup.restored(root);
    await writeOffline(site, "c");
    site.zeroDatabaseHeader();
    const manual = { recovery: "manual" } as const;
    await assert.rejects(site.start(manual), /store\.db/);

    const file = join(site.dir, "etclite.yml");
    writeFileSync(file, JSON.stringify({ "data-dir": site.dataDir, "backup-to": site.backupTo, ...manual }));
    const before = readFileSync(site.database);
    await utl("repair", "--config-file", file, "--dry-run");
    assert.deepEqual(readFileSync(site.database), before);

    assert.match(await utl("repair", "--config-file", file), /the backup/);
    assert.deepEqual(await keysAfterStart(site, manual), ["a", "b", "c"]);
  });
});
