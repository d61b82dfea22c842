/** Iterates over --endpoints or, with --cluster, over the endpoints of all members. */
import type { Client, ClientOptions } from "../../client/client.ts";
import { isDowngrade } from "../../client/endpoint.ts";
import { memberList } from "../../client/methods/cluster.ts";
import type { CtlCall } from "./call.ts";
import { Exit, ExitCode, orExit } from "./exit.ts";

export const downgradeProblem = "the member advertises no URL with TLS; add its URL to --endpoints to use it";

/**
 * Members that have not published client URLs are omitted. A URL that would give up TLS is returned only if
 * its member has no other, so that `connectTo` reports that member as failed.
 */
export async function endpointsOf(call: CtlCall, options: ClientOptions): Promise<readonly string[]> {
  if (!call.flags.bool("cluster")) return call.flags.strings("endpoints");
  const client = await call.connect(options);
  try {
    const { members } = await orExit(
      client.unary(memberList, { linearizable: true }, call.timeout),
      ExitCode.error,
      (message) => `failed to fetch endpoints from etcd cluster member list: ${message}`,
    );
    return members.flatMap(({ clientURLs }) => {
      const usable = clientURLs.filter((url) => !isDowngrade(url, options));
      return usable.length > 0 ? usable : clientURLs;
    });
  } finally {
    client.close();
  }
}

/** Connects to one result of `endpointsOf`. Rejects if that would give up TLS, or if authentication fails. */
export function connectTo(call: CtlCall, options: ClientOptions, endpoint: string): Promise<Client> {
  return call.flags.bool("cluster") && isDowngrade(endpoint, options)
    ? Promise.reject(new Exit(ExitCode.badConnection, `not connecting to ${endpoint}: ${downgradeProblem}`))
    : call.connect({ ...options, endpoints: [endpoint] });
}

/**
 * Runs `work` on each endpoint with its own client. `connecting` rejects if authentication fails; when
 * invoked as etcdctl, that aborts the loop.
 */
export async function eachEndpoint(
  call: CtlCall,
  work: (connecting: Promise<Client>, endpoint: string) => Promise<void>,
  { isOperator = false } = {},
): Promise<void> {
  const options = await call.clientOptions();
  for (const endpoint of await endpointsOf(call, options)) {
    const connecting = connectTo(call, { ...options, isOperator }, endpoint);
    if (call.isNamedEtcdctl) await connecting;
    try {
      await work(connecting, endpoint);
    } finally {
      const client = await connecting.catch(() => undefined);
      client?.close();
    }
  }
}
