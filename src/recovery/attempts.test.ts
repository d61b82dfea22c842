import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { CopyTooLargeError } from "../datadir/copy-space.ts";
import { BumpRequiredError } from "../replication/raft/revision-bump.ts";
import { attemptsAfter, noAttempts, restartDelayMs } from "./attempts.ts";
import { decide } from "./decide.ts";
import { baseInCluster } from "./decide-copy.ts";
import type { Attempts, MemberState } from "./facts.ts";
import { hasPeers } from "./failure.ts";
import type { Step } from "./steps.ts";
import { clusterVoter, error, factsOf, failed, loaded, serving } from "./testing/examples.ts";

const closed = { state: "closed" } as const;
const [hourMs, dayMs] = [3_600_000, 86_400_000];

/** The step starts at `nowMs`, and takes a second. */
const after = (
  step: Step,
  from: MemberState,
  attempts: Partial<Attempts> = {},
  nowMs = 0,
  to: MemberState = closed,
) => attemptsAfter(factsOf(from, { attempts, nowMs }), step, to, nowMs + 1_000);

describe("attemptsAfter", () => {
  it("does not hide a later failure behind the halt of a copy", () => {
    const duplicate = failed({ kind: "duplicate" });
    const halt = decide(factsOf(duplicate, { policy: { mayRepair: true, mayLose: true, mayRejoin: true } }));
    assert.equal(halt.action, "halt");

    const attempts = after(halt, duplicate);
    const portInUse = failed({ kind: "other", wasServing: false });
    assert.equal(decide(factsOf(portInUse, { attempts })).action, "exit");
  });

  it("does not hide a later failure behind a lack of space", () => {
    const halted = after(
      { action: "halt", error, forMs: 0, needsDatabase: false, lacksOnlySpace: true },
      failed(),
    );
    assert.deepEqual(halted, { ...noAttempts, failedStarts: 1 });
  });

  it("remembers an attempt to heal that has not fitted, until the member serves", () => {
    const shortage = { path: "data", freeBytes: 1, downloadBytes: 0 };
    const blocked = { kind: "blocked", reason: "", hasCopied: true } as const;
    const member = failed({
      repair: { ...blocked, error: new CopyTooLargeError("full", shortage) },
      rebase: { ...blocked, shortage: { ...shortage, path: "base" } },
      restore: { reason: "", bytes: 0, shortage: { ...shortage, path: "restore" } },
    });
    const steps: Step[] = [
      { action: "repair", lossMax: "nothing", isListedAlone: true },
      baseInCluster(),
      { action: "restore over", revisionMin: 0 },
      { action: "open" },
    ];
    const paths = steps.map((step) => after(step, failed(), {}, 0, member).shortage?.path);
    assert.deepEqual(paths, ["data", "base", "restore", undefined]);

    assert.equal(after({ action: "open" }, closed, { shortage }, 0, failed()).shortage, shortage);
    assert.equal(after({ action: "open" }, closed, { shortage }, 0, serving()).shortage, undefined);
  });

  it("delays each further start of a halted or stale member, up to an hour", () => {
    const halted = after({ action: "halt", error, forMs: 0, needsDatabase: true }, failed());
    assert.deepEqual(halted, { ...noAttempts, failedStarts: 1, haltError: error });

    const wait = { action: "wait", reason: "", forMs: 0 } as const;
    assert.equal(after({ ...wait, data: "stale" }, closed, halted).failedStarts, 2);
    assert.deepEqual(after({ ...wait, data: "empty" }, closed, halted), halted);
    assert.deepEqual(
      [0, 1, 99].map((failedStarts) => restartDelayMs({ ...noAttempts, failedStarts })),
      [10_000, 40_000, hourMs],
    );
  });

  it("counts the rejoins that fail in a row, and not one that has ended or served", () => {
    const rejoin: Step = { action: "rejoin", cause: error, hasUnusableFiles: true };
    const failedRejoinsAfter = (step: Step, to: MemberState) =>
      after(step, failed(), { failedRejoins: 1 }, 0, to).failedRejoins;

    assert.equal(failedRejoinsAfter(rejoin, failed()), 2);
    assert.equal(failedRejoinsAfter(rejoin, closed), 0);
    assert.equal(failedRejoinsAfter(rejoin, failed({ repair: hasPeers })), 0);
    assert.equal(failedRejoinsAfter(rejoin, serving()), 0);
    assert.equal(failedRejoinsAfter({ action: "halt", error, forMs: 0, needsDatabase: true }, closed), 0);
  });

  it("ends a halt when the member was ready, and resets the delay only after an hour of service", () => {
    const halted = { ...noAttempts, failedStarts: 3, haltError: error };
    const closeAfter = (member: MemberState, servedMs: number) =>
      after({ action: "close", next: closed }, member, halted, 500 + servedMs);

    assert.deepEqual(closeAfter(serving({ sinceMs: 500 }), hourMs), { ...noAttempts, failedStarts: 3 });
    assert.deepEqual(closeAfter(serving({ sinceMs: 500 }), hourMs + 1), noAttempts);
    for (const member of [serving({ isReady: false }), loaded()])
      assert.deepEqual(closeAfter(member, dayMs), halted);
  });

  it("counts the failed restores that came about equally far", () => {
    const before = { failedRestores: 2, restoreBytes: 100 };
    for (const action of ["restore", "check target"] as const) {
      const endingIn = (to: MemberState) => {
        const { failedRestores, restoreBytes } = after({ action }, { state: "empty" }, before, 0, to);
        return [failedRestores, restoreBytes];
      };
      assert.deepEqual(endingIn({ state: "empty", failure: { reason: "", bytes: 200 } }), [3, 200]);
      assert.deepEqual(endingIn({ state: "empty", failure: { reason: "", bytes: 201 } }), [1, 201]);
      assert.deepEqual(endingIn(closed), [0, 0]);
    }
  });

  it("delays the next attempt to heal from the end of the last step, and starts over after a quiet day", () => {
    const repair = { action: "repair", lossMax: "nothing", isListedAlone: true } as const;
    const timesOf = ({ heals, healDueMs }: Attempts) => [heals, healDueMs];
    const earlier = { heals: 1, healDueMs: 6_000 };

    assert.deepEqual(timesOf(after(repair, failed())), [1, 6_000]);
    assert.deepEqual(timesOf(after(repair, failed(), earlier, 6_000 + dayMs)), [2, dayMs + 27_000]);
    assert.deepEqual(timesOf(after(repair, failed(), earlier, 6_001 + dayMs)), [1, dayMs + 12_001]);
    assert.deepEqual(timesOf(after(repair, failed(), { heals: 99 })), [100, dayMs + 1_000]);

    const unrepaired = failed({ repair: { kind: "no result", reason: "" } });
    assert.deepEqual(
      timesOf(after({ action: "restore over", revisionMin: 0 }, unrepaired, earlier, 50_000)),
      [1, 56_000],
    );
  });

  it("delays the next attempt of a member that has stopped serving, even if it turns out to have peers", () => {
    const step = { action: "repair", lossMax: "nothing", isListedAlone: true } as const;
    const dueAfter = (servedRevision: number | undefined) => {
      const member = failed({ servedRevision });
      return after(step, member, {}, 0, { ...member, repair: { kind: "has peers", reason: "" } }).healDueMs;
    };
    assert.deepEqual([dueAfter(undefined), dueAfter(100)], [0, 6_000]);
  });

  it("delays a cluster member's next request for a base only if it has copied data", () => {
    const step = baseInCluster();
    const dueAfter = (hasCopied: boolean) =>
      after(step, failed(), {}, 0, failed({ rebase: { kind: "blocked", reason: "", hasCopied } })).healDueMs;
    assert.deepEqual([dueAfter(false), dueAfter(true)], [0, 6_000]);
  });

  it("keeps a bump due for one start", () => {
    const elected = failed({ kind: "needs bump", error: new BumpRequiredError(7) });
    const due = after({ action: "open" }, elected);
    assert.deepEqual(due.bump, { lastIndex: 7, isDue: true });

    const serve = decide(factsOf(loaded(clusterVoter)));
    assert.deepEqual(after(serve, loaded(), due).bump, { lastIndex: 7, isDue: false });
  });

  it("notes the one start after a removal", () => {
    const removed = { state: "removed", wasRemovedWhileDown: true } as const;
    assert.equal(after({ action: "open" }, removed).hasRecheckedRemoval, true);
    assert.equal(after({ action: "open" }, closed).hasRecheckedRemoval, false);
    assert.deepEqual(after({ action: "open" }, closed), noAttempts);
    assert.deepEqual(after({ action: "watch" }, removed), noAttempts);
  });
});

describe("the delay of the next attempt to heal", () => {
  const failure = { kind: "unfit", reason: "", hasCopied: false } as const;

  it("grows after a base that has copied nothing, if the member is single or has usable data", () => {
    const healsAfter = (step: Step, changes = {}) => {
      const from = failed({ repair: hasPeers, ...changes });
      return after(step, from, {}, 0, { ...from, rebase: failure }).heals;
    };
    assert.equal(healsAfter(baseInCluster()), 0);
    assert.equal(healsAfter(baseInCluster(), { indexInBackup: 20 }), 1);
    assert.equal(healsAfter({ ...baseInCluster(), isSingle: true }), 1);
  });
});
