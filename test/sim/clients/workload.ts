/** State shared by all simulated clients: the cluster, the checkers and the random source. */
import type { Prng } from "../../../src/lib/testing/prng.ts";
import type { History } from "../../framework/linearizability/history.ts";
import type { LeaseCheck } from "../check/lease-check.ts";
import type { ResponseCheck } from "../check/response-check.ts";
import type { Truth } from "../check/truth.ts";
import type { SimCluster } from "../world/sim-cluster.ts";
import type { SimMember } from "../world/sim-member.ts";
import type { ClientNetwork } from "./client-network.ts";

export interface Workload {
  readonly cluster: SimCluster;
  readonly network: ClientNetwork;
  readonly random: Prng;
  readonly truth: Truth;
  readonly history: History;
  readonly responseCheck: ResponseCheck;
  readonly leases: LeaseCheck;
  /** Fails the simulation with a violation. */
  readonly fail: (error: unknown) => void;
  /** Whether clients must stop issuing calls. */
  readonly isOver: () => boolean;
  /** Mean delay between a client's calls. */
  readonly pauseMs: number;
  readonly counts: WorkloadCounts;
  /** Clients issue no calls until `untilMs`. */
  readonly lull: { untilMs: number };
}

export interface WorkloadCounts {
  completed: number;
  failed: number;
  unknown: number;
}

/** Picks a member for a call, occasionally one that is down. */
export function anyMember({ cluster, random }: Workload): SimMember {
  const up = cluster.members.filter(({ isServing }) => isServing);
  return up.length > 0 && random.chance(0.95) ? random.pick(up) : random.pick(cluster.members);
}

function pause({ cluster, random, pauseMs }: Workload): Promise<void> {
  return new Promise((resolve) => cluster.events.after(random.float() * 2 * pauseMs, resolve));
}

/** Runs a client until the workload ends. An exception fails the simulation. */
export function runClient(workload: Workload, step: () => Promise<void>): void {
  const { cluster, lull } = workload;
  const run = async () => {
    while (!workload.isOver()) {
      await pause(workload);
      if (cluster.events.nowMs < lull.untilMs) continue;
      if (!workload.isOver()) await step();
    }
  };
  run().catch((error: unknown) => workload.fail(error));
}

const encoder = new TextEncoder();
export const bytesOf = (text: string): Uint8Array => encoder.encode(text);
