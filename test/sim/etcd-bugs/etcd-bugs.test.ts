/** Checks that the equivalent of each etcd bug is detected. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { authenticateMeanwhile, defragmentMeanwhile, receiveTwice } from "./after-snapshots.ts";
import { etcdBugs } from "./all.ts";
import { find } from "./etcd-bug.ts";
import { readAsOldLeader } from "./late-responses.ts";

/** The timeout is generous, for busy hosts. */
const limitMs = 120_000;
const triesMax = 60;

describe("etcd's past bugs are detected:", () => {
  for (const bug of etcdBugs) {
    const { firstSeed = 1, name, issue } = bug;
    it(`${name} (${issue})`, { timeout: limitMs }, async () => {
      const found = await find(bug, firstSeed, triesMax);
      assert.match(found?.message ?? `nothing, in ${triesMax} seeds from ${firstSeed}`, bug.found);
    });
  }
});

describe("without injected bugs, a member", () => {
  it("does not confirm a read with stale heartbeat responses", () => readAsOldLeader());

  for (const seed of [1, 2, 6]) {
    it(`enforces permissions that it learned from a snapshot, with seed ${seed}`, { timeout: limitMs }, () =>
      authenticateMeanwhile(seed),
    );
    it(`can be defragmented while a snapshot is installed, with seed ${seed}`, { timeout: limitMs }, () =>
      defragmentMeanwhile(seed),
    );
    it(`tolerates a duplicate snapshot, with seed ${seed}`, { timeout: limitMs }, () => receiveTwice(seed));
  }
});
