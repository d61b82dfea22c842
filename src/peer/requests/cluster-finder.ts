/** The requests of a member that has not joined its cluster yet. */
import { parseEtcdUrl } from "../../lib/etcd-url.ts";
import type { HostNames } from "../../lib/host-names.ts";
import type { Logger } from "../../lib/logger.ts";
import type { AutoClient } from "../../replication/raft/auto/protocol.ts";
import type { ClusterFinder } from "../../replication/raft/start/join-cluster.ts";
import { HttpClient, type HttpClientOptions } from "../../transport/http1/client/client.ts";
import { defaultHttp1Limits } from "../../transport/http1/limits.ts";
import { fetchCluster, type RequestOptions } from "./cluster.ts";
import { fetchStatus, requestBase, requestJoin } from "./join.ts";
import { fetchVersions } from "./versions.ts";

export interface ClusterFinderOptions extends Omit<HttpClientOptions, "limits"> {
  readonly logger: Logger;
  readonly names: HostNames;
  /** Cancels every request but that for a status, which is short, and whose failure counts as silence. */
  readonly signal?: AbortSignal | undefined;
}

/**
 * Creates the client that a member uses before it has joined. Each call opens and closes its own connections.
 */
export function clusterFinder(options: ClusterFinderOptions): ClusterFinder & AutoClient {
  const { names, signal } = options;
  const logger = options.logger.at("peer");
  const call = async <T>(timeoutMs: number, send: (context: RequestOptions) => Promise<T>): Promise<T> => {
    const client = new HttpClient({ ...options, limits: defaultHttp1Limits });
    try {
      return await send({ client, logger, timeoutMs });
    } finally {
      client.close();
    }
  };
  return {
    cluster: (peerUrls, timeoutMs) =>
      call(timeoutMs, (context) => fetchCluster(peerUrls, { ...context, signal })),
    versions: (member, timeoutMs) =>
      call(timeoutMs, (context) => fetchVersions(member, { ...context, signal })),
    status: (urls, caller, timeoutMs) => call(timeoutMs, (context) => fetchStatus(urls, caller, context)),
    join: (urls, request, timeoutMs) =>
      call(timeoutMs, (context) => requestJoin(urls, request, { ...context, signal })),
    requestBase: (urls, request, timeoutMs) =>
      call(timeoutMs, (context) => requestBase(urls, request, { ...context, signal })),
    difference: (a, b) => names.difference(a.map(parseEtcdUrl), b.map(parseEtcdUrl)),
  };
}
