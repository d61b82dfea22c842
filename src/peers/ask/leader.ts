/** What only the leader can answer: questions about leases, and the promotion of a learner. */
import { create, fromBinary, toBinary } from "../../codec/messages.ts";
import { EtcdError } from "../../errors/etcd-error.ts";
import { errors } from "../../errors/table.ts";
import {
  LeaseKeepAliveRequestSchema,
  LeaseKeepAliveResponseSchema,
} from "../../gen/tables/etcdserverpb/rpc.ts";
import { LeaseInternalRequestSchema, LeaseInternalResponseSchema } from "../../gen/tables/leasepb/lease.ts";
import { parseEtcdUrl } from "../../lib/etcd-url.ts";
import type { LeaseId, MemberId } from "../../lib/ids.ts";
import type { Member } from "../../membership/member.ts";
import type { LeaseTimes } from "../../server/peers.ts";
import { leasesInternalPath, leasesPath, leaseTexts } from "../handlers/leases.ts";
import { promotePath } from "../handlers/promote.ts";
import type { HttpResponse } from "../http1/messages.ts";
import { type AskOptions, parseMembers, textOf } from "./cluster.ts";

/** A lease may have many keys. */
const answerBytesMax = 100 * 1024 * 1024;

/** Gives the seconds that the lease has again. Rejects with ErrLeaseNotFound when the leader says so. */
export async function renewLease(leader: Member, id: LeaseId, options: AskOptions): Promise<number> {
  const body = toBinary(LeaseKeepAliveRequestSchema, create(LeaseKeepAliveRequestSchema, { ID: id }));
  const answer = await askAboutLease(leader, leasesPath, body, options);
  const response = fromBinary(LeaseKeepAliveResponseSchema, answer);
  if (response.ID !== id) throw new Error("lease: renew id mismatch");
  return Number(response.TTL);
}

/** What is left of a lease. Rejects with ErrLeaseNotFound when the leader says so. */
export async function fetchLeaseTimes(
  leader: Member,
  id: LeaseId,
  withKeys: boolean,
  options: AskOptions,
): Promise<LeaseTimes> {
  const request = create(LeaseInternalRequestSchema, { LeaseTimeToLiveRequest: { ID: id, keys: withKeys } });
  const body = toBinary(LeaseInternalRequestSchema, request);
  const answer = await askAboutLease(leader, leasesInternalPath, body, options);
  const found = fromBinary(LeaseInternalResponseSchema, answer).LeaseTimeToLiveResponse;
  if (found?.ID !== id) throw new Error("lease: TTL id mismatch");
  const { grantedTTL, TTL, keys } = found;
  return { grantedTtlSeconds: Number(grantedTTL), remainingSeconds: Number(TTL), keys };
}

async function askAboutLease(
  leader: Member,
  path: string,
  body: Uint8Array,
  options: AskOptions,
): Promise<Uint8Array> {
  const response = await post(leader, path, body, options);
  if (response.status === 200) return response.body;
  if (response.status === 408) throw errors.timeoutWaitAppliedIndex();
  const text = new TextDecoder().decode(response.body.subarray(0, 200)).trim();
  // The text tells the leader's 404 from that of an unrelated server. A client told "not found" gives up its lease.
  if (response.status === 404 && text.includes(leaseTexts.notFound)) throw errors.leaseNotFound();
  throw new Error(`lease: unknown error(${text})`);
}

/** What the leader may refuse a promotion with, if it knows the member. */
const promoteRefusals = [errors.learnerNotReady, errors.memberNotLearner, errors.memberNotEnoughStarted];

/** Gives the members there are then. Rejects with ErrMemberNotFound or one of `promoteRefusals` when the leader says so. */
export async function promote(leader: Member, id: MemberId, options: AskOptions): Promise<Member[]> {
  const response = await post(leader, `${promotePath}${id}`, undefined, options);
  const text = textOf(response).trim();
  if (response.status === 200) return parseMembers(text);
  if (response.status === 404) throw errors.memberNotFound();
  const known = promoteRefusals.find((refusal) => text.includes(withoutPrefix(refusal.text)));
  throw known ? known() : new EtcdError(errors.noLeader.code, `promotion failed: ${text.slice(0, 200)}`);
}

/** Members say "membership: …" or "etcdserver: …" for the same thing. */
const withoutPrefix = (text: string): string => text.slice(text.indexOf(": ") + 2);

async function post(
  leader: Member,
  path: string,
  body: Uint8Array | undefined,
  { client, timeoutMs }: AskOptions,
): Promise<HttpResponse> {
  const url = leader.peerUrls[0];
  if (url === undefined) throw errors.noLeader();
  const headers = body ? { "Content-Type": "application/protobuf" } : {};
  const request = { method: "POST", path, headers, body };
  return client.request(parseEtcdUrl(url), request, { timeoutMs, maxBodyBytes: answerBytesMax });
}
