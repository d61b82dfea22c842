/** All members lose power, and one boots long before its peers, while jetcd clients with a password wait. */
import { spawn } from "node:child_process";
import { setTimeout as sleep } from "node:timers/promises";
import { connect } from "../../../src/client/entry/client.ts";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { Cluster } from "../../framework/cluster/cluster.ts";
import { killOnExit, lineSplitter } from "../../framework/exec.ts";
import { buildJava } from "../clients/external-clients.ts";

export const waiterCount = 6;
const headStartMs = 20_000;
const user = { name: "root", password: "secret" };
/** jetcd's backoff has grown during the outage. */
const slowWait = { timeoutMs: 120_000 };

/** Returns the outcome of each client's watch and of its wait for a lock, as `Waiters.java` prints them. */
export async function staggeredStart(binary: string, dir: string): Promise<string[]> {
  const java = await buildJava("test/compat/availability/java", "etclite.Waiters");
  await using cluster = await Cluster.start({ binary, dir, size: 3 });
  const first = cluster.members[0]!;
  // The oldest key below the lock's name holds it.
  await first.postPut("job/holder", "");
  await first.post("auth/user/add", user);
  await first.post("auth/user/grant", { user: "root", role: "root" });
  await first.post("auth/enable");

  const lines: string[] = [];
  const args = [...java.args, String(waiterCount), user.password, cluster.urls.join()];
  using waiters = spawn(java.binary, args, { stdio: ["ignore", "pipe", "ignore"] });
  killOnExit(waiters);
  waiters.stdout.on("data", lineSplitter((line) => lines.push(line)).push);

  {
    await using client = await connect({ endpoints: cluster.urls, user });
    await eventually("all watch", () => lines.length === waiterCount, slowWait);
    await eventually("all wait", async () => (await client.kv.count("job/")) > waiterCount, slowWait);
  }

  await Promise.all(cluster.members.map((member) => member.kill()));
  await cluster.startMember(first);
  await sleep(headStartMs);
  for (const member of cluster.members.slice(1)) await cluster.startMember(member);
  await cluster.ready();

  await using client = await connect({ endpoints: cluster.urls, user });
  await client.kv.put("config", "changed");
  await client.kv.delete("job/holder");

  const outcomes = () => lines.filter((line) => line !== "created");
  // A client that stays silent has no outcome.
  await eventually("all outcomes", () => outcomes().length >= 2 * waiterCount, slowWait).catch(() => {});
  return outcomes().sort();
}
