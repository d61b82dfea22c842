/** `endpoint status` and `endpoint hashkv`. */
import { Client } from "../../../client/client.ts";
import { backupState } from "../../../client/methods/admin.ts";
import { hashKV, status } from "../../../client/methods/maintenance.ts";
import type { CtlCall } from "../call.ts";
import { eachEndpoint } from "../each-endpoint.ts";
import { Exit, ExitCode } from "../exit.ts";
import type { EndpointHash, EndpointStatus } from "../print/results.ts";

export const endpointStatus = (call: CtlCall): Promise<number> => statusOf(call, async () => {});

/**
 * Like `endpointStatus`, but also reports the backup's age. That line goes to stderr, so stdout stays
 * identical to etcdctl's.
 */
export async function endpointStatusWithBackup(call: CtlCall): Promise<number> {
  let line = "";
  const result = await statusOf(call, async (endpoint) => {
    line ||= await backupLine(endpoint, call);
  });
  call.io.err(line);
  return result;
}

/**
 * Returns the backup summary, or "" if this member does not write the backup. Uses a separate client so that
 * etcd, which lacks this RPC, causes no retry warning.
 */
async function backupLine(endpoint: string, call: CtlCall): Promise<string> {
  const client = await Client.connect({
    ...(await call.clientOptions()),
    endpoints: [endpoint],
    isOperator: true,
  });
  const state = await client.unary(backupState, {}, call.timeout).catch(() => undefined);
  client.close();
  if (!state?.is_writing) return "";
  const latest = Number(state.newest_ms);
  if (latest === 0) return "The leader has not written to the backup yet. If this persists, check its log.\n";
  if (state.waiting_entries === 0n) return "The backup is up to date.\n";
  const seconds = Math.max(0, Math.round((Date.now() - latest) / 1000));
  return `The backup is complete up to ${new Date(latest).toISOString()} (${seconds} s ago).\n`;
}

async function statusOf(call: CtlCall, onStatus: (endpoint: string) => Promise<void>): Promise<number> {
  const list: EndpointStatus[] = [];
  let hasFailed = false;
  const query = async (connecting: Promise<Client>, endpoint: string) => {
    try {
      const client = await connecting;
      list.push({ endpoint, status: await client.unary(status, {}, call.timeout) });
      await onStatus(endpoint);
    } catch (error) {
      hasFailed = true;
      call.io.err(`Failed to get the status of endpoint ${endpoint} (${(error as Error).message})\n`);
    }
  };
  // A script may take a response to etcdctl as the sign that a member has started.
  await eachEndpoint(call, query, { isOperator: !call.isNamedEtcdctl });
  await call.display("endpointStatus", list);
  return hasFailed ? 1 : 0;
}

export async function endpointHashKv(call: CtlCall): Promise<undefined> {
  const list: EndpointHash[] = [];
  let last: Error | undefined;
  await eachEndpoint(call, async (connecting, endpoint) => {
    try {
      const revision = call.flags.int("rev");
      const client = await connecting;
      list.push({ endpoint, hash: await client.unary(hashKV, { revision }, call.timeout) });
    } catch (error) {
      last = error as Error;
      call.io.err(`Failed to get the hash of endpoint ${endpoint} (${last.message})\n`);
    }
  });
  await call.display("endpointHash", list);
  if (last !== undefined) throw new Exit(ExitCode.error, last.message);
}
