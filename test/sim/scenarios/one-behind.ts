/** A cluster in which one member needs a snapshot from the leader. */
import { SimCluster, type SimClusterOptions } from "../world/sim-cluster.ts";
import { ClusterClient } from "./cluster-client.ts";

/** The lagging member with the default seed. */
export const behindName = "m1";
const settings = {
  snapshotCount: 20,
  storeLimits: { memtableBytes: 500, memtableDelayMs: 20, overlayBytesMax: 20_000 },
};

/** Starts a cluster with one partitioned member, which needs a snapshot once the partition heals. */
export async function withOneBehind(options: Partial<SimClusterOptions> = {}) {
  const cluster = new SimCluster({ seed: 3, size: 3, settings, ...options });
  const client = new ClusterClient(cluster);
  cluster.startAll();
  await cluster.until("a leader", () => cluster.leader !== undefined);
  const behind = cluster.members.find((member) => member !== cluster.leader)!;
  await client.put(behind, "before", "1");
  for (const other of cluster.members) {
    if (other === behind) continue;
    cluster.network.cut(other, behind);
    cluster.network.cut(behind, other);
  }
  // Wait until the leader considers the partitioned member inactive and stops retaining entries for it.
  await cluster.run(2_500);
  const { ID } = await client.call(cluster.leader!, "grant", { TTL: 1_000n });
  for (let i = 0; i < 150; i++) await client.put(cluster.leader!, `k${i % 40}`, "x".repeat(50));
  await cluster.run(500);
  return { cluster, client, behind, lease: ID };
}
