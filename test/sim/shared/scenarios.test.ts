/** Runs each scenario on the real code, and again with each injected bug that it must detect. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { bugs } from "./bugs.ts";
import { corruption } from "./scenarios/corruption.ts";
import { election } from "./scenarios/election.ts";
import { lostEntries } from "./scenarios/lost-entries.ts";
import { members } from "./scenarios/members.ts";
import { pauses } from "./scenarios/pauses.ts";
import { restores } from "./scenarios/restores.ts";
import { store } from "./scenarios/store.ts";
import { play } from "./sim-shared-log-cluster.ts";

/** The timeout is generous, for busy hosts. */
const limits = { timeout: 120_000 };
const scenarios = [...election, ...members, ...store, ...pauses, ...corruption, ...lostEntries, ...restores];

describe("a cluster on a shared log", () => {
  for (const scenario of scenarios) {
    it(scenario.name, limits, () => play(scenario));
    for (const [bug, message] of scenario.detects ?? [])
      it(`${scenario.name}, but not if ${bug.name}`, limits, () =>
        assert.rejects(play(scenario, bug), message),
      );
  }

  it("has a scenario for every injected bug", () => {
    const detected = new Set(scenarios.flatMap(({ detects = [] }) => detects.map(([bug]) => bug)));
    assert.deepEqual(
      Object.values(bugs).filter((bug) => !detected.has(bug)),
      [],
    );
  });
});
