import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { readCatalog } from "./catalog.ts";
import { withoutReplaced } from "./histories.ts";
import { planAutomaticRestore } from "./plan-restore.ts";
import { removeHistory, replacedHistories } from "./replaced-histories.ts";
import { BackupTargetError } from "./target.ts";
import { link, TestBackup } from "./testing/test-backup.ts";

const replacing = (timeline: string, index: number) => ({
  generation: { id: `after ${timeline}`, replaces: [link(timeline, index)] },
});

const listed = async ({ target }: TestBackup) => replacedHistories(await readCatalog(target));
const tipsOf = async (backup: TestBackup) => (await listed(backup)).map(({ history }) => history.tip.id);
const sizeOf = ({ target }: TestBackup) => Buffer.concat([...target.files.values()]).length;

async function removeAll(backup: TestBackup): Promise<void> {
  for (const replaced of await listed(backup)) await removeHistory(backup.target, replaced);
}

/** Two restores in a row. The first history has a duplicate. */
function twiceRestored() {
  const backup = new TestBackup();
  const root = backup.timeline({}, "snapshot 10", "entries 11-20");
  backup.timeline({ parent: link(root, 20) }, "entries 21-22", "snapshot 22");
  const first = backup.timeline({ parent: link(root, 20) }, "entries 21-30", "snapshot 30");
  const second = backup.timeline(replacing(first, 30), "snapshot 31", "entries 32-60");
  const own = backup.timeline(replacing(second, 60), "snapshot 40");
  return { backup, first, second, own };
}

describe("replaced histories", () => {
  it("are listed oldest first, with the space that their removal frees", async () => {
    const { backup, first, second, own } = twiceRestored();
    const replaced = await listed(backup);
    assert.deepEqual(await tipsOf(backup), [first, second]);

    const bytesBefore = sizeOf(backup);
    await removeAll(backup);
    assert.equal(bytesBefore - sizeOf(backup), replaced[0]!.bytes + replaced[1]!.bytes);
    assert.deepEqual(await backup.target.directories(), [own]);
  });

  it("never become current again, wherever their removal is interrupted", async () => {
    for (let allowed = 0; allowed < twiceRestored().backup.target.files.size - 2; allowed++) {
      const { backup, own } = twiceRestored();
      const { target } = backup;
      const remove = target.remove.bind(target);
      let removals = 0;
      target.remove = (name) =>
        removals++ < allowed ? remove(name) : Promise.reject(new BackupTargetError("interrupted"));
      await assert.rejects(removeAll(backup), /interrupted/);

      const catalog = await readCatalog(target);
      const current = withoutReplaced(catalog.histories).map(({ tip }) => tip.id);
      assert.deepEqual(current, [own], `after ${allowed} files`);
      assert.equal(planAutomaticRestore(catalog, "", { tokenDigest: undefined }).history.tip.id, own);

      target.remove = remove;
      await removeAll(backup);
      assert.deepEqual(await target.directories(), [own], `after ${allowed} files`);
    }
  });

  it("exclude one that has grown since", async () => {
    const backup = new TestBackup();
    const first = backup.timeline({}, "snapshot 10", "entries 11-12");
    backup.timeline(replacing(first, 10), "snapshot 20");
    assert.deepEqual(await tipsOf(backup), []);
  });

  it("exclude one whose successor has no recovery point yet", async () => {
    const backup = new TestBackup();
    backup.timeline(replacing(backup.timeline({}, "snapshot 10"), 10), "entries 19-20");
    assert.deepEqual(await tipsOf(backup), []);
  });

  it("leave the files that a fork depends on", async () => {
    const backup = new TestBackup();
    const old = backup.timeline({}, "snapshot 10", "entries 11-20", "entries 21-30", "snapshot 30");
    backup.timeline({ ...replacing(old, 30), parent: link(old, 20), log: "b" }, "entries 21-25");
    const [replaced] = await listed(backup);
    const bytesBefore = sizeOf(backup);
    await removeAll(backup);
    assert.deepEqual(await backup.chains(), ["10-25"]);
    assert.equal(bytesBefore - sizeOf(backup), replaced!.bytes);
  });
});
