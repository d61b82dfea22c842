import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { RaftIndex, Revision } from "../lib/ids.ts";
import { timesBucket } from "../state/persistence/revision-times.ts";
import {
  baseInCluster,
  breakEvenOf,
  lossOf,
  nextCopy,
  objectionTo,
  shortfallOf,
  type Terms,
  type Tried,
} from "./decide-copy.ts";
import type { RepairFailure } from "./facts.ts";
import type { RepairReport } from "./report.ts";

/** A new database that ends at entry 9 and revision 90, as the old one did. */
const reportOf = (changes: Partial<RepairReport> = {}): RepairReport => ({
  source: "database",
  keys: [],
  unidentifiedRows: [],
  writes: [],
  recreatedLeases: [],
  incompleteBuckets: [],
  historyBefore: undefined,
  recoveredIndex: 9 as RaftIndex,
  recoveredRevision: 90 as Revision,
  revisionBefore: 90 as Revision,
  revision: 90 as Revision,
  walLoss: undefined,
  quarantine: undefined,
  ...changes,
});

const reach = { index: 9, revision: 90 };
const losesKeys: RepairFailure = { kind: "loses keys", reason: "", reach };
const hasNoResult: RepairFailure = { kind: "loses keys", reason: "" };
const losesWrites: RepairFailure = { kind: "loses last writes", reason: "", reach };
const unfit = { kind: "unfit", reason: "", hasCopied: false } as const;
const restore = { reason: "", bytes: 0 };

const inLoop: Terms = { lossMax: "last writes", hasBackup: true, isListedAlone: true };
const forOperator: Terms = { ...inLoop, lossMax: "keys" };

describe("nextCopy", () => {
  it("gives the loop and an operator the same steps, up to the last resort", () => {
    for (const repair of [undefined, losesKeys, hasNoResult, losesWrites]) {
      for (const tried of [{ repair }, { repair, rebase: unfit }])
        assert.deepEqual(nextCopy(tried, inLoop), nextCopy(tried, forOperator));
    }
  });

  it("lets only an operator give up a key, and only if the repair has a result", () => {
    const lastResort = (repair: RepairFailure, terms: Terms) =>
      nextCopy({ repair, rebase: unfit, restore }, terms)?.action;

    assert.deepEqual([lastResort(losesWrites, inLoop), lastResort(losesKeys, inLoop)], ["repair", undefined]);
    assert.deepEqual(
      [lastResort(losesKeys, forOperator), lastResort(hasNoResult, forOperator)],
      ["repair", undefined],
    );
  });

  it("restores no backup if there is none", () => {
    const step = nextCopy({ repair: losesWrites, rebase: unfit }, { ...inLoop, hasBackup: false });
    assert.equal(step?.action, "repair");
  });

  it("demands only the break-even revision of a copy that replaces lost keys", () => {
    const tried: Tried = { repair: { ...losesKeys, breakEvenRevision: 70 }, servedRevision: 90 };
    const reachMin = { index: 0, revision: 70 };

    assert.deepEqual(nextCopy(tried, inLoop), { action: "rebase", isSingle: true, indexMin: 0, reachMin });
    assert.deepEqual(nextCopy({ ...tried, rebase: unfit }, inLoop), { action: "replace", revisionMin: 70 });
  });
});

describe("lossOf", () => {
  it("counts neither old versions nor the times of revisions", () => {
    const report = reportOf({ historyBefore: 92 as Revision, incompleteBuckets: [timesBucket] });
    assert.equal(lossOf(report), "nothing");
  });

  it("counts a lease, a write or an unknown row like a key", () => {
    const losses = [{ incompleteBuckets: ["lease"] }, { writes: ["a put"] }, { unidentifiedRows: ["row 1"] }];
    for (const loss of losses) assert.equal(lossOf(reportOf(loss)), "keys");
  });

  it("finds lost writes in the WAL, and by the revision of the old database", () => {
    const later = { revisionBefore: 91 as Revision };
    assert.equal(lossOf(reportOf({ walLoss: "short" })), "last writes");
    assert.equal(lossOf(reportOf(later)), "last writes");

    // The revision of a cluster member is that of its base, before its WAL is applied.
    assert.equal(lossOf(reportOf({ ...later, hasPeers: true })), "nothing");
  });
});

describe("breakEvenOf", () => {
  it("gives up no readable write for one lost key", () => {
    assert.equal(breakEvenOf({ lost: [5], latestReadable: [90] }), 90);
  });

  it("gives up fewer readable writes than it regains", () => {
    assert.equal(breakEvenOf({ lost: [5, 6, 7], latestReadable: [90, 80, 70] }), 70);
  });

  it("does not count the lost writes that the copy lacks too", () => {
    assert.equal(breakEvenOf({ lost: [5, 85, 86], latestReadable: [90, 80, 70] }), 85);
  });

  it("needs at least one lost write in the copy", () => {
    assert.equal(breakEvenOf({ lost: [5, 6], latestReadable: [] }), 5);
    assert.equal(breakEvenOf({ lost: [], latestReadable: [] }), Number.POSITIVE_INFINITY);
  });
});

describe("shortfallOf", () => {
  it("keeps the demand for every entry unless a copy may end at an earlier revision", () => {
    const step = { action: "repair", lossMax: "nothing", isListedAlone: true } as const;
    const reachMinWith = (readableRevision: number) => {
      const lostWrites = { lost: [5], latestReadable: [readableRevision] };
      const repair = shortfallOf(step, reportOf({ unidentifiedRows: ["row 5"] }), lostWrites);
      const next = nextCopy({ repair }, inLoop);
      return next?.action === "rebase" && next.reachMin;
    };
    assert.deepEqual([reachMinWith(90), reachMinWith(89)], [reach, { index: 0, revision: 89 }]);
  });
});

describe("objectionTo", () => {
  const single = { ...baseInCluster(), isSingle: true };

  it("compares a single member's base with its repair, and not with a database that nothing can use", () => {
    assert.equal(objectionTo(single, reportOf(), 10), undefined);
    assert.equal(objectionTo({ ...single, reachMin: reach }, reportOf(), 10), undefined);
    assert.match(objectionTo({ ...single, reachMin: { ...reach, index: 10 } }, reportOf(), 0)!, /entry 10/);
    assert.match(objectionTo({ ...single, reachMin: { ...reach, revision: 91 } }, reportOf(), 0)!, /91/);
  });

  it("compares a cluster member's base with the database that a forced start could load", () => {
    const report = reportOf({ hasPeers: true });
    assert.equal(objectionTo(baseInCluster(), report, 9), undefined);
    assert.match(objectionTo(baseInCluster(), report, 10)!, /entry 10/);
  });
});
