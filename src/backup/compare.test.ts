import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { inSync, newGeneration, type Staleness } from "../datadir/history-state.ts";
import { readCatalog } from "./catalog.ts";
import { compareWithBackup, endOf, type LocalHistory, relatedHistories, revisionOf } from "./compare.ts";
import type { History } from "./histories.ts";
import { formatName } from "./names.ts";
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

/**
 * Compares data that ends at `index`. A listing of only the ends must give the same result as a complete one.
 */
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
      position: {},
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
  const generation = { id: "first", replaces: [] };
  const first = backup.timeline({ ...ours, generation }, "snapshot 10", "entries 11-20");
  const last = backup.timeline({ ...ours, generation, parent: link(first, 20) }, "entries 21-30");
  return { backup, generation, first, last };
}

describe("compareWithBackup", () => {
  it("finds an old copy by its timeline, or by its generation after that timeline has expired", async () => {
    const { backup, generation, first, last } = withHistory();
    backup.timeline({ ...ours, generation, parent: link(last, 30) });
    for (const position of [{ written: link(first, 20) }, { written: link("expired", 5), generation }]) {
      assert.equal(await verdict(backup, 29, { position }), "needs 30");
      assert.equal(await verdict(backup, 30, { position }), "current");
    }
  });

  it("requires no entries of a history that may be another cluster's, and ignores other clusters", async () => {
    const { backup } = withHistory();
    backup.timeline({ ...ours, tokenDigest: "theirs" }, "snapshot 500");
    backup.timeline({ ...ours, memberName: "b" }, "snapshot 600");
    assert.deepEqual([await verdict(backup, 29), await verdict(backup, 30)], ["unidentified", "current"]);
  });

  it("stops a forced start on the shorter side of a split brain", async () => {
    const { backup, generation, last } = withHistory();
    const winner = backup.timeline({ ...ours, generation }, "snapshot 40");
    const forced = (timeline: string, index: number) =>
      verdict(backup, index, { position: { written: link(timeline, index) }, forcedRevision: 10 * index });
    assert.deepEqual([await forced(last, 30), await forced(winner, 40)], ["unidentified", "current"]);
  });

  it("recognizes data without a position by a unique cluster ID", async () => {
    assert.equal(await verdict(withHistory().backup, 29, { uniqueClusterId: "1" }), "needs 30");
  });

  it("compares the position before a bump or an offline start", async () => {
    const { backup, first } = withHistory();
    const local = {
      position: { written: link(first, 20) },
      state: { kind: "uncompared", since: { index: 20, revision: 200, idleRevision: 10_200 } },
    } as const;
    assert.deepEqual(
      [await verdict(backup, 1020, local), await verdict(backup, 1021, local)],
      ["needs 30", "needs 30"],
    );
  });

  it("compares data that has passed a bump with the new history, whatever its position says", async () => {
    const { backup, last } = withHistory();
    const generation = { id: "second", replaces: [link(last, 30)] };
    backup.timeline({ ...ours, generation }, "snapshot 1000000040");

    const position = { written: link(last, 30) };
    assert.equal(await verdict(backup, 30, { position }), "replaced");
    assert.equal(await verdict(backup, 1_000_000_039, { position }), "needs 1000000040");
    assert.equal(await verdict(backup, 1_000_000_040, { position }), "current");
  });

  it("notices a replacement, unless that is empty or the replaced history has grown", async () => {
    for (const [index, files, expected] of [
      [30, ["snapshot 1000"], ["replaced", "replaced"]],
      [30, [], ["current", "current"]],
      [29, ["snapshot 1000"], ["current", "current"]],
    ] as const) {
      const { backup, last } = withHistory();
      backup.timeline({ generation: { id: "second", replaces: [link(last, index)] } }, ...files);
      const local = { position: { written: link(last, 30) } };
      assert.deepEqual([await verdict(backup, 30, local), await verdict(backup, 31, local)], expected);
    }
  });

  it("accepts an operator's restore of an earlier state only once", async () => {
    const { backup, last } = withHistory();
    const local = { state: newGeneration("second") };
    assert.equal(await verdict(backup, 5, local), "current");
    backup.timeline({ ...ours, generation: { id: "second", replaces: [link(last, 30)] } }, "snapshot 1000");
    assert.equal(await verdict(backup, 5, local), "needs 1000");
  });
});

