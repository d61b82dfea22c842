import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { it } from "node:test";
import { SmallDisk } from "../../test/framework/cluster/small-disk.ts";
import { databaseIn, snapDirIn } from "./etcd-guard-file.ts";
import { restoreGuard } from "./restore-guard.ts";
import { type DataIdentity, stopSnapshotHeader } from "./stop-snapshot-header.ts";

const isRoot = process.platform === "linux" && process.getuid?.() === 0;

it("on a full disk, empties the member's own snapshot and keeps any other", {
  skip: !isRoot && "needs root",
}, async (t) => {
  const member = mkdtempSync(join(tmpdir(), "etclite-guard-"));
  const disk = await SmallDisk.mount(member, 1024 * 1024);
  t.after(() => disk.discard().then(() => rmSync(member, { recursive: true })));

  const dataOf = (storeId: string) =>
    ({ storeId, position: { appliedIndex: 7, appliedTerm: 2, revision: 3 } }) as DataIdentity;
  const snapshot = Buffer.concat([stopSnapshotHeader("1", dataOf("own")), Buffer.alloc(20_000, 1)]);
  mkdirSync(snapDirIn(member));
  const fillWithSnapshot = async () => {
    await disk.free();
    writeFileSync(databaseIn(member), snapshot);
    await disk.fill(0);
  };

  await fillWithSnapshot();
  assert.equal(await restoreGuard(member, dataOf("own")), undefined);
  assert.equal(statSync(databaseIn(member)).size, 0);

  await fillWithSnapshot();
  const quarantine = await restoreGuard(member, dataOf("another"));
  assert.ok(readFileSync(join(quarantine!, "db")).equals(snapshot));
  // Entry points take a member without that file for one that has never joined.
  assert.equal(statSync(databaseIn(member)).size, 0);
});
