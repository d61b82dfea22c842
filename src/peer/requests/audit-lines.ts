/** POST /etclite/audit: fetches a peer's audit records for given revisions. */
import { fromBinary, toBinary } from "../../codec/messages.ts";
import { parseEtcdUrl } from "../../lib/etcd-url.ts";
import type { Member } from "../../state/membership/member.ts";
import { auditLinesPath } from "../handlers/explore.ts";
import type { RequestOptions } from "./cluster.ts";
import { atFirstUrl, bodyOf } from "./first-url.ts";

const responseBytesMax = 16 * 1024 * 1024;

/** Kept short because the request serves an interactive query. */
const timeoutMs = 2_000;

/** Returns no records for an etcd member, which has no audit log. Rejects if the member does not respond. */
export async function fetchAuditLines(
  member: Member,
  revisions: readonly number[],
  { client }: RequestOptions,
): Promise<readonly string[]> {
  const body = toBinary("AuditLinesRequest", { revisions: revisions.map(BigInt) });
  const headers = { "Content-Type": "application/protobuf" };
  const request = { method: "POST", path: auditLinesPath, headers, body };
  const wait = { timeoutMs, maxBodyBytes: responseBytesMax };
  return atFirstUrl(member.peerUrls, async (url) => {
    const response = await client.request(parseEtcdUrl(url), request, wait);
    return response.status === 404 ? [] : fromBinary("AuditLinesResponse", bodyOf(response)).lines;
  });
}
