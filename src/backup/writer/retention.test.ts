import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { readCatalog } from "../catalog.ts";
import { parseName } from "../names.ts";
import { beginMs, link, TestBackup } from "../testing/test-backup.ts";
import { expiredFiles } from "./retention.ts";

const day = 86_400;

interface Scenario {
  /** The tip of the member's own history. */
  readonly own: string;
  readonly retentionSeconds?: number;
  readonly keep?: number;
  /** For how long the latest snapshots have been known. */
  readonly observedSeconds?: number;
  /** Replaces that for single snapshots. */
  readonly observedByIndex?: Readonly<Record<number, number>>;
  /** The index of the verified snapshot. Default: the latest. */
  readonly verified?: number;
}

/** The expired files, in order. The wall clock is far ahead in every scenario. */
async function expired({ target }: TestBackup, scenario: Scenario): Promise<string[]> {
  const catalog = await readCatalog(target);
  const history = catalog.histories.find(({ tip }) => tip.id === scenario.own)!;
  const verified = history.snapshots.findLast(({ index }) => index <= (scenario.verified ?? index))?.name;
  const observedSecondsOf = (index: number) =>
    scenario.observedByIndex?.[index] ?? scenario.observedSeconds ?? 0;
  const found: string[] = [];
  for await (const batch of expiredFiles(target, catalog, {
    policy: { retentionMs: (scenario.retentionSeconds ?? 0) * 1000, snapshotsMax: scenario.keep ?? 0 },
    history,
    verified,
    wallMs: beginMs + 1000 * day * 1000,
    observedMs: new Map(history.snapshots.map(({ name, index }) => [name, observedSecondsOf(index) * 1000])),
  })) {
    for (const file of batch.map((name) => parseName(name)!)) {
      if (file.kind === "metadata") found.push("metadata");
      else
        found.push(
          file.kind === "snapshot" ? `snapshot ${file.index}` : `entries ${file.firstIndex}-${file.index}`,
        );
    }
  }
  return found;
}

const threeSnapshots = [
  "snapshot 10",
  "entries 11-19",
  "snapshot 20",
  "entries 20-29",
  "snapshot 30",
  "entries 30-40",
];
const first = ["snapshot 10", "entries 11-19"];
const firstTwo = ["snapshot 10", "snapshot 20", "entries 11-19", "entries 20-29"];

describe("retention", () => {
  it("deletes a snapshot and its entries when the next snapshot is old enough, but never the latest", async () => {
    const backup = new TestBackup();
    const own = backup.timeline({}, ...threeSnapshots);
    assert.deepEqual(await expired(backup, { own, retentionSeconds: 100, observedSeconds: 89 }), []);
    assert.deepEqual(await expired(backup, { own, retentionSeconds: 100, observedSeconds: 91 }), first);
    assert.deepEqual(await expired(backup, { own, retentionSeconds: 1, observedSeconds: 1e6 }), firstTwo);
    assert.deepEqual(await expired(backup, { own, observedSeconds: 1e6 }), []);
  });

  it("counts snapshots, and keeps the last one that was verified", async () => {
    const backup = new TestBackup();
    const own = backup.timeline({}, ...threeSnapshots);
    assert.deepEqual(await expired(backup, { own, keep: 3 }), []);
    assert.deepEqual(await expired(backup, { own, keep: 1 }), firstTwo);
    assert.deepEqual(await expired(backup, { own, keep: 1, verified: 20 }), first);
    assert.deepEqual(await expired(backup, { own, keep: 1, verified: 0 }), []);
  });

  it("deletes nothing of another history, even of one that it has replaced", async () => {
    const backup = new TestBackup();
    const replaces = [link(backup.timeline({ retentionMs: 1000, log: "b" }, ...threeSnapshots), 40)];
    backup.timeline({ retentionMs: 1000, log: "c" }, ...threeSnapshots);
    backup.timeline({ retentionMs: 1000, log: "d" }, "entries 31-40");
    const own = backup.timeline({ generation: { id: "drill", replaces } }, "snapshot 50", "snapshot 60");
    const strict = { own, retentionSeconds: 1, keep: 1, observedSeconds: 100 * day };
    assert.deepEqual(await expired(backup, strict), ["snapshot 50"]);
  });

  it("keeps every recovery point that it shares with a copy", async () => {
    const backup = new TestBackup();
    const root = backup.timeline({ retentionMs: 1000 }, ...threeSnapshots);
    const parent = link(root, 40);
    backup.timeline({ parent, retentionMs: 1000, log: "b" }, "entries 41-45", "snapshot 45");
    const own = backup.timeline({ parent }, "entries 41-49", "snapshot 49", "entries 50-60", "snapshot 60");
    const strict = { own, retentionSeconds: 1, keep: 1, observedSeconds: 100 * day };
    assert.deepEqual(await expired(backup, strict), ["snapshot 49", "entries 41-49"]);
  });

  it("keeps the files that a fork depends on", async () => {
    const backup = new TestBackup();
    const own = backup.timeline({}, ...threeSnapshots);
    backup.timeline({ parent: link(own, 19), log: "b" }, "entries 20-25");
    assert.deepEqual(await expired(backup, { own, keep: 1 }), ["snapshot 20", "entries 20-29"]);
  });

  it("does not count a clock jump as age", async () => {
    const backup = new TestBackup();
    const ahead = [`snapshot 20 @${365 * day}`, `snapshot 30 @${365 * day + 10}`];
    const own = backup.timeline({ snapshotIntervalMs: 10_000 }, "snapshot 5", "snapshot 10", ...ahead);
    assert.deepEqual(await expired(backup, { own, retentionSeconds: 100, observedSeconds: 50 }), []);
  });

  it("expires the weekly snapshots of an idle cluster once it has known their successors long enough", async () => {
    const backup = new TestBackup();
    const weekly = [0, 1, 2, 3].map((week) => `snapshot ${week + 1} @${week * 7 * day}`);
    const own = backup.timeline({ snapshotIntervalMs: day * 1000 }, ...weekly);
    const scenario = { own, retentionSeconds: 10 * day };
    assert.deepEqual(await expired(backup, scenario), []);

    const observedByIndex = { 1: 21 * day, 2: 14 * day, 3: 7 * day };
    assert.deepEqual(await expired(backup, { ...scenario, observedByIndex }), ["snapshot 1"]);
  });

  it("expires the snapshots of a server that runs only occasionally", async () => {
    const backup = new TestBackup();
    const weekly = Array.from({ length: 11 }, (_, week) => `snapshot ${week + 1} @${week * 7 * day}`);
    const own = backup.timeline({ snapshotIntervalMs: day * 1000 }, ...weekly);
    assert.deepEqual(await expired(backup, { own, retentionSeconds: 7 * day }), ["snapshot 1", "snapshot 2"]);
  });

  it("deletes emptied timelines and duplicates, and keeps the last request of an idle cluster", async () => {
    const backup = new TestBackup();
    const root = backup.timeline({}, "snapshot 10", "entries 11-20", "entries 21-22");
    const own = backup.timeline({ parent: link(root, 20) }, "entries 21-25", "entries 26-30", "snapshot 31");
    const all = ["snapshot 10", "entries 11-20", "entries 21-22", "metadata", "entries 21-25"];
    assert.deepEqual(await expired(backup, { own, keep: 1 }), all);
  });
});
