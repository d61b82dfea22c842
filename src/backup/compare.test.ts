import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { inSync, newEpoch, type Staleness } from "../server/datadir/history-state.ts";
import { readCatalog } from "./catalog.ts";
import { compareWithBackup, type LocalHistory } from "./compare.ts";
import { link, TestBackup } from "./testing/test-backup.ts";

const ours = { memberName: "a", tokenDigest: "ours" };
const site = { memberNames: ["a"], tokenDigest: "ours" };

function verdictOf(staleness: Staleness | undefined): string {
  if (staleness === undefined) return "current";
  if (staleness.requiredIndex === 0) return "unidentified";
  return staleness.requiredIndex === Number.MAX_SAFE_INTEGER
    ? "replaced"
    : `needs ${staleness.requiredIndex}`;
}

/** Compares data that ends at `index`. A listing of only the ends must give the same result as a complete one. */
async function verdict(
  { target }: TestBackup,
  index: number,
  local: Partial<LocalHistory> = {},
): Promise<string> {
  const results = [];
  for (const endsOnly of [true, false]) {
    const { histories } = await readCatalog(target, { endsOnly });
    const { staleness } = compareWithBackup(histories, {
      site,
      checkpoint: {},
      state: inSync,
      index,
      revision: 10 * index,
      ...local,
    });
    results.push(verdictOf(staleness));
  }
  assert.equal(results[0], results[1]);
  return results[0]!;
}

function withHistory() {
  const backup = new TestBackup();
  const epoch = { id: "first", replaces: [] };
  const first = backup.timeline({ ...ours, epoch }, "snapshot 10", "entries 11-20");
  const last = backup.timeline({ ...ours, epoch, parent: link(first, 20) }, "entries 21-30");
  return { backup, epoch, first, last };
}

describe("compareWithBackup", () => {
  it("finds an old copy by its timeline, or by its epoch after that timeline has expired", async () => {
    const { backup, epoch, first, last } = withHistory();
    backup.timeline({ ...ours, epoch, parent: link(last, 30) });
    for (const checkpoint of [{ written: link(first, 20) }, { written: link("expired", 5), epoch }]) {
      assert.equal(await verdict(backup, 29, { checkpoint }), "needs 30");
      assert.equal(await verdict(backup, 30, { checkpoint }), "current");
    }
  });

  it("requires no entries of a history that may be another cluster's, and ignores other clusters", async () => {
    const { backup } = withHistory();
    backup.timeline({ ...ours, tokenDigest: "theirs" }, "snapshot 500");
    backup.timeline({ ...ours, memberName: "b" }, "snapshot 600");
    assert.deepEqual([await verdict(backup, 29), await verdict(backup, 30)], ["unidentified", "current"]);
  });

  it("stops a forced start on the shorter side of a split brain", async () => {
    const { backup, epoch, last } = withHistory();
    const winner = backup.timeline({ ...ours, epoch }, "snapshot 40");
    const forced = (timeline: string, index: number) =>
      verdict(backup, index, { checkpoint: { written: link(timeline, index) }, forcedRevision: 10 * index });
    assert.deepEqual([await forced(last, 30), await forced(winner, 40)], ["unidentified", "current"]);
  });

  it("recognizes data without a checkpoint by a unique cluster ID", async () => {
    assert.equal(await verdict(withHistory().backup, 29, { uniqueClusterId: "1" }), "needs 30");
  });

  it("compares the position before a break or an offline start", async () => {
    const { backup, first } = withHistory();
    const local = {
      checkpoint: { written: link(first, 20) },
      state: { kind: "uncompared", since: { index: 20, revision: 200, idleRevision: 10_200 } },
    } as const;
    assert.deepEqual(
      [await verdict(backup, 1020, local), await verdict(backup, 1021, local)],
      ["needs 30", "needs 30"],
    );
  });

  it("compares data that has passed a break with the new history, whatever its checkpoint says", async () => {
    const { backup, last } = withHistory();
    const epoch = { id: "second", replaces: [link(last, 30)] };
    backup.timeline({ ...ours, epoch }, "snapshot 1000000040");

    const checkpoint = { written: link(last, 30) };
    assert.equal(await verdict(backup, 30, { checkpoint }), "replaced");
    assert.equal(await verdict(backup, 1_000_000_039, { checkpoint }), "needs 1000000040");
    assert.equal(await verdict(backup, 1_000_000_040, { checkpoint }), "current");
  });

  it("notices a replacement, unless that is empty or the replaced history has grown", async () => {
    for (const [index, files, expected] of [
      [30, ["snapshot 1000"], ["replaced", "replaced"]],
      [30, [], ["current", "current"]],
      [29, ["snapshot 1000"], ["current", "current"]],
    ] as const) {
      const { backup, last } = withHistory();
      backup.timeline({ epoch: { id: "second", replaces: [link(last, index)] } }, ...files);
      const local = { checkpoint: { written: link(last, 30) } };
      assert.deepEqual([await verdict(backup, 30, local), await verdict(backup, 31, local)], expected);
    }
  });

  it("accepts an operator's restore of an earlier state only once", async () => {
    const { backup, last } = withHistory();
    const local = { state: newEpoch("second") };
    assert.equal(await verdict(backup, 5, local), "current");
    backup.timeline({ ...ours, epoch: { id: "second", replaces: [link(last, 30)] } }, "snapshot 1000");
    assert.equal(await verdict(backup, 5, local), "needs 1000");
  });
});
