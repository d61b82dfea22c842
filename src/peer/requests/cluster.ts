/** GET /members: fetches a peer's cluster ID and member list. */
import { parseEtcdUrl } from "../../lib/etcd-url.ts";
import type { ClusterId, MemberId } from "../../lib/ids.ts";
import type { Logger } from "../../lib/logger.ts";
import { type Member, memberFromJson } from "../../state/membership/member.ts";
import type { HttpClient } from "../../transport/http1/client/client.ts";
import type { ClientResponse } from "../../transport/http1/client/messages.ts";
import { parseId } from "../cluster-headers.ts";

export interface RequestOptions {
  readonly client: Pick<HttpClient, "request">;
  readonly logger: Logger;
  /** Timeout per URL. */
  readonly timeoutMs: number;
  /** Cancels a request of a member that is starting. */
  readonly signal?: AbortSignal | undefined;
}

const pageBytesMax = 4 * 1024 * 1024;

/** Fetches the cluster from the first of `urls` that responds. Rejects with etcd's message if none does. */
export async function fetchCluster(
  urls: readonly string[],
  options: RequestOptions,
): Promise<{ readonly id: ClusterId; readonly members: readonly Member[] }> {
  const { logger } = options;
  for (const url of urls) {
    const address = `${url}/members`;
    try {
      const response = await fetchPage(url, "/members", options);
      const header = response.headers.get("x-etcd-cluster-id") ?? "";
      const members = parseMembers(textOf(response));
      const id = parseId(header);
      if (id === undefined) {
        logger.warn("failed to parse cluster ID", { address, header });
        continue;
      }
      if (members.length === 0) throw new NoMembers();
      return { id: id as ClusterId, members };
    } catch (error) {
      options.signal?.throwIfAborted();
      if (error instanceof NoMembers) throw error;
      logger.warn("failed to get cluster response", { address, error: (error as Error).message });
    }
  }
  throw new Error("could not retrieve cluster information from the given URLs");
}

class NoMembers extends Error {
  constructor() {
    super("failed to get raft cluster member(s) from the given URLs");
  }
}

/** GETs a small resource from a peer. Rejects unless the status is 200. */
export async function fetchPage(
  url: string,
  path: string,
  { client, timeoutMs, signal }: RequestOptions,
): Promise<ClientResponse> {
  const request = { method: "GET", path, headers: {} };
  const response = await client.request(parseEtcdUrl(url), request, {
    timeoutMs,
    signal,
    maxBodyBytes: pageBytesMax,
  });
  if (response.status !== 200) throw new Error(`unexpected http status ${response.status}`);
  return response;
}

export function textOf(response: ClientResponse): string {
  return new TextDecoder().decode(response.body);
}

/** Parses etcd's JSON member list. Throws if it is malformed. */
export function parseMembers(text: string): Member[] {
  // Quote the 64-bit IDs to keep their precision. Quotes inside strings are escaped, so the pattern matches
  // only keys.
  const parsed: unknown = JSON.parse(text.replace(/"id":\s*(\d+)/g, '"id":"$1"'));
  if (!Array.isArray(parsed)) throw new Error("not a list of members");
  return parsed.map((item: unknown) => {
    const id = (item as { id?: unknown } | null)?.id;
    if (typeof id !== "string" || BigInt(id) >= 1n << 64n) throw new Error("member has no valid ID");
    const { isPromote: _, ...member } = memberFromJson(BigInt(id) as MemberId, JSON.stringify(item));
    return member;
  });
}
