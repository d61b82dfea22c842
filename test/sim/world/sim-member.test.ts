/** A process that has died must not continue, or the checks would blame the member for what it does. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { SimCluster } from "./sim-cluster.ts";
import type { SimMember } from "./sim-member.ts";

async function started() {
  const cluster = new SimCluster({ seed: 1, size: 2 });
  cluster.startAll();
  await cluster.until("a leader", () => cluster.leader !== undefined);

  const [member, peer] = cluster.members as [SimMember, SimMember];
  const request = (handle: () => Promise<void>) => cluster.network.requestAt(member, () => peer, handle);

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

    assert.equal(await stateOf(request(async () => {})), "fulfilled");
  });

  it("is not told of a lost connection after its death", async () => {
    const { member, request, stateOf } = await started();
    const response = request(async () => member.crash("power"));

    assert.equal(await stateOf(response), "pending");
  });

  it("receives no response after another process has replaced it", async () => {
    const { cluster, member, request, stateOf } = await started();
    const response = request(async () => {
      member.crash("kill");
      member.start();
      await new Promise<void>((resolve) => cluster.events.after(5_000, resolve));
    });

    assert.equal(await stateOf(response), "pending");
    assert.ok(member.isUp);
  });

  it("completes no disk operation after its death", async () => {
    const { member, stateOf } = await started();
    const { disk } = member;
    member.crash("power");

    assert.equal(await stateOf(disk.makeDir("late")), "pending");
    assert.equal(await stateOf(member.disk.makeDir("late")), "fulfilled");
  });
});
