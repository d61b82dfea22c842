import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { readCatalog } from "../catalog.ts";
import { planAutomaticRestore } from "../plan-restore.ts";
import { beginMs, link, TestBackup } from "../testing/test-backup.ts";
import { replacedFiles } from "./replaced-histories.ts";

const retentionMs = 100_000;
const replacing = (timeline: string, index: number) => ({
  retentionMs,
  epoch: { id: `after ${timeline}`, replaces: [link(timeline, index)] },
});

async function expired({ target }: TestBackup, own: string, observedMs = 1e9, isVerified = true) {
  const catalog = await readCatalog(target);
  const history = catalog.histories.find(({ tip }) => tip.id === own)!;
  const names: string[] = [];
  for await (const batch of replacedFiles(target, catalog, {
    policy: { retentionMs, snapshotsMax: 0 },
    own: { history, verified: isVerified ? history.snapshots.at(-1)!.name : undefined },
    wallMs: beginMs + 1e12,
    observedMs: () => observedMs,
  }))
    names.push(...batch);
  return names;
}

describe("replaced histories", () => {
  it("expire completely, and a restore chooses the current one wherever a run is interrupted", async () => {
    const backup = new TestBackup();
    const { target } = backup;
    const root = backup.timeline({ retentionMs }, "snapshot 10", "entries 11-20");
    backup.timeline({ parent: link(root, 20) }, "entries 21-22", "snapshot 22");
    const first = backup.timeline({ retentionMs, parent: link(root, 20) }, "entries 21-30", "snapshot 30");
    const second = backup.timeline(replacing(first, 30), "snapshot 31", "entries 32-60");
    const own = backup.timeline(replacing(second, 60), "snapshot 40");
    for (let name: string | undefined = ""; name !== undefined; [name] = await expired(backup, own)) {
      await target.remove(name);
      assert.equal(planAutomaticRestore(await readCatalog(target), "", undefined).history.tip.id, own, name);
    }
    assert.deepEqual(await target.directories(), [own]);
  });

  it("stay until the retention period has passed and the successor is verified", async () => {
    const backup = new TestBackup();
    const old = backup.timeline({ retentionMs }, "snapshot 10");
    const own = backup.timeline(replacing(old, 10), "snapshot 20", "snapshot 90");
    assert.deepEqual(await expired(backup, own, 29_000), []);
    assert.equal((await expired(backup, own, 31_000)).length, 2);
    assert.deepEqual(await expired(backup, own, 1e9, false), []);
    assert.deepEqual(await expired(backup, old), []);
  });

  it("stay if they have grown, or hide a history that is kept longer", async () => {
    for (const replacedAt of [20, 25]) {
      const backup = new TestBackup();
      const first = backup.timeline({ retentionMs: replacedAt === 25 ? 0 : retentionMs }, "snapshot 10");
      const second = backup.timeline(replacing(first, 10), "snapshot 20", "entries 21-25");
      assert.deepEqual(
        await expired(backup, backup.timeline(replacing(second, replacedAt), "snapshot 30")),
        [],
      );
    }
  });

  it("leave the files that a fork depends on", async () => {
    const backup = new TestBackup();
    const old = backup.timeline({ retentionMs }, "snapshot 10", "entries 11-20", "entries 21-30");
    const own = backup.timeline({ ...replacing(old, 30), parent: link(old, 20), log: "b" }, "entries 21-25");
    for (const name of await expired(backup, own)) await backup.target.remove(name);
    assert.deepEqual(await backup.windows(), ["10-25"]);
  });
});
