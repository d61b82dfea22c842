/**
 * Counts failed writes while a cluster under load grows from one member to five, by adding and promoting
 * learners, and shrinks back to one.
 */
import { memberList, memberRemove, status } from "../../test/support/cluster/calls.ts";
import { grow, retryUntilSuccess } from "../../test/support/cluster/grow.ts";
import type { ClusterMember, ProcessCluster } from "../../test/support/cluster/process-cluster.ts";
import { type Context, type Subject, sleep } from "../context.ts";
import { verifyConsistency } from "./catchup.ts";
import { PacedPuts } from "./paced-puts.ts";
import { withCluster } from "./with-cluster.ts";

const membersMax = 5;
const intervalMs = 4;
const pauseMs = 500;

export async function resize(context: Context): Promise<void> {
  for (let round = 0; round < context.rounds; round++) {
    for (const subject of context.subjects) await runRound(context, subject);
  }
}

async function runRound(context: Context, subject: Subject): Promise<void> {
  await withCluster(context, subject, 1, async (cluster) => {
    /** Clients use only voting members, as an operator would configure them. */
    let voters: readonly ClusterMember[] = [...cluster.members];
    const puts = new PacedPuts(() => voters.map(({ url }) => url), intervalMs);
    const started = performance.now();
    while (cluster.members.length < membersMax) {
      await grow(cluster);
      voters = [...cluster.members];
      await sleep(pauseMs);
    }
    await verifyConsistency(cluster);
    while (voters.length > 1) {
      const leader = await cluster.waitForLeader();
      // Alternate between removing the leader and a follower, starting with the leader.
      const leaving = voters.length % 2 === 1 ? leader : voters.find((member) => member !== leader)!;
      voters = voters.filter((member) => member !== leaving);
      await puts.drain(leaving.url);
      await shrink(cluster, leaving);
      await sleep(pauseMs);
    }
    const seconds = (performance.now() - started) / 1000;
    await puts.stop();
    const done = puts.take();
    report(context, subject, done, seconds);
    const { revision } = await status(cluster.urls[0]!);
    const acknowledged = done.filter(({ error }) => error === undefined).length;
    if (revision - 1 < acknowledged)
      throw new Error(`${acknowledged} acknowledged puts created only ${revision - 1} revisions`);
  });
}

function report(
  context: Context,
  subject: Subject,
  done: ReturnType<PacedPuts["take"]>,
  seconds: number,
): void {
  const failed = done.filter(({ error }) => error !== undefined);
  for (const message of new Set(failed.map(({ error }) => error))) {
    console.error(`${subject.name} ${message}: ${failed.filter(({ error }) => error === message).length}`);
  }
  const slowest = Math.max(...done.map(({ startedMs, endedMs }) => endedMs - startedMs));
  const add = (label: string, unit: string, value: number, extra = {}) =>
    context.results.add(
      { title: `resize from one member to five and back, ${label}`, unit, ...extra },
      subject.name,
      value,
    );
  add("puts", "", done.length);
  add("failed puts", "", failed.length, { goal: { max: 0 } });
  add("maximum put latency", "ms", slowest);
  add("duration", "s", seconds, { digits: 1 });
}

async function shrink(cluster: ProcessCluster, member: ClusterMember): Promise<void> {
  const others = cluster.members.filter((other) => other !== member);
  const endpoint = others[0]!.url;
  const id = (await memberList(endpoint)).find(({ name }) => name === member.name)!.id;
  await retryUntilSuccess("a member is removed", async () => {
    // An earlier attempt may have succeeded even though it returned no response.
    if ((await memberList(endpoint)).some((other) => other.id === id)) await memberRemove(endpoint, id);
  });
  cluster.members.splice(cluster.members.indexOf(member), 1);
  // The member exits once it learns that it was removed.
  await Promise.race([member.server!.exited, sleep(5_000)]);
  await member.kill();
}
