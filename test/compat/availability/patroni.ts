/** Patroni replaces a failed PostgreSQL primary, although the member that its replica uses is sick. */
import assert from "node:assert/strict";
import { chmodSync } from "node:fs";
import { scratchDir } from "../../framework/scratch.ts";
import { Postgres } from "../clients/patroni.ts";
import type { Fault } from "./faults.ts";
import { assertSick, startSite, type TrialOptions } from "./trial.ts";
import { nowMs } from "./workload.ts";

/**
 * Resolves with the seconds from the primary's failure to the promotion. Rejects if there is none within
 * 90 s.
 */
export async function patroniFailoverSeconds(
  fault: Fault,
  installDir: string,
  options: Pick<TrialOptions, "dir" | "binary" | "etcdBinary">,
): Promise<number> {
  await using cleanup = new AsyncDisposableStack();
  const site = await startSite(fault, options, cleanup);
  const home = scratchDir("patroni");
  chmodSync(home, 0o755);

  // Patroni stays with its first member until that fails, and learns the other endpoints from it.
  async function start(name: string, memberPort: number): Promise<Postgres> {
    const node = await Postgres.start({ installDir, home, name, hosts: [`127.0.0.1:${memberPort}`] });
    cleanup.defer(() => node.kill());
    return node;
  }

  const primary = await start("one", site.cluster.members[1]!.clientPort);
  await primary.waitForCluster({ one: "leader running 1" });
  const replica = await start("two", site.victim.clientPort);
  await primary.waitForCluster({ one: "leader running 1", two: "replica streaming 1" });

  let seconds: number | undefined;
  await fault.apply(site, async () => {
    const failedMs = nowMs();
    primary.kill();
    await replica.waitForCluster({ two: "leader running 2" });
    seconds = Math.round((nowMs() - failedMs) / 1000);
    await assertSick(site.victim);
  });

  assert.ok(seconds !== undefined);
  return seconds;
}
