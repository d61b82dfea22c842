import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { type HistoryState, inSync, newGeneration } from "../datadir/history-state.ts";
import { jumpRevisions } from "../lib/ids.ts";
import { decide } from "./decide.ts";
import { baseInCluster } from "./decide-copy.ts";
import type { BackupState, Facts, PendingUpload } from "./facts.ts";
import { assertMayPerform } from "./invariants.ts";
import { preview } from "./preview.ts";
import {
  ahead,
  behind,
  clusterVoter,
  current,
  factsOf,
  historyTo,
  loaded,
  serving,
  silent,
  since,
  soleVoter,
  staleness,
  starting,
  uncompared,
} from "./testing/examples.ts";

const { reason } = staleness;
const noElections = Number.MAX_SAFE_INTEGER;
const raised = 100 + jumpRevisions;
const serve = {
  action: "serve",
  requiredIndex: 0,
  mustBump: false,
  backupRevision: 0,
  historyAfterBump: "uncompared",
};
const disabled = (wasUsed: boolean): BackupState => ({ state: "disabled", wasUsed });

/** The member has bumped its revision at revision 100 without a comparison. */
const bumped = (isChosen: boolean): HistoryState => ({
  kind: "uncompared",
  since: { ...since, idleRevision: raised },
  generation: { id: "new", isChosen, backupRevision: 0 },
});

