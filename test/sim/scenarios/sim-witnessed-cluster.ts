/** Two members and a witness that is 50 ms away, with default timeouts. */
import assert from "node:assert/strict";
import type { RaftServer } from "../../../src/server/raft-server.ts";
import { SimCluster, type SimClusterOptions } from "../world/sim-cluster.ts";
import type { SimMember } from "../world/sim-member.ts";
import { ClusterClient } from "./cluster-client.ts";

export const logOf = (member: SimMember) => (member.server as RaftServer).log;
export const witnessOf = (member: SimMember) => logOf(member).witness;
export const stall = ({ diskSpeed }: SimMember, ms: number) =>
  Object.assign(diskSpeed, { minMs: ms, maxMs: ms });

export class SimWitnessedCluster {
  readonly logs: string[] = [];
  readonly cluster: SimCluster;
  readonly client: ClusterClient;

  constructor(seed = 1, isAuto = false, options: Partial<SimClusterOptions> = {}) {
    this.cluster = new SimCluster({
      seed,
      size: 2,
      isAuto,
      hasWitness: true,
      log: (line) => this.logs.push(line),
      ...options,
    });
    this.client = new ClusterClient(this.cluster);
  }

  /** Waits until either member could take over. */
  async redundant() {
    const { cluster } = this;
    const isReady = (member: SimMember) =>
      member.isUp && witnessOf(member).status.canTakeOver && !member.node!.isSolo;
    await cluster.until(
      "redundancy",
      () => cluster.members.every(isReady) && cluster.leader !== undefined,
      60_000,
    );
    await cluster.run(500);
    const leader = cluster.leader!;
    return { leader, follower: cluster.members.find((member) => member !== leader)! };
  }

  /** The time until one of the puts that are sent every 100 ms succeeds. */
  async pauseMs(through: SimMember): Promise<number> {
    const { events } = this.cluster;
    const startMs = events.nowMs;
    let endMs: number | undefined;
    while (endMs === undefined && events.nowMs < startMs + 10_000) {
      void this.client.network.call(through, "/etcdserverpb.KV/Put", putOfK).then(({ kind }) => {
        if (kind === "response") endMs ??= events.nowMs;
      });
      await this.cluster.run(100);
    }
    return (endMs ?? Number.POSITIVE_INFINITY) - startMs;
  }

  assertLogged(pattern: RegExp): void {
    assert.ok(
      this.logs.some((line) => pattern.test(line)),
      `not logged: ${pattern}`,
    );
  }
}

const putOfK = Uint8Array.of(0x0a, 1, 0x6b);

export async function started(seed = 1, isAuto = false, options: Partial<SimClusterOptions> = {}) {
  const pair = new SimWitnessedCluster(seed, isAuto, options);
  const { cluster, client } = pair;
  cluster.startAll();
  const roles = await pair.redundant();
  await client.put(roles.leader, "a", "1");
  return { pair, cluster, client, witness: cluster.witness!, ...roles };
}

/** The follower has died, and only the leader has `a=2`. */
export async function solo(isAuto = false) {
  const world = await started(1, isAuto);
  world.follower.crash("power");
  await world.pair.pauseMs(world.leader);
  await world.client.put(world.leader, "a", "2");
  return world;
}
