import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { AssertionError } from "../lib/assert.ts";
import { decide } from "./decide.ts";
import { baseInCluster } from "./decide-copy.ts";
import type { Facts } from "./facts.ts";
import { hasPeers } from "./failure.ts";
import { assertMayPerform } from "./invariants.ts";
import type { Step } from "./steps.ts";
import {
  behind,
  clusterVoter,
  error,
  factsOf,
  failed,
  loaded,
  ownResult,
  serving,
} from "./testing/examples.ts";

const repairs = { policy: { mayRepair: true } } as const;
const rejoins = { policy: { mayRepair: true, mayRejoin: true } } as const;
const heals = { policy: { mayRepair: true, mayLose: true } } as const;
const repair = { kind: "no result", reason: "" } as const;
const unfit = { kind: "unfit", reason: "", hasCopied: false } as const;

const rejoin: Step = { action: "rejoin", cause: error, hasUnusableFiles: true };
const rebase = baseInCluster();
const restoreOver: Step = { action: "restore over", revisionMin: 5 };
const lossyRepair: Step = { action: "repair", lossMax: "last writes", isListedAlone: true };
const keep: Step = { action: "keep", backupRevision: 0, warning: { kind: "kept", reason: "" } };
const serve: Step = {
  action: "serve",
  requiredIndex: 0,
  mustBump: false,
  backupRevision: 0,
  historyAfterBump: "uncompared",
};

const cases: readonly { step: Step; allowed: Facts; forbidden: Readonly<Record<string, Facts>> }[] = [
  {
    step: rejoin,
    allowed: factsOf(failed({ repair: hasPeers, rebase: unfit }), rejoins),
    forbidden: {
      "while the member serves": factsOf(serving(), rejoins),
      "after another error": factsOf(failed({ kind: "other", rebase: unfit }), rejoins),
      "against the settings": factsOf(failed({ rebase: unfit }), heals),
      "before a base was tried": factsOf(failed({ repair: hasPeers }), rejoins),
    },
  },
  {
    step: rebase,
    allowed: factsOf(failed(), rejoins),
    forbidden: {
      "after a verdict of the peers": factsOf(failed({ hasUnusableFiles: false }), rejoins),
      "at a loss, in a cluster with the default settings": factsOf(failed(), repairs),
    },
  },
  {
    step: { ...rebase, mustBeLossless: true },
    allowed: factsOf(failed(), repairs),
    forbidden: { "against the settings": factsOf(failed()) },
  },
  {
    step: { ...rebase, isSingle: true },
    allowed: factsOf(failed({ repair }), heals),
    forbidden: {
      "at a loss, for a single member with the default settings": factsOf(failed({ repair }), rejoins),
    },
  },
  {
    step: restoreOver,
    allowed: factsOf(failed({ repair, rebase: unfit, servedRevision: 5 }), heals),
    forbidden: {
      "before a base was tried": factsOf(failed({ repair }), heals),
      "if a base may fit": factsOf(failed({ repair, rebase: { ...unfit, kind: "blocked" } }), heals),
      "over rows that a repair can use": factsOf(
        failed({ repair: { kind: "loses keys", reason: "", result: ownResult }, rebase: unfit }),
        heals,
      ),
      "below a served revision": factsOf(failed({ repair, rebase: unfit, servedRevision: 6 }), heals),
    },
  },
  {
    step: lossyRepair,
    allowed: factsOf(failed({ repair, rebase: unfit }), heals),
    forbidden: {
      "before the backup was tried": factsOf(failed({ repair }), heals),
      "with the default settings": factsOf(failed({ repair, rebase: unfit }), repairs),
    },
  },
  {
    step: { action: "restore" },
    allowed: factsOf({ state: "empty" }, { policy: { onEmpty: "restore" } }),
    forbidden: {
      "over data": factsOf(failed(), { policy: { onEmpty: "restore" } }),
      "against the settings": factsOf({ state: "empty" }, { policy: { onEmpty: "wait" } }),
    },
  },
  {
    step: keep,
    allowed: factsOf(loaded(), { policy: { onStale: "keep" } }),
    forbidden: { "against the settings": factsOf(loaded(), { policy: { onStale: "wait" } }) },
  },
  {
    step: serve,
    allowed: factsOf(loaded(clusterVoter), { history: behind }),
    forbidden: { "for a stale sole voter": factsOf(loaded(), { history: behind }) },
  },
];

describe("the invariants of the recovery", () => {
  for (const { step, allowed, forbidden } of cases) {
    for (const [when, facts] of Object.entries(forbidden)) {
      it(`forbid the step "${step.action}" ${when}`, () => {
        assertMayPerform(step, allowed);
        assert.throws(() => assertMayPerform(step, facts), AssertionError);
      });
    }
  }

  it("let a stale sole voter serve once its backup is no longer configured", () => {
    const facts = factsOf(loaded(), { history: behind, backup: { state: "disabled", wasUsed: true } });
    const step = decide(facts);
    assert.equal(step.action, "serve");
    assertMayPerform(step, facts);
  });
});

describe("the invariants of a repair and a rejoin", () => {
  it("let no setting give up a key", () => {
    const facts = factsOf(failed({ repair, rebase: unfit }), heals);
    assertMayPerform(lossyRepair, facts);
    assert.throws(() => assertMayPerform({ ...lossyRepair, lossMax: "keys" }, facts), AssertionError);
  });

  it("require no base before a rejoin if the member has turned out to be single", () => {
    assertMayPerform(rejoin, factsOf(failed({ repair }), rejoins));
  });
});
