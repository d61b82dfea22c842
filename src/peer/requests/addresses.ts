/** Where a peer knows the members to be. DESIGN.md explains how a member that has moved uses that. */
import { parseEtcdUrl } from "../../lib/etcd-url.ts";
import { type ClusterId, type MemberId, noMember } from "../../lib/ids.ts";
import { formatId } from "../../state/membership/member.ts";
import type { HeaderFields } from "../../transport/http.ts";
import { parseId } from "../cluster-headers.ts";
import { decodeStatus, statusPath } from "../join-messages.ts";
import type { RequestOptions } from "./cluster.ts";
import { bodyOf } from "./first-url.ts";

/** On a status: `ID=URL` pairs that the responder dials, although the membership does not have them yet. */
const reportedUrlsHeader = "X-Etclite-Reported-Urls";
const responseBytesMax = 4 * 1024 * 1024;

export interface Addresses {
  readonly responder: MemberId;
  readonly urlsById: ReadonlyMap<MemberId, readonly string[]>;
}

export function addressHeaders(reported: readonly [MemberId, readonly string[]][]): HeaderFields {
  const pairs = reported.flatMap(([id, urls]) => urls.map((url) => `${formatId(id)}=${url}`));
  return pairs.length === 0 ? {} : { [reportedUrlsHeader]: pairs.join() };
}

/** Rejects unless a running member of `clusterId` responds at `url`. */
export async function fetchAddresses(
  url: string,
  clusterId: ClusterId,
  { client, timeoutMs }: RequestOptions,
): Promise<Addresses> {
  const request = { method: "GET", path: statusPath + formatId(noMember), headers: {} };
  const response = await client.request(parseEtcdUrl(url), request, {
    timeoutMs,
    maxBodyBytes: responseBytesMax,
  });

  const status = decodeStatus(bodyOf(response));
  if (status.kind !== "joined" || status.clusterId !== clusterId)
    throw new Error(`no member of this cluster runs at ${url}`);

  const urlsById = new Map(status.members.map(({ id, peerUrls }) => [id, [...peerUrls]]));
  const pairs = response.headers.get(reportedUrlsHeader.toLowerCase()) ?? "";
  for (const [, id, reported] of pairs.matchAll(/(\w+)=([^,]+)/g)) {
    urlsById.get(parseId(id!) as MemberId)?.push(reported!);
  }

  // The responder may be listed at an address that it no longer has.
  urlsById.set(status.memberId, [url]);
  return { responder: status.memberId, urlsById };
}