/** The complete result, with each history named by its last index. */
async function compared(backup: TestBackup, index: number, local: Partial<LocalHistory> = {}) {
  const data = { site, position: {}, state: inSync, index, revision: 10 * index, ...local };
  const { staleness, own, related } = compareWithBackup(await backup.histories(), data);
  return { staleness, own: endsOf(own), related: endsOf(related) };
}

const endsOf = (histories: readonly History[]): number[] =>
  histories.map((history) => endOf(history).index).sort((a, b) => a - b);

function corruptMetadata({ target }: TestBackup, timeline: string): void {
  target.files.set(formatName({ kind: "metadata", timeline }), Uint8Array.of(0));
}

describe("the proof that data is stale", () => {
  it("is a later entry or a later revision", async () => {
    const { backup, last } = withHistory();
    const position = { written: link(last, 30) };
    assert.equal(await verdict(backup, 29, { position, revision: 300 }), "needs 30");
    assert.equal(await verdict(backup, 30, { position, revision: 299 }), "needs 30");
  });

  it("is never a replaced history", async () => {
    const { backup, first, last } = withHistory();
    const generation = { id: "second", replaces: [link(last, 30)] };
    const sibling = backup.timeline(
      { ...ours, generation, parent: link(first, 20), log: "b" },
      "entries 21-25",
    );
    assert.equal(await verdict(backup, 25), "current");
    assert.equal(await verdict(backup, 25, { position: { written: link(first, 20) } }), "current");
    assert.equal(await verdict(backup, 24, { position: { written: link(sibling, 22) } }), "needs 25");
  });

  it("is a replacement only if no history of the data is left", async () => {
    const { backup, first, last } = withHistory();
    const far = backup.timeline(
      { ...ours, parent: link(first, 20), log: "b" },
      "entries 21-22",
      "snapshot 900000000",
    );
    const position = { written: link(first, 20), generation: { id: "own", replaces: [link(last, 30)] } };
    backup.timeline({ generation: { id: "drill", replaces: [link(far, 900_000_000)] } }, "snapshot 5");

    // The data is far above only one of its two histories.
    assert.equal(await verdict(backup, 100_000_000, { position }), "replaced");
  });

  it("is, for a forced start, another history with the same revision", async () => {
    const { backup, last } = withHistory();
    backup.timeline(ours, "snapshot 30");
    const local = { position: { written: link(last, 30) }, forcedRevision: 300 };
    assert.match((await compared(backup, 30, local)).staleness!.reason, /is another history of this cluster/);
  });

  it("takes the current position once the member's own bump is in the backup", async () => {
    const backup = new TestBackup();
    backup.timeline({ ...ours, generation: { id: "bump", replaces: [] } }, "snapshot 1020");
    const since = { index: 20, revision: 200, idleRevision: 10_200 };
    const stateOf = (isChosen: boolean) =>
      ({ kind: "uncompared", since, generation: { id: "bump", isChosen, backupRevision: 0 } }) as const;
    assert.equal(await verdict(backup, 1020, { state: stateOf(false) }), "current");

    // Two copies of chosen data share a generation, so that history may be the other copy's.
    assert.equal(await verdict(backup, 1020, { state: stateOf(true) }), "needs 1020");
  });

  it("names the timeline, both positions, and the highest revision to rise above", async () => {
    const { backup, last } = withHistory();
    const position = { written: link(last, 25) };
    assert.match((await compared(backup, 25)).staleness!.reason, /is later than this data, and may belong/);

    const other = backup.timeline(ours, "snapshot 40");
    const reason = `timeline ${last} (a) continues this data: it reaches revision 300 (entry 30), and this data revision 250 (entry 25)`;
    const expected = { reason, backupRevision: 400, requiredIndex: 30 };
    assert.deepEqual((await compared(backup, 25, { position })).staleness, expected);

    const state = { kind: "uncompared", since: { index: 25, revision: 250, idleRevision: 260 } } as const;
    assert.equal((await compared(backup, 26, { position, state })).staleness!.reason, reason);
    assert.equal(
      (await compared(backup, 27, { position, state })).staleness!.reason,
      `${reason}, after which it has accepted writes of its own up to revision 270`,
    );

    backup.timeline(
      { generation: { id: "drill", replaces: [link(last, 30), link(other, 40)] } },
      "snapshot 50",
    );
    assert.match(
      (await compared(backup, 25, { position })).staleness!.reason,
      /has replaced the history of this data/,
    );
  });

  it("tolerates timelines with corrupt metadata, and without a recovery point", async () => {
    const backup = new TestBackup();
    const [own, other] = [backup.timeline(ours, "snapshot 30"), backup.timeline(ours, "snapshot 20")];
    for (const timeline of [own, other]) corruptMetadata(backup, timeline);
    const position = { written: link(own, 25), generation: { id: "own", replaces: [link(other, 10)] } };

    const { staleness } = await compared(backup, 25, { position });
    assert.ok(staleness!.reason.startsWith(`timeline ${own} continues`), staleness!.reason);
    assert.equal(await verdict(backup, 25), "current");
    assert.equal(revisionOf({ ...(await backup.histories())[0]!, snapshots: [], segments: [] }), 0);
  });
});

