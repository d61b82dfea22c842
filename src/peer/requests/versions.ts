/** GET /version: fetches a peer's versions. */
import type { MemberVersions } from "../../lib/versions.ts";
import { formatId, type Member } from "../../state/membership/member.ts";
import { fetchPage, type RequestOptions, textOf } from "./cluster.ts";

/** Rejects if the member responds at none of its URLs. */
export async function fetchVersions(member: Member, options: RequestOptions): Promise<MemberVersions> {
  const { logger } = options;
  const remote = { "remote-member-id": formatId(member.id) };
  for (const url of member.peerUrls) {
    try {
      return parseVersionPage(textOf(await fetchPage(url, "/version", options)));
    } catch (error) {
      options.signal?.throwIfAborted();
      const fields = { address: `${url}/version`, ...remote, error: (error as Error).message };
      logger.warn("failed to reach the peer URL", fields);
    }
  }
  logger.warn("failed to get version", remote);
  throw new Error(`failed to get the version of member ${member.name}`);
}

function parseVersionPage(text: string): MemberVersions {
  const parsed: unknown = JSON.parse(text);
  if (typeof parsed !== "object" || parsed === null) throw new Error("malformed versions");
  const { etcdserver, etcdcluster, storage } = parsed as Record<string, unknown>;
  const textIn = (value: unknown): string => (typeof value === "string" ? value : "");
  return { server: textIn(etcdserver), cluster: textIn(etcdcluster), storage: textIn(storage) };
}