describe("decide, for a sole voter that has loaded its data", () => {
  it("waits longer for the backup if it is likely to lack writes", () => {
    const ask = (timeoutMs: number) => ({ action: "ask backup", timeoutMs });
    assert.deepEqual(decide(factsOf(loaded())), ask(3_000));
    assert.deepEqual(decide(factsOf(loaded({ isForced: true }))), ask(15_000));
    assert.deepEqual(decide(factsOf(loaded(), { history: behind })), ask(15_000));
  });

  it("lowers the recorded end of data that has lost entries since, before it asks the backup", () => {
    const end = { index: since.index - 1, revision: 90 };
    assert.deepEqual(decide(factsOf(loaded(end), { history: uncompared })), {
      action: "record",
      history: { ...uncompared, since: { ...end, idleRevision: 90 } },
    });
  });

  it("serves current data, and would start a generation above the backup if it is forced", () => {
    const step = decide(factsOf(loaded(), { backup: current }));
    assert.deepEqual(step, { ...serve, backupRevision: 100, historyAfterBump: "new generation" });
  });

  it("closes stale data and records why, or keeps it if the policy says so", () => {
    const next = { state: "stale", reason };
    const history = { ...behind, generation: undefined };
    assert.deepEqual(decide(factsOf(loaded(), { backup: ahead })), { action: "close", next, history });

    const kept = decide(factsOf(loaded(), { backup: ahead, policy: { onStale: "keep" } }));
    assert.deepEqual(kept, { action: "keep", backupRevision: 200, warning: { kind: "kept", reason } });
  });

  it("stays stale while the backup is silent, and no longer once that has changed", () => {
    assert.equal(preview(factsOf(loaded(), { history: behind, backup: silent })).step.action, "wait");

    const { step, facts } = preview(factsOf(loaded(), { history: behind, backup: current }));
    assert.deepEqual([step.action, facts.history.kind], ["serve", "uncompared"]);
  });

  it("records where its data ended at the first start without a comparison", () => {
    const history = { ...uncompared, generation: undefined };
    const warning = { kind: "uncompared", reason: "no response" };
    assert.deepEqual(decide(factsOf(loaded(), { backup: silent })), { action: "record", history, warning });
    assert.deepEqual(decide(factsOf(loaded(), { backup: disabled(true) })), {
      action: "record",
      history,
      warning: undefined,
    });

    for (const backup of [silent, disabled(true)]) {
      assert.deepEqual(decide(factsOf(loaded({ revision: 150 }), { backup, history: uncompared })), serve);
    }
    assert.deepEqual(decide(factsOf(loaded(), { backup: disabled(false) })), serve);
  });

  it("serves stale data only if it has accepted writes after a bump that no operator chose", () => {
    const action = (history: HistoryState, revision: number) =>
      preview(factsOf(loaded({ revision }), { history, backup: ahead })).step.action;

    assert.equal(action(bumped(false), raised + 1), "serve");
    assert.equal(action(bumped(false), raised), "wait");
    assert.equal(action(bumped(true), raised + 1), "wait");
    assert.equal(action(uncompared, 101), "wait");
  });

  it("raises chosen data above the backup, also if only an earlier comparison knows its revision", () => {
    const stepOf = (history: HistoryState, backup: BackupState, revision = 100) =>
      preview(factsOf(loaded({ revision }), { history, backup })).step;
    const ofCluster = [historyTo(300), historyTo(200)];

    assert.deepEqual(stepOf(newGeneration("new"), { ...current, ofCluster }), {
      ...serve,
      mustBump: true,
      backupRevision: 300,
    });
    assert.deepEqual(stepOf(newGeneration("new", 200), silent), {
      ...serve,
      mustBump: true,
      backupRevision: 200,
    });
    assert.deepEqual(stepOf(newGeneration("new", 200), silent, raised), { ...serve, backupRevision: 200 });
    assert.deepEqual(stepOf(newGeneration("new"), { ...current, ofCluster: [] }), serve);
  });

  it("raises forked data above the backup once, also above what that has gained since", () => {
    const history = { kind: "forked", backupRevision: 200 } as const;
    const forked = { ...serve, backupRevision: 200, historyAfterBump: "unchanged" };
    const stepWith = (revision: number, backup: Facts["backup"]) =>
      decide(factsOf(loaded({ revision }), { history, backup }));

    assert.equal(stepWith(100, { state: "unasked" }).action, "ask backup");
    assert.deepEqual(stepWith(100, silent), { ...forked, mustBump: true });
    assert.deepEqual(stepWith(raised, ahead), forked);

    // The data is an old image from after the bump.
    const later = { ...ahead, ofCluster: [historyTo(raised + 50)] };
    assert.deepEqual(stepWith(raised, later), { ...forked, backupRevision: raised + 50, mustBump: true });
  });

  it("takes back the writes that it has uploaded itself, unless that could lose or undo anything", () => {
    const backup = { ...ahead, isOwnUpload: true };
    const policy = { mayRepair: true };
    const actionOf = (changes: Parameters<typeof factsOf>[1], data: Parameters<typeof loaded>[0] = {}) =>
      preview(factsOf(loaded(data), { backup, policy, ...changes })).step.action;

    assert.equal(actionOf({}), "rebase");
    assert.equal(actionOf({ history: uncompared }), "rebase");

    assert.equal(actionOf({ backup: ahead }), "wait");
    assert.equal(actionOf({ policy: {} }), "wait");
    assert.equal(actionOf({ policy: { onStale: "keep" } }), "keep");
    assert.equal(actionOf({ attempts: { healDueMs: 1 } }), "wait");
    assert.equal(actionOf({ history: uncompared }, { revision: 101 }), "wait");
    assert.equal(actionOf({ history: newGeneration("kept", 200) }), "wait");
    assert.equal(actionOf({}, { isForced: true }), "wait");
  });

  it("never replaces or repairs the data, and repeats no revision of a backup that it has seen", () => {
    const histories = [inSync, uncompared, behind, bumped(true), bumped(false), newGeneration("new", 200)];
    const situations = histories.flatMap((history) =>
      [current, ahead, silent].map((backup) => ({ history, backup })),
    );
    for (const { history, backup } of situations) {
      for (const policy of [{}, { mayRepair: true, mayLose: true }, { mayRepair: true, mayRejoin: true }]) {
        for (const revision of [100, 150, raised, raised + 1]) {
          const facts = factsOf(loaded({ revision }), { history, backup, policy });
          const { step } = preview(facts);
          const context = JSON.stringify({ history, backup, revision, step });

          assert.ok(step.action === "serve" || step.action === "wait", context);
          const repeatsRevision =
            step.action === "serve" && !step.mustBump && backup === ahead && revision <= 200;
          assert.ok(!repeatsRevision, context);
        }
      }
    }
  });
});

