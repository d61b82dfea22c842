/**
 * Requests that are forwarded to the leader: lease renewal, lease TTL, the revocation of overdue leases and
 * learner promotion. Each tries all peer URLs.
 */

import { parseReason } from "../../codec/errors/reasons.ts";
import { errors } from "../../codec/errors/table.ts";
import { fromBinary, toBinary } from "../../codec/messages.ts";
import { parseEtcdUrl } from "../../lib/etcd-url.ts";
import type { LeaseId, MemberId } from "../../lib/ids.ts";
import type { LeaseTimes } from "../../server/peers.ts";
import type { Member } from "../../state/membership/member.ts";
import type { ClientRequest, ClientResponse } from "../../transport/http1/client/messages.ts";
import {
  decodeInt64s,
  encodeInt64s,
  leaseBatchPath,
  leasesInternalPath,
  leasesPath,
  leaseTexts,
  overduePath,
} from "../handlers/leases.ts";
import { memberNotFoundText, promotePath } from "../handlers/promote.ts";
import { parseMembers, type RequestOptions, textOf } from "./cluster.ts";
import { atFirstUrl } from "./first-url.ts";

/** etcd's limit. A lease may have many keys. */
const responseBytesMax = 100 * 1024 * 1024;
/** Concurrent requests for one batch when the leader renews only one lease per request. */
const singleRenewalsMax = 128;
const protobuf = { "Content-Type": "application/protobuf" };
const octets = { "Content-Type": "application/octet-stream" };

/**
 * Renews leases and returns their TTLs in seconds, in the order of `ids`; 0 for a lease that does not exist.
 * A leader without the batch endpoint, such as etcd, receives one request per lease.
 */
export function renewLeases(
  leader: Member,
  ids: readonly LeaseId[],
  options: RequestOptions,
): Promise<number[]> {
  return atFirstUrl(leader.peerUrls, async (url) => {
    if (ids.length === 1) return renewSingly(url, ids, options);
    const request = { path: leaseBatchPath, headers: octets, body: encodeInt64s(ids) };
    const response = await post(url, request, options);
    if (response.status === 404) return renewSingly(url, ids, options);
    const ttls = decodeInt64s(leaseBody(response));
    if (ttls.length !== ids.length) throw new Error(`lease: ${ttls.length} TTLs for ${ids.length} leases`);
    return ttls.map(Number);
  });
}

async function renewSingly(url: string, ids: readonly LeaseId[], options: RequestOptions): Promise<number[]> {
  const ttls = ids.map(() => 0);
  let next = 0;
  const worker = async () => {
    while (next < ids.length) {
      const index = next++;
      ttls[index] = await renewOne(url, ids[index]!, options);
    }
  };
  try {
    await Promise.all(Array.from({ length: Math.min(ids.length, singleRenewalsMax) }, worker));
    return ttls;
  } finally {
    // After a failure, this stops the other workers.
    next = ids.length;
  }
}

async function renewOne(url: string, ID: LeaseId, options: RequestOptions): Promise<number> {
  const body = toBinary("LeaseKeepAliveRequest", { ID });
  const response = await post(url, { path: leasesPath, headers: protobuf, body }, options);
  if (isLeaseNotFound(response)) return 0;
  const renewed = fromBinary("LeaseKeepAliveResponse", leaseBody(response));
  if (renewed.ID !== ID) throw new Error("lease: renew id mismatch");
  return Number(renewed.TTL);
}

/**
 * Fetches a lease's TTLs and, if `withKeys`, its keys from the leader.
 * @throws EtcdError `leaseNotFound` if the leader reports it.
 */
export function fetchLeaseTimes(
  leader: Member,
  id: LeaseId,
  withKeys: boolean,
  options: RequestOptions,
): Promise<LeaseTimes> {
  const body = toBinary("LeaseInternalRequest", { LeaseTimeToLiveRequest: { ID: id, keys: withKeys } });
  return atFirstUrl(leader.peerUrls, async (url) => {
    const response = await post(url, { path: leasesInternalPath, headers: protobuf, body }, options);
    if (isLeaseNotFound(response)) throw errors.leaseNotFound();
    const found = fromBinary("LeaseInternalResponse", leaseBody(response)).LeaseTimeToLiveResponse;
    if (found?.ID !== id) throw new Error("lease: TTL id mismatch");
    const { grantedTTL, TTL, keys } = found;
    return { grantedTtlSeconds: Number(grantedTTL), remainingSeconds: Number(TTL), keys };
  });
}

/** Has no effect on a leader without the endpoint, such as etcd. */
export function revokeOverdue(
  leader: Member,
  ids: readonly LeaseId[],
  options: RequestOptions,
): Promise<void> {
  return atFirstUrl(leader.peerUrls, async (url) => {
    const response = await post(
      url,
      { path: overduePath, headers: octets, body: encodeInt64s(ids) },
      options,
    );
    const lacksEndpoint = response.status === 404 && errorText(response).includes("404 page not found");
    if (!lacksEndpoint) leaseBody(response);
  });
}

/**
 * Checks the text too, to distinguish the leader's 404 from that of an unrelated server. A false match would
 * make the client abandon its lease.
 */
const isLeaseNotFound = (response: ClientResponse): boolean =>
  response.status === 404 && errorText(response).includes(leaseTexts.notFound);

function leaseBody(response: ClientResponse): Uint8Array {
  if (response.status === 200) return response.body;
  if (response.status === 408) throw errors.timeoutWaitAppliedIndex();
  throw new Error(`lease: unknown error(${errorText(response)})`);
}

/** The errors with which the leader rejects the promotion of a known member. */
const promoteErrors = ["learnerNotReady", "memberNotLearner", "memberNotEnoughStarted"] as const;

/**
 * Promotes a learner and returns the resulting members.
 * @param token The caller's auth token, which an etcd leader verifies. See etcd's `promoteMemberHTTP`.
 * @throws EtcdError `memberNotFound` or one of `promoteErrors` if the leader reports it.
 */
export function promote(
  leader: Member,
  id: MemberId,
  token: string | undefined,
  options: RequestOptions,
): Promise<Member[]> {
  const headers = token === undefined ? {} : { Authorization: token };
  return atFirstUrl(leader.peerUrls, async (url) => {
    const response = await post(url, { path: `${promotePath}${id}`, headers }, options);
    if (response.status === 200) return parseMembers(textOf(response));
    const text = errorText(response);
    if (response.status === 404 && text.includes(memberNotFoundText)) throw errors.memberNotFound();
    const reason = parseReason(text, promoteErrors);
    throw reason ? errors[reason]() : new Error(`member promote: unknown error(${text})`);
  });
}

const errorText = ({ body }: ClientResponse): string =>
  new TextDecoder().decode(body.subarray(0, 200)).trim();

function post(
  url: string,
  request: Omit<ClientRequest, "method">,
  options: RequestOptions,
): Promise<ClientResponse> {
  const limits = { timeoutMs: options.timeoutMs, maxBodyBytes: responseBytesMax };
  return options.client.request(parseEtcdUrl(url), { method: "POST", ...request }, limits);
}
