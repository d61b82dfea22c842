/** Iterates over --endpoints or, with --cluster, over the endpoints of all members. */
import type { Client, ClientOptions } from "../client/client.ts";
import { memberList } from "../client/methods/cluster.ts";
import type { CtlCall } from "./call.ts";
import { ExitCode, orExit } from "./exit.ts";

/** Members that have not published client URLs are omitted. */
export async function endpointsOf(call: CtlCall, options: ClientOptions): Promise<readonly string[]> {
  if (!call.flags.bool("cluster")) return call.flags.strings("endpoints");
  const client = await call.connect(options);
  try {
    const { members } = await orExit(
      client.unary(memberList, { linearizable: true }, call.timeout),
      ExitCode.error,
      (message) => `failed to fetch endpoints from etcd cluster member list: ${message}`,
    );
    return members.flatMap(({ clientURLs }) => clientURLs);
  } finally {
    client.close();
  }
}

/**
 * Runs `work` on each endpoint with its own client. `connecting` rejects if authentication fails; when
 * invoked as etcdctl, that aborts the loop.
 */
export async function eachEndpoint(
  call: CtlCall,
  work: (connecting: Promise<Client>, endpoint: string) => Promise<void>,
): Promise<void> {
  const options = await call.clientOptions();
  for (const endpoint of await endpointsOf(call, options)) {
    const connecting = call.connect({ ...options, endpoints: [endpoint] });
    if (call.isNamedEtcdctl) await connecting;
    try {
      await work(connecting, endpoint);
    } finally {
      const client = await connecting.catch(() => undefined);
      client?.close();
    }
  }
}