describe("decide, for a member of a cluster", () => {
  const watch = { action: "watch", forMs: 1_000 };
  const free = { action: "require", index: 0 };
  const waiting = starting({ requiredIndex: 20 });
  const clusterBehind = { ...behind, generation: undefined, isSoleVoter: false } as HistoryState;

  it("starts at once, but stays out of elections if it has a backup to compare with", () => {
    const stepOf = (changes: Parameters<typeof factsOf>[1]) => decide(factsOf(loaded(clusterVoter), changes));
    assert.deepEqual(stepOf({}), { ...serve, requiredIndex: noElections });
    assert.deepEqual(stepOf({ backup: disabled(true) }), serve);
    assert.deepEqual(stepOf({ policy: { onStale: "keep" } }), serve);
  });

  it("takes part in elections once it has joined, or unless the backup proves its log too short", () => {
    assert.deepEqual(decide(factsOf(starting())), { action: "ask backup", timeoutMs: 3_000 });
    assert.deepEqual(decide(factsOf(starting({ isReady: true }))), free);
    assert.deepEqual(decide(factsOf(starting({ isReady: true }), { backup: ahead })), free);
    for (const backup of [current, silent]) assert.deepEqual(decide(factsOf(starting(), { backup })), free);

    const requiring = (requiredIndex: number) =>
      decide(factsOf(starting(), { backup: { ...ahead, staleness: { ...staleness, requiredIndex } } }));
    assert.deepEqual(requiring(10), free);
    assert.deepEqual(requiring(11), { action: "require", index: 11 });
  });

  it("lets the peer of a solo leader campaign if it lacks entries, but no revision", () => {
    const stepOf = (hasWitness: boolean, revision: number) =>
      decide(factsOf(starting({ data: { ...clusterVoter, hasWitness, revision } }), { backup: ahead }));
    assert.deepEqual(stepOf(true, 200), free);
    assert.deepEqual(stepOf(true, 199), { action: "require", index: 20 });
    assert.deepEqual(stepOf(false, 200), { action: "require", index: 20 });
  });

  it("requires every entry of a member of a pair that has lost some, because a change of users has no revision", () => {
    const data = {
      ...clusterVoter,
      hasWitness: true,
      isRecovering: true,
      revision: 200,
      appliedRevision: 200,
    };
    assert.deepEqual(decide(factsOf(starting({ data }), { backup: ahead })), {
      action: "require",
      index: 20,
    });
  });

  it("does nothing about elections once it is free, or without loaded data", () => {
    for (const member of [starting({ requiredIndex: 0 }), starting({ data: undefined })]) {
      assert.deepEqual(decide(factsOf(member, { backup: ahead })), { action: "watch" });
    }
  });

  it("calls for an operator only after 5 s without a leader, and records that first", () => {
    const after = (nowMs: number, changes: Partial<Facts> = {}) =>
      decide(factsOf({ ...waiting, sinceMs: 1_000 }, { backup: ahead, nowMs, ...changes }));

    assert.deepEqual(after(5_999), watch);
    assert.deepEqual(after(6_000, { member: { ...waiting, hasLeader: true } }), watch);
    assert.deepEqual(after(6_000), { action: "record", history: clusterBehind });
    assert.deepEqual(after(6_000, { history: clusterBehind }), { ...watch, stale: reason });
  });

  it("takes a base in place of an operator if its own record shows that it has uploaded what it lacks", () => {
    const actionOf = (backup: Facts["backup"], mayRepair: boolean) =>
      decide(factsOf(waiting, { backup, policy: { mayRepair }, nowMs: 60_000 })).action;
    const ownUpload = { ...ahead, isOwnUpload: true };

    assert.equal(actionOf(ownUpload, true), "close");
    assert.equal(actionOf(ownUpload, false), "record");
    assert.equal(actionOf(ahead, true), "record");
  });

  it("neither calls for an operator nor takes a base while a voter checks its database", () => {
    const member = { ...waiting, hasCheckingVoter: true };
    assert.deepEqual(decide(factsOf(member, { backup: ahead, nowMs: 60_000 })), watch);
  });

  it("keeps waiting after a restart without a response", () => {
    const step = decide(factsOf(starting(), { history: clusterBehind, backup: silent }));
    assert.deepEqual(step, { action: "require", index: 20 });
  });

  it("forgets the verdict when it has joined, but not a generation that the backup has yet to learn of", () => {
    const joined = { ...waiting, isReady: true };
    assert.deepEqual(decide(factsOf(joined, { history: clusterBehind })), {
      action: "record",
      history: inSync,
    });

    const { generation } = bumped(true);
    const step = decide(factsOf(joined, { history: { ...clusterBehind, generation } as HistoryState }));
    assert.deepEqual(step, {
      action: "record",
      history: { kind: "uncompared", since, generation },
      warning: undefined,
    });
  });
});

