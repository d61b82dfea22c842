import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { OperatorBug } from "./bugs.ts";
import { type Command, OperatorSimulation } from "./operator-simulation.ts";

interface Detection {
  readonly commands: readonly Command[];
  readonly found: RegExp;
  /** Chosen to trigger the bug at once. */
  readonly firstSeed: number;
}

const detections: Record<OperatorBug, Detection> = {
  "the host's record is not read": {
    commands: ["rotate", "restore"],
    found: /accepts a retired/,
    firstSeed: 4,
  },
  "the backup's record is not read": {
    commands: ["revoke", "rebuild"],
    found: /accepts a retired/,
    firstSeed: 1,
  },
  "a record is not passed on": {
    commands: ["revoke", "restore", "replace"],
    found: /accepts a retired|rejects a valid/,
    firstSeed: 1,
  },
  "a retired secret vouches for a record": {
    commands: ["rotate", "restore"],
    found: /rejects a valid/,
    firstSeed: 1,
  },
  "an eviction goes by name alone": { commands: ["evict", "rebuild"], found: /honest member/, firstSeed: 11 },
  "a lagging member appends at once": {
    commands: ["revoke"],
    found: /has changed the cluster/,
    firstSeed: 6,
  },
  "a restore keeps the term": { commands: ["restore"], found: /term has fallen/, firstSeed: 6 },
};

const seedsPerBug = 30;
const slow = { timeout: 120_000 };

describe("the operator's commands", () => {
  // In seed 1, new hosts must reject a record in the backup that the previous secret has forged.
  for (const seed of [1, 3, 4]) {
    it(`keep trust, members, term and revision in seed ${seed}`, slow, () =>
      new OperatorSimulation({ seed }).run(),
    );
  }

  for (const [bug, { commands, found, firstSeed }] of Object.entries(detections)) {
    it(`fail if ${bug}`, slow, async () => {
      for (let seed = firstSeed; seed < firstSeed + seedsPerBug; seed++) {
        const simulation = new OperatorSimulation({ seed, commands, bug: bug as OperatorBug });
        const error = await simulation.run().catch((failure: Error) => failure);
        if (error && found.test(error.message)) return;
      }
      assert.fail(`not detected in ${seedsPerBug} seeds from ${firstSeed}`);
    });
  }
});
