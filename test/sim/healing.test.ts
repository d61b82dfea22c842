/** The simulation of healing must detect each bug in healing-bugs.ts. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { BaseSource } from "../../src/recovery/rebuild/base-source.ts";
import { HealingSimulation } from "./healing.ts";
import { healingBugs } from "./healing-bugs.ts";
import type { SimRecoveryHost } from "./world/sim-recovery-host.ts";

/** The timeout is generous, for busy hosts. */
const limitMs = 300_000;
const seedsMax = 100;

describe("the simulation of healing detects that", () => {
  for (const { name, recovery, size, patchHost, found, firstSeed } of healingBugs) {
    it(name, { timeout: limitMs }, async () => {
      for (let seed = firstSeed; seed < firstSeed + seedsMax; seed++) {
        const buggy = new HealingSimulation({ seed, recovery, size, patchHost });
        const failure = await buggy.run().then(
          () => undefined,
          (error: Error) => error.message,
        );
        if (failure === undefined) continue;

        assert.match(failure, found);
        // Only the bug may cause the failure.
        return new HealingSimulation({ seed, recovery, size }).run();
      }
      assert.fail(`not detected in ${seedsMax} seeds from ${firstSeed}`);
    });
  }
});

/** Makes a member try an empty database before those of its peers. */
function preferEmptyBase(host: SimRecoveryHost): void {
  const sourcesOf = host.sourcesOf.bind(host);
  const rankOf = ({ name }: BaseSource) => (name === "an empty database" ? 0 : 1);

  host.sourcesOf = (hasPeers) => (wal, use) =>
    sourcesOf(hasPeers)(wal, (sources, peers) =>
      use(
        sources.toSorted((a, b) => rankOf(a) - rankOf(b)),
        peers,
      ),
    );
}

describe("an operator who follows the log's advice", () => {
  it("lets a learner rejoin that has entries which the voters have lost", { timeout: limitMs }, async () => {
    const lines: string[] = [];
    await new HealingSimulation({ seed: 204064, log: (line) => void lines.push(line) }).run();
    assert.ok(lines.some((line) => line.endsWith("the operator moves aside the data of m2")));
  });

  it("keeps the last readable copy, although its member was removed", { timeout: limitMs }, async () => {
    const lines: string[] = [];
    const log = (line: string) => void lines.push(line);

    // With this seed and this order of bases, only the removed m1 is left with a readable copy.
    await new HealingSimulation({
      seed: 253592753,
      hasEarlierFaults: true,
      patchHost: preferEmptyBase,
      log,
    }).run();
    assert.ok(lines.some((line) => line.includes("that the cluster has removed it")));
    assert.ok(lines.some((line) => line.endsWith("the operator forces m1")));
  });
});
