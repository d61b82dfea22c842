/** A process that has died must not continue, or the checks would blame the member for what it does. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { healthyNetwork } from "./network.ts";
import { SimCluster } from "./sim-cluster.ts";

async function started() {
  const cluster = new SimCluster({ seed: 1, size: 2 });
  cluster.startAll();
  await cluster.until("a leader", () => cluster.leader !== undefined);

  const member = cluster.leader!;
  const peers = member.peers!;
  const peer = member.server!.cluster.members().find(({ id }) => id !== member.id)!;
  const request = () => peers.versions(peer);

  /** Returns the state of `work` after ten simulated seconds. */
  const stateOf = async (work: Promise<unknown>): Promise<string> => {
    let state = "pending";
    work.then(
      () => (state = "fulfilled"),
      () => (state = "rejected"),
    );
    await cluster.run(10_000);
    return state;
  };
  return { cluster, member, request, stateOf };
}

describe("a simulated process", () => {
  it("receives a response while it is alive", async () => {
    const { request, stateOf } = await started();

    assert.equal(await stateOf(request()), "fulfilled");
  });

  it("receives no connection error after its death", async () => {
    const { member, request, stateOf } = await started();
    const response = request();
    member.crash("power");

    assert.equal(await stateOf(response), "pending");
  });

  it("receives no response after another process has replaced it", async () => {
    const { cluster, member, request, stateOf } = await started();
    cluster.network.settings = { ...healthyNetwork, minMs: 2_000, maxMs: 2_000 };
    const response = request();
    member.crash("kill");
    member.start();

    assert.equal(await stateOf(response), "pending");
    assert.ok(member.isUp);
  });

  it("sends no request after its death", async () => {
    const { cluster, member, request, stateOf } = await started();
    member.crash("kill");
    const { sentCount } = cluster.network;
    const response = request();

    assert.equal(cluster.network.sentCount, sentCount);
    assert.equal(await stateOf(response), "pending");
  });

  it("completes no disk operation after its death", async () => {
    const { member, stateOf } = await started();
    const { disk } = member;
    member.crash("power");

    assert.equal(await stateOf(disk.makeDir("late")), "pending");
    assert.equal(await stateOf(member.disk.makeDir("late")), "fulfilled");
  });
});
