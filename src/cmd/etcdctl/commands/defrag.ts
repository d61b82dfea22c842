/** `defrag`: defragments each endpoint in sequence. */
import type { Client } from "../../../client/client.ts";
import { ClientError } from "../../../client/client-error.ts";
import { defragment, status } from "../../../client/methods/maintenance.ts";
import { GrpcCode } from "../../../codec/errors/etcd-error.ts";
import { formatGoDuration } from "../../../lib/go-duration.ts";
import { showActivity } from "../../../lib/progress-bar.ts";
import type { CtlCall } from "../call.ts";
import { eachEndpoint } from "../each-endpoint.ts";

/** Replaces the default of --command-timeout, which a large store exceeds although its work completes. */
const workTimeoutMs = 10 * 60_000;

export async function defrag(call: CtlCall): Promise<number> {
  let hasFailed = false;
  await eachEndpoint(call, async (connecting, endpoint) => {
    const started = performance.now();
    const took = (): string => formatGoDuration(performance.now() - started);
    let hasTimedOut = false;
    try {
      const client = await connecting;
      const timeout = await timeoutFor(call, client);
      const activity = showActivity(call.io, "defragmenting");
      try {
        await client.unary(defragment, {}, timeout);
      } catch (error) {
        hasTimedOut = error instanceof ClientError && error.code === GrpcCode.deadlineExceeded;
        throw error;
      } finally {
        activity.end();
      }
      call.io.out(`Finished defragmenting etcd member[${endpoint}]. took ${took()}\n`);
    } catch (error) {
      hasFailed = true;
      const { message } = error as Error;
      call.io.err(`Failed to defragment etcd member[${endpoint}]. took ${took()}. (${message})\n`);
      if (hasTimedOut && !call.isNamedEtcdctl) {
        call.io.err("A member that has begun continues. To wait for it, raise --command-timeout.\n");
      }
    }
  });
  return hasFailed ? 1 : 0;
}

/** Only a member that responds gets the long timeout. */
async function timeoutFor(call: CtlCall, client: Client): Promise<CtlCall["timeout"]> {
  if (call.isNamedEtcdctl || call.flags.isGiven("command-timeout")) return call.timeout;

  await client.unary(status, {}, call.timeout);
  return { deadlineMs: performance.now() + workTimeoutMs };
}
