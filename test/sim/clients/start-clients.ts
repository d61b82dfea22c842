/** Starts the clients that every random simulation has. */
import type { Prng } from "../../../src/lib/testing/prng.ts";
import { WatchCheck } from "../check/watch-check.ts";
import { LeaseClient } from "./lease-client.ts";
import { RangeClient } from "./range-client.ts";
import { KeyPool, RegisterClient } from "./register-client.ts";
import { WatchClient } from "./watch-client.ts";
import type { Workload } from "./workload.ts";

/**
 * Starts the clients of keys and leases. They, their registers and their leases are numbered from `first`.
 */
export function startKeyClients(workload: Workload, random: Prng, first = 0): void {
  const pool = new KeyPool(3 + random.below(4), first);
  const count = 3 + random.below(5);
  for (let i = 1; i <= count; i++) new RegisterClient(workload, pool, first + i).start();
  for (let i = 1; i <= 2; i++) new RangeClient(workload, first + 100 + i, { compacts: i === 1 }).start();
  for (let i = 1; i <= 2; i++) new LeaseClient(workload, first + 200 + i).start();
}

const ranges = [
  { from: "a", to: "z" },
  { from: "r/", to: "r0" },
  { from: "s/c", to: "s/h" },
  { from: "l/", to: "l0" },
];

export function startWatchers(workload: Workload, firstRevision: number): WatchClient[] {
  return ranges.map((range, i) => {
    const check = new WatchCheck(workload.truth, `watcher ${i}`, range, firstRevision);
    const watch = new WatchClient(workload, check);
    watch.start();
    return watch;
  });
}
