/** A fixed set of seeds, and the seeds of regression tests. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { planOf } from "./faults.ts";
import { tailFaultKinds } from "./lost-tails.ts";
import { Simulation, type SimulationReport } from "./simulation.ts";

/** The timeout is generous, for busy hosts. */
const limitMs = 120_000;
const seeds = [1, 2, 3, 5, 8, 12, 101, 102];

/** Seeds that guard against a bug, with its description. */
const regressions = new Map([
  [92, "a paused leader reported a lease as gone that its successor had granted"],
  [145, "a member that joined and crashed before its first entry could not be started again"],
  [226, "the last voter could be removed"],
  [170487520, "a write failure surfaced only after the fault phase, and the member stayed down"],
  [8051, "a member that could not join was restarted endlessly without time advancing"],
  [239889518, "two removals that overlapped left a single member, whose rows then became corrupt"],
]);

const reports: SimulationReport[] = [];

describe("simulated clusters uphold their guarantees", () => {
  for (const seed of seeds) {
    it(`with seed ${seed}`, { timeout: limitMs }, async () => {
      reports.push(await new Simulation({ seed }).run());
    });
  }

  for (const [seed, what] of regressions) {
    it(`with seed ${seed}: ${what}`, { timeout: limitMs }, async () => {
      reports.push(await new Simulation({ seed }).run());
    });
  }

  it("when disks lose WAL tails", { timeout: limitMs }, async () => {
    const kinds = new Set<string>();
    for (let seed = 1; seed <= 20 && !tailFaultKinds.every((kind) => kinds.has(kind)); seed++) {
      const { faults } = await new Simulation({
        seed,
        losesTails: true,
        hasReadFaults: false,
        plan: planOf(["isolate leader"]),
      }).run();
      for (const kind of faults.keys()) kinds.add(kind);
    }
    for (const kind of tailFaultKinds) assert.ok(kinds.has(kind), kind);
  });

  it("under enough activity to be meaningful", () => {
    const sum = (of: (report: SimulationReport) => number) =>
      reports.reduce((total, one) => total + of(one), 0);
    assert.ok(sum(({ completed }) => completed) > 5_000);
    assert.ok(sum(({ elections }) => elections) > reports.length);
    assert.ok(sum(({ snapshots }) => snapshots) > 0);
    assert.ok(sum(({ faults }) => faults.get("read error") ?? 0) > 5);
    assert.ok(sum(({ memberChanges }) => memberChanges) > 0);
    assert.ok(sum(({ watchEvents }) => watchEvents) > 5_000);
    assert.ok(sum(({ watchCompactions }) => watchCompactions) > 0);
    assert.ok(sum(({ leaseExpiries }) => leaseExpiries) > 0);
    assert.ok(sum(({ hashesCompared }) => hashesCompared) > 1_000);
  });

  it("deterministically for a given seed", { timeout: limitMs }, async () => {
    const [first, second] = [await shortRun(77), await shortRun(77)];
    assert.deepEqual(first, second);
    assert.notEqual((await shortRun(78)).events, first.events);
  });
});

function shortRun(seed: number): Promise<SimulationReport> {
  return new Simulation({ seed, faultyMs: 2_000 }).run();
}
