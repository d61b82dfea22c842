import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { LogPosition } from "../codec/raftpb/entry.ts";
import { inSync } from "../datadir/history-state.ts";
import type { RaftIndex, Revision } from "../lib/ids.ts";
import { retiredBucket } from "../state/mvcc/write/retired-lists.ts";
import { timesBucket } from "../state/persistence/revision-times.ts";
import type { BackendPosition } from "../storage/backend/backend.ts";
import {
  baseInCluster,
  breakEvenOf,
  disablesAuth,
  lossOf,
  mayLoseWrites,
  nextCopy,
  objectionTo,
  ownSource,
  ownUploads,
  shortfallOf,
  type Terms,
  withoutLastWrites,
} from "./decide-copy.ts";
import type { RepairFailure } from "./facts.ts";
import { hasPeers } from "./failure.ts";
import type { Candidate, OldState, RepairReport } from "./report.ts";
import type { RebaseStep, RepairStep } from "./steps.ts";
import { ownResult, uncompared } from "./testing/examples.ts";

/** A new database that ends at entry 9 and revision 90, as the old one did. */
const reportOf = (changes: Partial<RepairReport> = {}): RepairReport => ({
  source: "database",
  keys: [],
  unidentifiedRows: [],
  writes: [],
  recreatedLeases: [],
  incompleteBuckets: [],
  doubts: [],
  historyBefore: undefined,
  recoveredIndex: 9 as RaftIndex,
  recoveredRevision: 90 as Revision,
  revisionBefore: 90 as Revision,
  revision: 90 as Revision,
  walLoss: undefined,
  quarantine: undefined,
  ...changes,
});

const candidateOf = (report: Partial<RepairReport> = {}, changes: Partial<Candidate> = {}): Candidate => ({
  report: reportOf(report),
  auth: ownResult.auth,
  lostWrites: { lost: [], latestReadable: [], compactRevision: 0 },
  ...changes,
});

/** An old database that has one entry more. */
const later: OldState = {
  position: { appliedIndex: 10 } as BackendPosition,
  isLoadable: true,
  auth: ownResult.auth,
};

const losesKeys: RepairFailure = { kind: "loses keys", reason: "", result: ownResult };
const hasNoResult: RepairFailure = { kind: "no result", reason: "" };
const losesWrites: RepairFailure = { kind: "loses last writes", reason: "", result: ownResult };
const unfit = { kind: "unfit", reason: "", hasCopied: false } as const;
const restore = { reason: "", bytes: 0 };

const inLoop: Terms = { lossMax: "last writes", hasBackup: true, isListedAlone: true };
const forOperator: Terms = { ...inLoop, lossMax: "keys" };

