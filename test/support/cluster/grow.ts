/** Grows a process cluster the recommended way: add a learner, then promote it once it has caught up. */
import { eventually } from "../report.ts";
import { memberAdd, memberPromote, status } from "./calls.ts";
import type { ProcessCluster } from "./process-cluster.ts";

/** Adds a learner, waits until it has caught up, and promotes it. */
export async function grow(cluster: ProcessCluster): Promise<void> {
  const endpoint = cluster.members[0]!.url;
  const member = await cluster.newMember();
  const id = await retryUntilSuccess("a learner is added", () => memberAdd(endpoint, member.peerUrl, true));
  cluster.members.push(member);
  await cluster.startMember(member, "existing");
  await retryUntilSuccess("the learner is promoted", () => memberPromote(endpoint, id));
  await retryUntilSuccess("the new member reports that it is a voter", async () => {
    if ((await status(member.url, 1_000)).isLearner) throw new Error("still a learner");
  });
}

/** Retries `attempt` until it succeeds. Rejects with the last error after one minute. */
export async function retryUntilSuccess<T>(what: string, attempt: () => Promise<T>): Promise<T> {
  let result: { readonly value: T } | undefined;
  let lastError: unknown;
  await eventually(
    what,
    async () => {
      result = await attempt().then(
        (value) => ({ value }),
        (error: unknown) => {
          lastError = error;
          return undefined;
        },
      );
      return result !== undefined;
    },
    { timeoutMs: 60_000, intervalMs: 100 },
  ).catch((error: Error) => {
    throw new Error(`${error.message}: ${lastError}`);
  });
  return result!.value;
}
