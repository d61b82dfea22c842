/** Requests the report of the local member from its own peer URLs. */

import type { Logger } from "../../lib/logger.ts";
import type { OriginalProbe } from "../../replication/raft/duplicate-member.ts";
import { HttpClient, type HttpClientOptions } from "../../transport/http1/client/client.ts";
import { defaultHttp1Limits } from "../../transport/http1/limits.ts";
import { defaultPeerLimits } from "../limits.ts";
import { fetchReport } from "./report.ts";

export interface OriginalProbeOptions extends Omit<HttpClientOptions, "limits"> {
  readonly logger: Logger;
}

/**
 * While the caller's peer port is open, `options.headers` must have its `instanceHeaders`. Its own port then
 * rejects the request, so that a report always comes from another process.
 */
export function originalProbe(options: OriginalProbeOptions): OriginalProbe {
  return async ({ member, clusterId }, signal) => {
    // A pooled connection would keep leading to the process that had the address before.
    const client = new HttpClient({ ...options, limits: defaultHttp1Limits });
    const request: HttpClient["request"] = (url, message, wait) =>
      client.request(url, message, { ...wait, signal });
    const context = {
      client: { request },
      logger: options.logger,
      timeoutMs: defaultPeerLimits.requestTimeoutMs,
    };

    try {
      const { status } = await fetchReport(member, context, { reconnects: true });
      if (status?.header?.clusterId !== clusterId) return undefined;

      return { hasLeader: Boolean(status.leader), commitIndex: Number(status.raftIndex ?? 0) };
    } catch {
      return undefined;
    } finally {
      client.close();
    }
  };
}
