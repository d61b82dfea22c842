/** `utl repair` on a database whose rows are intact, but do not match its seal. */

import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, it } from "node:test";
import { jumpRevisions } from "../../../src/lib/ids.ts";
import { sqliteDriver } from "../../../src/runtime/sqlite/sqlite-driver.ts";
import { timesBucket } from "../../../src/state/persistence/revision-times.ts";
import { databaseOf } from "../../framework/corrupt-files.ts";
import { keysOf, MemberWithBackup, utl } from "./member-with-backup.ts";

const root = mkdtempSync(join(tmpdir(), "etclite-doubtful-"));
after(() => rmSync(root, { recursive: true, force: true }));
const slow = { timeout: 120_000 };

/**
 * A stopped member that lacks rows of `meta`. It was restored, so its WAL does not start at the first entry.
 */
async function withStaleMeta(): Promise<MemberWithBackup> {
  const site = new MemberWithBackup(root);
  await site.write(["k1"]);
  rmSync(site.dataDir, { recursive: true });
  await site.write(["k2"]);

  const db = (await sqliteDriver()).open(databaseOf(site.dataDir), { readOnly: false });
  db.exec(`DELETE FROM meta WHERE bucket = '${timesBucket}'`);
  db.close();
  return site;
}

it("installs the rows with a warning and a revision bump if there is no other copy", slow, async () => {
  const site = await withStaleMeta();
  const text = await utl("repair", "--data-dir", site.dataDir);
  assert.match(text, /^may be wrong: users, roles, leases and members/m);
  assert.doesNotMatch(text, /no data was lost/);

  const [, revision, before] = /revision (\d+); before: (\d+)/.exec(text)!;
  assert.ok(Number(revision) >= Number(before) + jumpRevisions, text);

  await using etcd = await site.start({ backupTo: "" });
  assert.deepEqual(await keysOf(etcd), ["k1", "k2"]);
});

it("prefers a backup that the WAL continues", slow, async () => {
  const { dir, dataDir, backupTo } = await withStaleMeta();
  const file = join(dir, "etclite.yml");
  writeFileSync(file, JSON.stringify({ "data-dir": dataDir, "backup-to": backupTo }));

  const text = await utl("repair", "--config-file", file);
  assert.doesNotMatch(text, /intact rows|may be wrong/);
});
