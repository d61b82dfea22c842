import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { Prng } from "../../src/lib/testing/prng.ts";
import { BackendCorruptError } from "../../src/storage/backend/errors.ts";
import { AutoFaults } from "./auto-faults.ts";
import { Faults, planOf } from "./faults.ts";
import { startedCluster } from "./scenarios/cluster-client.ts";

describe("the faults of a cluster with `auto`", { timeout: 120_000 }, () => {
  it("take a second member's data only after a repaired member counts in a quorum again", async () => {
    const { cluster, client, followers } = await startedCluster({ isAuto: true });
    const random = new Prng(1);
    const faults = new AutoFaults(cluster, new Faults(cluster, client.network, random, planOf([])), random);
    const [victim] = followers;

    victim.crash("power");
    victim.startError = new BackendCorruptError("store", "page", "corrupt");
    victim.start();
    await cluster.until("the loss of another member's data to be allowed", () => faults.canLoseData);

    assert.ok(cluster.messages.has("repaired the database"));
    assert.ok(victim.isUp);
    assert.equal(victim.node!.isRecovering, false);
  });
});