describe("decide, before the first upload of a member that is not in sync", () => {
  const warning = { kind: "forked", reason };

  function stepOf(changes: Partial<PendingUpload>, revision = changes.revision ?? 100) {
    const upload = {
      history: uncompared,
      comparison: ahead,
      revision: 100,
      leaseRevisions: 0,
      isSoleVoter: true,
      ...changes,
    };
    return decide(factsOf(serving({ data: soleVoter, upload, revision })));
  }

  it("uploads if the backup has nothing that the member lacks", () => {
    assert.deepEqual(stepOf({ comparison: current }), { action: "upload", generation: undefined });
  });

  it("stops a stale sole voter that has accepted no write", () => {
    const next = { state: "closed" };
    assert.deepEqual(stepOf({}), { action: "close", next, history: { ...behind, generation: undefined } });
  });

  it("does not count the end of a lease as a write", () => {
    const history = { ...behind, generation: undefined, since: { ...since, idleRevision: 102 } };
    assert.deepEqual(stepOf({ revision: 102, leaseRevisions: 2 }), {
      action: "close",
      next: { state: "closed" },
      history,
    });
    assert.deepEqual(stepOf({ revision: 103, leaseRevisions: 2 }), stepOf({ revision: 101 }));
  });

  it("restarts a sole voter that has writes of its own above the backup, even if they follow the comparison", () => {
    const restart = {
      action: "close",
      next: { state: "closed" },
      history: { kind: "forked", backupRevision: 200 },
      warning,
    };
    assert.deepEqual(stepOf({ revision: 101 }), restart);
    assert.deepEqual(stepOf({ revision: 100 }, 101), restart);
    assert.deepEqual(stepOf({ history: newGeneration("new") }), restart);
  });

  it("keeps both histories without a restart if the member is above the backup already, or has peers", () => {
    const upload = { action: "upload", generation: undefined, warning };
    assert.deepEqual(stepOf({ revision: raised }), upload);
    assert.deepEqual(stepOf({ isSoleVoter: false }), upload);
    assert.deepEqual(stepOf({ isSoleVoter: false, revision: 101 }), upload);
  });

  it("replaces a history with later revisions only if the data was chosen over it", () => {
    const ofCluster = [historyTo(90), historyTo(100), historyTo(200)];
    const replaced = (history: HistoryState, comparison: PendingUpload["comparison"]) => {
      const step = stepOf({ history, comparison: { ...comparison, ofCluster }, isSoleVoter: false });
      assert.ok(step.action === "upload" && step.generation?.id === "new");
      return step.generation.replaces.map(({ timeline }) => timeline);
    };

    assert.deepEqual(replaced(bumped(true), current), ["to 90", "to 100", "to 200"]);
    assert.deepEqual(replaced(bumped(true), ahead), ["to 90"]);
    assert.deepEqual(replaced(bumped(false), current), ["to 90"]);
  });
});

describe("decide, for a sole voter that has won an election after a known loss", () => {
  const attempts = { bump: { lastIndex: soleVoter.index, isDue: true } };

  it("bumps when it serves, and changes no step before that", () => {
    assert.deepEqual(decide(factsOf(loaded(), { attempts })), decide(factsOf(loaded())));
    assert.deepEqual(decide(factsOf(loaded(), { attempts, backup: disabled(false) })), {
      ...serve,
      mustBump: true,
    });
  });
});

describe("decide, for a member of a cluster that has lost entries which only the backup has", () => {
  it("may take a base, and so keeps its ID", () => {
    const changes = { policy: { mayRepair: true }, backup: ahead, nowMs: 5_000 };
    const member = starting({ data: { ...clusterVoter, isRecovering: true }, requiredIndex: 20 });
    const { facts, step } = preview(factsOf(member, changes));

    assert.deepEqual(step, baseInCluster(20));
    assertMayPerform(step, facts);
  });
});
