/**
 * One case for each rule of the choice between copies that corruption-pairs.test.ts does not reach: a WAL
 * that starts at the first entry, other settings, and what a member or `utl repair` reports.
 */
import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import type { EtcdOptions } from "../../../src/embed/index.ts";
import { corruptText, segmentsOf, truncateWalAt, zeroTable } from "../../framework/corrupt-files.ts";
import { keysOf, MemberWithBackup, utl } from "./member-with-backup.ts";

const root = mkdtempSync(join(tmpdir(), "etclite-choice-"));
after(() => rmSync(root, { recursive: true, force: true }));
const slow = { timeout: 120_000 };

const keys = ["k1", "k2", "k3", "k4"];
const noBackup = { backupTo: "" };

/** A stopped member whose WAL starts at the first entry, and has lost the write of the last key. */
async function withShortWal(): Promise<MemberWithBackup> {
  const site = new MemberWithBackup(root);
  await site.write(keys);
  truncateWalAt(site.dataDir, "value of k4");
  return site;
}

async function keysAfterStart(site: MemberWithBackup, options?: EtcdOptions): Promise<string[]> {
  await using etcd = await site.start(options);
  return await keysOf(etcd);
}

function configFileOf({ dir, dataDir, backupTo }: MemberWithBackup): string {
  const file = join(dir, "etclite.yml");
  writeFileSync(file, JSON.stringify({ "data-dir": dataDir, "backup-to": backupTo }));
  return file;
}

describe("a short WAL that starts at the first entry", () => {
  for (const table of ["meta", "log"]) {
    it(
      `replaces a database without the table \`${table}\`, and the member reports the loss`,
      slow,
      async () => {
        const site = await withShortWal();
        await zeroTable(site.database, table);

        await using etcd = await site.start(noBackup);
        assert.deepEqual(await keysOf(etcd), ["k1", "k2", "k3"]);

        const metrics = await (await fetch(`${etcd.endpoint}/metrics`)).text();
        assert.match(metrics, /^etclite_problems\{.*kind="data-loss"/m);
      },
    );

    it(`replaces a database without the table \`${table}\` in \`utl repair --data-dir\``, slow, async () => {
      const site = await withShortWal();
      await zeroTable(site.database, table);

      assert.match(await utl("repair", "--data-dir", site.dataDir), /lost revisions: 5 to 5/);
      assert.deepEqual(await keysAfterStart(site, noBackup), ["k1", "k2", "k3"]);
    });
  }

  it("is not used while the backup, which may have more, is unreachable", slow, async () => {
    const site = await withShortWal();
    await zeroTable(site.database, "meta");

    const remount = site.unmountBackup();
    await assert.rejects(utl("repair", "--config-file", configFileOf(site)), /repair without the backup/);
    remount();

    assert.deepEqual(await keysAfterStart(site), keys);
  });
});

describe("a database that is about to replace a short WAL", () => {
  it("serves its intact rows if no copy is better", slow, async () => {
    const site = await withShortWal();
    site.corruptValue("k2");
    corruptText(segmentsOf(site.dataDir), "value of k2");

    await using etcd = await site.start(noBackup);
    for (const key of ["k1", "k3", "k4"])
      assert.equal((await etcd.client.kv.get(key))?.value, `value of ${key}`);
  });

  it("leaves the WAL unchanged if it cannot be loaded, whatever the settings", slow, async () => {
    const site = await withShortWal();
    corruptText(site.database, "clientURLs");
    const contentOfWal = () => segmentsOf(site.dataDir).map((segment) => readFileSync(segment));
    const before = contentOfWal();

    await assert.rejects(site.start({ ...noBackup, recovery: "manual" }), /store\.db/);
    assert.deepEqual(contentOfWal(), before);
  });
});

describe("`utl repair --config-file` without a WAL", () => {
  it("deletes no key that the backup has, and names the restore that keeps it", slow, async () => {
    const site = new MemberWithBackup(root);
    await site.write(keys);
    site.removeWalSegments();
    site.corruptValue("k2");

    const file = configFileOf(site);
    await assert.rejects(utl("repair", "--config-file", file), /etclite utl restore --replace/);
    await utl("restore", "--replace", "--config-file", file);
    assert.deepEqual(await keysAfterStart(site), keys);
  });

  it("deletes a corrupt key if the backup lacks more", slow, async () => {
    const site = new MemberWithBackup(root);
    await site.write(keys);
    await using etcd = await site.start(noBackup);
    await etcd.client.kv.put("k5", "value of k5");
    await etcd.close();

    site.removeWalSegments();
    site.corruptValue("k2");
    assert.match(await utl("repair", "--config-file", configFileOf(site)), /lost key: "k2"/);
  });
});