describe("the histories of a member", () => {
  it("are identified by the cluster ID only without a position", async () => {
    const { backup } = withHistory();
    const ownWith = async (position: LocalHistory["position"]) =>
      (await compared(backup, 30, { position, uniqueClusterId: "1" })).own;
    assert.deepEqual(await ownWith({}), [30]);
    assert.deepEqual(await ownWith({ written: link("expired", 5) }), []);
    assert.deepEqual(await ownWith({ generation: { id: "expired", replaces: [] } }), []);
  });

  it("do not include a copy's child of the timeline that the member still writes", async () => {
    const backup = new TestBackup();
    const own = backup.timeline(ours, "snapshot 10", "entries 11-20", "entries 21-30");
    backup.timeline({ ...ours, parent: link(own, 20), log: "b" }, "entries 21-40");
    assert.deepEqual(await compared(backup, 30, { position: { written: link(own, 30) } }), {
      staleness: undefined,
      own: [30],
      related: [30, 40],
    });
  });

  it("are related to the history that the data came from, whoever has continued it", async () => {
    const backup = new TestBackup();
    const source = backup.timeline({}, "snapshot 10");
    backup.timeline({ parent: link(source, 10) }, "entries 11-20");
    backup.timeline({}, "snapshot 99");
    const position = { generation: { id: "restored", replaces: [link(source, 10)] } };
    assert.deepEqual(await compared(backup, 5, { position, state: newGeneration("next") }), {
      staleness: undefined,
      own: [],
      related: [20],
    });
  });

  it("are related by name alone only if the token may be new, and the name leads to one history", async () => {
    const backup = new TestBackup();
    const related = async (mayHaveNewToken?: boolean) =>
      endsOf(relatedHistories(await backup.histories(), [], site, mayHaveNewToken));
    assert.deepEqual(await related(true), []);

    const first = backup.timeline({ ...ours, tokenDigest: "old" }, "snapshot 10");
    assert.deepEqual([await related(), await related(true)], [[], [10]]);

    const known = backup.timeline({}, "snapshot 20");
    const own = await backup.histories(known);
    const all = [...(await backup.histories(first)), ...own];
    assert.deepEqual(endsOf(relatedHistories(all, own, site, true)), [20]);

    backup.timeline({ ...ours, tokenDigest: "older" }, "snapshot 30");
    assert.deepEqual(await related(true), []);
  });
});