describe("nextCopy", () => {
  it("gives the loop and an operator the same steps, up to the last resort", () => {
    for (const repair of [undefined, losesKeys, hasNoResult, losesWrites]) {
      assert.deepEqual(nextCopy({ repair }, inLoop), nextCopy({ repair }, forOperator));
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

  it("tries a repair and a base, and nothing else, if it may lose nothing", () => {
    const terms: Terms = { ...inLoop, lossMax: "nothing" };
    assert.deepEqual(nextCopy({}, terms), { ...nextCopy({}, inLoop), isOnlyRepair: true });

    for (const repair of [losesKeys, hasNoResult, losesWrites]) {
      const { precedesLoss: _, ...base } = nextCopy({ repair }, inLoop) as RebaseStep;
      assert.deepEqual(nextCopy({ repair }, terms), { ...base, mustBeLossless: true });
      assert.equal(nextCopy({ repair, rebase: unfit }, terms), undefined);
    }
  });

  it("tells a repair that the member can serve without it", () => {
    const terms: Terms = { ...inLoop, lossMax: "nothing" };
    assert.equal((nextCopy({ servedRevision: 90 }, terms) as RepairStep).canServe, true);
  });

  it("offers a member with peers no copy of a single member", () => {
    assert.equal(nextCopy({ repair: hasPeers }, inLoop), undefined);
  });

  it("requires a restore to reach the entry by which authentication was enabled", () => {
    const step = nextCopy({ repair: hasNoResult, rebase: { ...unfit, authIndex: 8 } }, inLoop);
    assert.deepEqual(step, { action: "restore over", revisionMin: 0, authIndex: 8 });
  });

  it("restores no backup if there is none", () => {
    const tried = { repair: hasNoResult, rebase: unfit };
    assert.equal(nextCopy(tried, inLoop)?.action, "restore over");
    assert.equal(nextCopy(tried, { ...inLoop, hasBackup: false }), undefined);
  });
});

describe("lossOf", () => {
  it("counts neither old versions nor the times of revisions", () => {
    const report = reportOf({
      historyBefore: 92 as Revision,
      incompleteBuckets: [timesBucket, retiredBucket],
    });
    assert.equal(lossOf(report), "nothing");
  });

  it("counts a lease, a write or an unknown row like a key", () => {
    const losses = [{ incompleteBuckets: ["lease"] }, { writes: ["a put"] }, { unidentifiedRows: ["row 1"] }];
    for (const loss of losses) assert.equal(lossOf(reportOf(loss)), "keys");
  });

  it("counts a doubt like a lost key", () => {
    assert.equal(lossOf(reportOf({ doubts: ["metadata"] })), "keys");
  });

  it("finds lost writes in the WAL, and by the revision of the old database", () => {
    const hadMore = { revisionBefore: 91 as Revision };
    assert.equal(lossOf(reportOf({ walLoss: "short" })), "last writes");
    assert.equal(lossOf(reportOf(hadMore)), "last writes");

    // The revision of a cluster member is that of its base, before its WAL is applied.
    assert.equal(lossOf(reportOf({ ...hadMore, hasPeers: true })), "nothing");
  });
});

describe("mayLoseWrites", () => {
  const short = { walLoss: "short" };

  it("lets a single member take a base only if that passes all that is readable", () => {
    assert.equal(mayLoseWrites(candidateOf(), 9, false), false);
    assert.equal(mayLoseWrites(candidateOf(short), 8, false), false);
    assert.equal(mayLoseWrites(candidateOf(short), 9, false), true);
    assert.equal(mayLoseWrites(candidateOf({ ...short, revisionBefore: 91 as Revision }), 8, false), true);
  });

  it("lets a cluster member give up a part of its WAL only beside a running peer", () => {
    const candidate = candidateOf({ ...short, hasPeers: true });
    assert.deepEqual([mayLoseWrites(candidate, 8, true), mayLoseWrites(candidate, 8, false)], [false, true]);
  });
});

describe("ownUploads", () => {
  it("replace a database with a raised index, but not one with a later change of users", () => {
    const step = ownUploads(9, uncompared);
    assert.equal(objectionTo(step, candidateOf(), later), undefined);
    assert.match(
      objectionTo(step, candidateOf(), { ...later, auth: { isEnabled: false, revision: 2 } })!,
      /users/,
    );
  });

  it("are compared with the WAL, unless the member has run without them", () => {
    assert.deepEqual(
      [ownUploads(9, inSync).takesBack, ownUploads(9, uncompared).takesBack],
      ["with the WAL", "alone"],
    );
  });
});

describe("breakEvenOf", () => {
  const breakEven = (lost: number[], latestReadable: number[], compactRevision = 0) =>
    breakEvenOf({ lost, latestReadable, compactRevision });

  it("gives up no readable write for one lost key", () => {
    assert.equal(breakEven([5], [90]), 90);
  });

  it("gives up fewer readable writes than it regains", () => {
    assert.equal(breakEven([5, 6, 7], [90, 80, 70]), 70);
  });

  it("does not count the lost writes that the copy lacks too", () => {
    assert.equal(breakEven([5, 85, 86], [90, 80, 70]), 85);
  });

  it("needs at least one lost write in the copy", () => {
    assert.equal(breakEven([5, 6], []), 5);
    assert.equal(breakEven([], []), Number.POSITIVE_INFINITY);
  });

  it("gives up no compacted revision, which may have deleted any number of keys", () => {
    assert.equal(breakEven([5, 6, 7], [90, 80, 70], 85), 85);
  });
});

describe("shortfallOf", () => {
  it("demands the revision of the repair from another copy, or else the break-even revision", () => {
    const step = { action: "repair", lossMax: "nothing", isListedAlone: true } as const;
    const resultWith = (lost: number[]) => {
      const lostWrites = { lost, latestReadable: [80], compactRevision: 0 };
      const failure = shortfallOf(step, candidateOf({ writes: ["a put"] }, { lostWrites }));
      return failure?.kind === "loses keys" && failure.result;
    };

    assert.deepEqual([resultWith([]), resultWith([5])], [ownResult, { ...ownResult, revisionMin: 80 }]);
    assert.equal(shortfallOf(step, candidateOf()), undefined);
  });
});

describe("objectionTo", () => {
  const single = { ...baseInCluster(), isSingle: true };

  it("demands the step's revision", () => {
    assert.equal(
      objectionTo({ ...single, own: ownResult, revisionMin: 90 }, candidateOf(), later),
      undefined,
    );
    assert.match(objectionTo({ ...single, own: ownResult, revisionMin: 91 }, candidateOf(), later)!, /91/);
  });

  it("lets a base end before a repair only if it has the same users", () => {
    const objectionAt = (index: number, auth: Candidate["auth"]) =>
      objectionTo({ ...single, own: { ...ownResult, index, auth } }, candidateOf(), later);

    assert.equal(objectionAt(10, ownResult.auth), undefined);
    assert.match(objectionAt(10, { isEnabled: true, revision: 1 })!, /users/);
    assert.match(objectionAt(10, { isEnabled: false, revision: 2 })!, /users/);
    assert.equal(objectionAt(9, { isEnabled: true, revision: 2 }), undefined);
  });

  it("prefers a base with the entire WAL to a doubtful repair, whose users count for nothing", () => {
    const objectionOf = (own: Partial<RepairReport>, base: Partial<RepairReport> = {}) => {
      const doubtful = candidateOf(own, { auth: { isEnabled: true, revision: 7 } });
      const repair = shortfallOf({ action: "repair", lossMax: "nothing", isListedAlone: true }, doubtful)!;
      return objectionTo(nextCopy({ repair }, inLoop) as RebaseStep, candidateOf(base), later);
    };

    const hasMoreRevisions = { doubts: ["keys"], recoveredRevision: 95 as Revision } as const;
    assert.equal(objectionOf(hasMoreRevisions), undefined);
    assert.match(objectionOf(hasMoreRevisions, { walLoss: "a gap" })!, /95/);

    const recoveredIndex = 10 as RaftIndex;
    assert.equal(objectionOf({ doubts: ["metadata"], recoveredIndex }), undefined);
    assert.match(objectionOf({ doubts: ["keys"], recoveredIndex })!, /users/);
  });

  it("without a repair, demands the entries of the old database only if a start could load that", () => {
    for (const step of [single, baseInCluster()]) {
      assert.match(objectionTo(step, candidateOf(), later)!, /entry 10/);
      assert.equal(objectionTo(step, candidateOf(), { ...later, isLoadable: false }), undefined);
    }
  });
});

describe("disablesAuth", () => {
  const withAuth = { ...later, auth: { isEnabled: true, revision: 1 } };

  it("holds only for a single member's copy that ends before a database with authentication", () => {
    assert.equal(disablesAuth(candidateOf(), withAuth), true);

    assert.equal(disablesAuth(candidateOf(), later), false);
    assert.equal(disablesAuth(candidateOf({}, { auth: { isEnabled: true, revision: 1 } }), withAuth), false);
    assert.equal(disablesAuth(candidateOf({ recoveredIndex: 11 as RaftIndex }), withAuth), false);
    assert.equal(disablesAuth(candidateOf({ hasPeers: true }), withAuth), false);
  });
});

describe("a repair that only drops the history", () => {
  const step: RepairStep = { action: "repair", lossMax: "nothing", isListedAlone: true, canServe: true };
  const dropsHistory = { onlyDropsHistory: true };

  it("has no result for a member that can serve, unless it is known to lose more", () => {
    assert.equal(shortfallOf(step, candidateOf({}, dropsHistory))?.kind, "no result");
    assert.equal(shortfallOf(step, candidateOf({ writes: ["a put"] }, dropsHistory))?.kind, "loses keys");
    assert.equal(shortfallOf(step, candidateOf()), undefined);
    assert.equal(shortfallOf({ ...step, canServe: undefined }, candidateOf({}, dropsHistory)), undefined);
  });
});

describe("ownSource", () => {
  it("takes the WAL instead of a database that has no entry", () => {
    assert.equal(ownSource({ index: 0, term: 0 } as LogPosition, undefined), "wal");
  });
});

describe("ownUploads", () => {
  it("is a step of a single member, which a base with peers must not complete", () => {
    assert.equal(ownUploads(20, inSync).isSingle, true);
  });
});

describe("withoutLastWrites", () => {
  it("lets a base end with the unread rows only if those are beyond the WAL", () => {
    const indexWith = (walEnd: number) => withoutLastWrites({ index: 9, message: "" }, walEnd).result.index;
    assert.deepEqual([indexWith(8), indexWith(9)], [8, 9]);
  });
});

describe("a base that ends with the old database", () => {
  it("does not count as turning authentication off", () => {
    const old = { ...later, auth: { isEnabled: true, revision: 1 } };
    assert.equal(disablesAuth(candidateOf({ recoveredIndex: 10 as RaftIndex }), old), false);
  });
});
