/** When a member looks for a second process with its ID. */
import assert from "node:assert/strict";
import { it } from "node:test";
import { SimCluster } from "../world/sim-cluster.ts";
import type { MemberHooks } from "../world/sim-member.ts";
import { ClusterClient } from "./cluster-client.ts";

it("a member probes its own URL at a restart and after a false credit, but not while it is idle", async () => {
  let probes = 0;
  const probeOriginal = async () => {
    probes++;
    return undefined;
  };
  const extendOptions: MemberHooks["extendOptions"] = async (_, options) => ({ ...options, probeOriginal });
  const cluster = new SimCluster({ seed: 1, size: 3, hooks: { extendOptions } });
  const client = new ClusterClient(cluster);
  cluster.startAll();
  await cluster.until("a leader", () => cluster.leader !== undefined);
  await cluster.run(120_000);
  assert.equal(probes, 0);

  const member = cluster.members.find((other) => other !== cluster.leader)!;
  member.crash("kill");
  member.keepImage();
  member.start();
  await cluster.run(5_000);
  assert.equal(probes, 1);

  // Lost writes look like the acknowledgments of a second process.
  await client.put(member, "a", "1");
  await cluster.run(1_000);
  member.crash("kill");
  member.rollBack();
  member.start();
  await cluster.run(60_000);
  assert.equal(probes, 3);
  assert.equal(await client.get(member, "a"), "1");
});
