/** Short random simulations on a shared log. They pass on the real code, and fail with an injected bug. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { bugs } from "./bugs.ts";
import { type SharedReport, SharedSimulation } from "./shared-simulation.ts";

/** The timeout is generous, for busy hosts. */
const limits = { timeout: 300_000 };
/** A change to the order of random draws moves an effect to other seeds, so each test tries several. */
const seedsMax = 60;

const faults = {
  members: [],
  shared: ["rollback", "restore", "replace", "lose data", "bad store links"],
} as const;

/** The events that the seeds must include between them. */
const countsOf = ({ snapshots, leaseExpiries, watchCompactions, recovery }: SharedReport) => {
  const { repairedEntries, rebuilds, takeovers } = recovery;
  return { snapshots, leaseExpiries, watchCompactions, repairedEntries, rebuilds, takeovers };
};

describe("simulated clusters on a shared log", () => {
  it("uphold their guarantees through repairs, rebuilds and takeovers", limits, async () => {
    let missing: string[] | undefined;
    // The first two suffice.
    for (const seed of [1, ...Array.from({ length: seedsMax }, (_, i) => 6 + i)]) {
      const counts = Object.entries(
        countsOf(await new SharedSimulation({ seed, faults, faultyMs: 8_000 }).run()),
      );
      missing = counts
        .filter(([name, count]) => count === 0 && (missing?.includes(name) ?? true))
        .map(([name]) => name);
      if (missing.length === 0) return;
    }
    assert.fail(`no seed had ${missing}`);
  });

  it("run deterministically for a given seed", limits, async () => {
    const run = () => new SharedSimulation({ seed: 77, faults, faultyMs: 1_000 }).run();
    assert.deepEqual(await run(), await run());
  });

  const detections = [
    [bugs.earlierCall, 7, [], "bad store links", /linearizable: /],
    [bugs.noJump, 2, ["kill"], "rollback", /revision jump: /],
  ] as const;
  for (const [bug, firstSeed, members, shared, message] of detections) {
    it(`fail if ${bug.name}`, limits, async () => {
      const runSeeds = async () => {
        for (let seed = firstSeed; seed < firstSeed + seedsMax; seed++)
          await new SharedSimulation({
            seed,
            bug,
            faultyMs: 5_000,
            faults: { members, shared: [shared] },
          }).run();
      };
      await assert.rejects(runSeeds(), message);
    });
  }
});
