/** Tests that only a missing or corrupt file counts as lost, in every reader of a backup. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { createAuthOffMarker, hasAuthOffMarker } from "./auth-off-marker.ts";
import { readCatalog } from "./catalog.ts";
import { EncryptedTarget } from "./encrypted-target.ts";
import { generateKeyFile } from "./keys.ts";
import { candidateHistories, planRestore } from "./plan-restore.ts";
import { isLoss, tryRead } from "./read-files.ts";
import { BackupTargetError, readAll } from "./target.ts";
import { MemoryTarget } from "./testing/memory-target.ts";
import { link, TestBackup } from "./testing/test-backup.ts";
import { keysFrom } from "./testing/test-keys.ts";

const denied = new BackupTargetError("denied", { isMisconfigured: true });
const throttled = new BackupTargetError("throttled", { isOutage: true });

async function planLatest({ target }: TestBackup, timeline?: string) {
  return planRestore(candidateHistories(await readCatalog(target), "target", timeline), {});
}

function denyListing({ target }: TestBackup, timeline: string): void {
  const scan = target.scan.bind(target);
  target.scan = (prefix) => {
    if (prefix.startsWith(timeline)) throw denied;
    return scan(prefix);
  };
}

describe("a failed read", () => {
  for (const [traits, expected] of [
    [{ isMissing: true }, true],
    [{ isIoError: true }, true],
    [{ isArchived: true }, false],
    [{ isMisconfigured: true }, false],
    [{}, false],
  ] as const) {
    it(`is ${expected ? "a" : "no"} loss with ${JSON.stringify(traits)}`, async () => {
      const read = () => Promise.reject(new BackupTargetError("failed", traits));
      assert.equal(isLoss(await tryRead(new MemoryTarget(), read)), expected);
    });
  }

  it("fails a listing if it is throttled, although the target responds to other requests", async () => {
    const backup = new TestBackup();
    backup.timeline({}, "snapshot 10");
    backup.target.failReads("timeline.json", throttled);
    await assert.rejects(readCatalog(backup.target), throttled);
  });

  it("of the last timeline's metadata lets only the operator choose a history", async () => {
    const backup = new TestBackup();
    const first = backup.timeline({}, "snapshot 10", "entries 11-20");
    const last = backup.timeline({ parent: link(first, 20) }, "snapshot 30");
    backup.target.failReads(`${last}/timeline.json`, denied);

    await assert.rejects(
      planLatest(backup),
      /the listing is incomplete: denied; make that timeline readable.* If that is impossible.* --timeline/,
    );
    assert.equal((await planLatest(backup, last)).chain.to.index, 30);
    assert.equal((await readCatalog(backup.target)).timelines.get(last)!.infoError, undefined);
  });

  it("of an ancestor's listing is no gap", async () => {
    const backup = new TestBackup();
    const first = backup.timeline({}, "snapshot 10", "entries 11-20");
    const middle = backup.timeline({ parent: link(first, 20) }, "entries 21-30");
    backup.timeline({ parent: link(middle, 30) }, "entries 31-40");

    denyListing(backup, middle);
    await assert.rejects(planLatest(backup), /^Error: the listing is incomplete: denied/);

    // This hides the only snapshot.
    denyListing(backup, first);
    await assert.rejects(planLatest(backup), /^Error: the listing is incomplete: denied/);
  });

  it("of the metadata keeps a restore from taking a timeline for the end of the backup", async () => {
    const backup = new TestBackup();
    const first = backup.timeline({}, "snapshot 10", "entries 11-20");
    const last = backup.timeline({ parent: link(first, 20) }, "entries 21-30");

    backup.target.failReads(`${last}/timeline.json`, denied);
    await assert.rejects(planLatest(backup), /^Error: the listing is incomplete: denied/);
  });

  it("of a replaced history's metadata delays only a restore that may need that history", async () => {
    const backup = new TestBackup();
    const first = backup.timeline({}, "snapshot 10", "entries 11-20");
    const generation = { id: "second", replaces: [link(first, 20)] };
    const second = backup.timeline({ generation, log: "b" }, "snapshot 21", "entries 22-30");
    backup.target.failReads(`${first}/timeline.json`, denied);
    assert.equal((await planLatest(backup)).history.tip.id, second);

    const histories = candidateHistories(await readCatalog(backup.target), "target");
    const incomplete = /the listing is incomplete: denied/;
    assert.throws(() => planRestore(histories, { revision: 150 }), incomplete);
    assert.throws(() => planRestore(histories, { atMs: Date.now() }), incomplete);

    // The history may have grown since it was replaced.
    denyListing(backup, first);
    await assert.rejects(planLatest(backup), incomplete);
  });

  it("of a replaced history's metadata delays the restore if its successor has no snapshot", async () => {
    const backup = new TestBackup();
    const first = backup.timeline({}, "snapshot 10", "entries 11-20");
    const last = backup.timeline({ parent: link(first, 20) }, "entries 21-30");
    backup.timeline({ generation: { id: "second", replaces: [link(last, 30)] }, log: "b" });

    backup.target.failReads(`${last}/timeline.json`, denied);
    await assert.rejects(planLatest(backup), /the listing is incomplete: denied/);
  });

  it("is named if it hides that one history contains another", async () => {
    const backup = new TestBackup();
    const first = backup.timeline({}, "snapshot 10", "entries 11-20");
    const deposed = backup.timeline({ parent: link(first, 20) }, "entries 21-25");
    backup.timeline({ parent: link(first, 20) }, "entries 21-30");
    assert.equal((await planLatest(backup)).chain.to.index, 30);

    backup.target.failReads(`${deposed}/entries-`, denied);
    await assert.rejects(
      planLatest(backup),
      /denied\. Without that file, the backup has 2 separate histories/,
    );
  });

  it("of the metadata does not make a file with another key corrupt", async () => {
    const backup = new TestBackup();
    const [own, other] = [await keysFrom(await generateKeyFile()), await keysFrom(await generateKeyFile())];
    const name = `${backup.timeline({ keyId: other.ids[0]! })}/file`;
    await new EncryptedTarget(backup.target, other).create(name, [new Uint8Array(1)], 1);

    backup.target.failReads("timeline.json", denied);
    await assert.rejects(readAll(new EncryptedTarget(backup.target, own), name), { message: "denied" });
  });

  it("does not mean that the auth-off marker was deleted", async () => {
    const target = new MemoryTarget();
    await createAuthOffMarker(target, "key");
    target.failReads("authentication-off-", denied);
    await assert.rejects(hasAuthOffMarker(target), { message: "denied" });
  });
});
