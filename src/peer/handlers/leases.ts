/**
 * Lease requests that followers forward to the leader: etcd's POST /leases (one renewal) and /leases/internal
 * (TimeToLive), and the etclite extensions POST /etclite/leases (a batch of renewals) and
 * /etclite/leases/overdue.
 */

import { EtcdError } from "../../codec/errors/etcd-error.ts";
import { errors } from "../../codec/errors/table.ts";
import { fromBinary, toBinary } from "../../codec/messages.ts";
import type { Clock } from "../../lib/clock.ts";
import type { LeaseId } from "../../lib/ids.ts";
import { renewalBatchMax } from "../../server/peers.ts";
import { ResponseTooLargeError } from "../../state/mvcc/read/range.ts";
import type { Exchange } from "../exchange.ts";
import { BodyTooLargeError } from "../exchange.ts";
import type { PeerLimits } from "../limits.ts";
import type { LocalMember } from "../local-member.ts";

export const leasesPath = "/leases";
export const leasesInternalPath = "/leases/internal";
/**
 * The request lists lease IDs and the response their TTLs in seconds (0: not found), both as big-endian int64
 * values.
 */
export const leaseBatchPath = "/etclite/leases";
/** The request lists lease IDs in the same way, and the response is empty. */
export const overduePath = "/etclite/leases/overdue";
/** etcd's error texts. */
export const leaseTexts = {
  behind: "waiting for node to catch up its applied index has timed out",
  notFound: "lease not found",
  notPrimary: "not a primary lessor",
} as const;

export function encodeInt64s(values: readonly bigint[]): Uint8Array {
  const view = new DataView(new ArrayBuffer(8 * values.length));
  for (const [index, value] of values.entries()) view.setBigInt64(8 * index, value);
  return new Uint8Array(view.buffer);
}

/** @throws Error if the length is not a multiple of 8 bytes. */
export function decodeInt64s(bytes: Uint8Array): bigint[] {
  if (bytes.length % 8 !== 0) throw new Error(`lease: expected a multiple of 8 bytes, got ${bytes.length}`);
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  return Array.from({ length: bytes.length / 8 }, (_, index) => view.getBigInt64(8 * index));
}

interface LeaseContext {
  readonly member: LocalMember;
  readonly clock: Clock;
  readonly limits: PeerLimits;
}

export async function handleLeases(exchange: Exchange, context: LeaseContext): Promise<void> {
  if (exchange.method !== "POST") {
    exchange.sendError(405, "Method Not Allowed");
    return;
  }
  const isBatch = exchange.path === leaseBatchPath || exchange.path === overduePath;
  let body: Uint8Array;
  try {
    body = await exchange.readBody(isBatch ? 8 * renewalBatchMax : context.limits.smallBodyBytes);
  } catch (error) {
    if (error instanceof BodyTooLargeError) exchange.sendError(413, error.message);
    else exchange.sendError(400, "error reading body");
    return;
  }
  if (exchange.path === overduePath) await revokeOverdue(exchange, context, body);
  else if (isBatch) await renewBatch(exchange, context, body);
  else if (exchange.path === leasesPath) await renew(exchange, context, body);
  else await timeToLive(exchange, context, body);
}

async function renewBatch(exchange: Exchange, { member }: LeaseContext, body: Uint8Array): Promise<void> {
  const ids = decoded(exchange, () => decodeInt64s(body) as LeaseId[]);
  if (ids === undefined) return;
  try {
    const ttls = await member.leaseCalls.renewHere(ids);
    exchange.respond(200, { "Content-Type": "application/octet-stream" }, encodeInt64s(ttls.map(BigInt)));
  } catch (error) {
    reject(exchange, error, 400);
  }
}

async function revokeOverdue(exchange: Exchange, { member }: LeaseContext, body: Uint8Array): Promise<void> {
  const ids = decoded(exchange, () => decodeInt64s(body) as LeaseId[]);
  if (ids === undefined) return;
  try {
    const error = await member.leaseCalls.revokeOverdueHere(ids);
    if (error) exchange.sendError(500, error.message);
    else respond(exchange, new Uint8Array());
  } catch (error) {
    reject(exchange, error, 400);
  }
}

async function renew(exchange: Exchange, context: LeaseContext, body: Uint8Array): Promise<void> {
  const request = decoded(exchange, () => fromBinary("LeaseKeepAliveRequest", body));
  if (request === undefined) return;
  const { ID } = request;
  try {
    const [ttl] = await whenCaughtUp(context, context.member.leaseCalls.renewHere([ID as LeaseId]));
    if (!ttl) throw errors.leaseNotFound();
    respond(exchange, toBinary("LeaseKeepAliveResponse", { ID, TTL: BigInt(ttl) }));
  } catch (error) {
    reject(exchange, error, 400);
  }
}

async function timeToLive(exchange: Exchange, context: LeaseContext, body: Uint8Array): Promise<void> {
  const request = decoded(exchange, () => fromBinary("LeaseInternalRequest", body));
  if (request === undefined) return;
  const { ID = 0n, keys = false } = request.LeaseTimeToLiveRequest ?? {};
  try {
    const found = await whenCaughtUp(context, context.member.leaseCalls.timesHere(ID as LeaseId, keys));
    const LeaseTimeToLiveResponse = {
      header: {},
      ID,
      TTL: BigInt(found.remainingSeconds),
      grantedTTL: BigInt(found.grantedTtlSeconds),
      keys: [...found.keys],
    };
    respond(exchange, toBinary("LeaseInternalResponse", { LeaseTimeToLiveResponse }));
  } catch (error) {
    reject(exchange, error, 500);
  }
}

/** Returns the result of `decode`. If it throws, responds with 400 and returns undefined. */
function decoded<T>(exchange: Exchange, decode: () => T): T | undefined {
  try {
    return decode();
  } catch {
    exchange.sendError(400, "error unmarshalling request");
    return undefined;
  }
}

/**
 * Waits until all committed entries are applied, then resolves to the result of `work`. The caller starts
 * `work` first, so that both share one ReadIndex round.
 * @throws EtcdError `timeoutWaitAppliedIndex` if the committed entries are not applied within `leaseWaitMs`,
 * as in etcd.
 */
function whenCaughtUp<T>({ member, clock, limits }: LeaseContext, work: Promise<T>): Promise<T> {
  return new Promise((resolve, fail) => {
    const timer = clock.after(limits.leaseWaitMs, () => fail(errors.timeoutWaitAppliedIndex()));
    const caughtUp = () => {
      timer.cancel();
      resolve(work);
    };
    // If the linearizable read fails, the timer reports it as a timeout.
    member.linearizable(caughtUp, () => {});
    work.catch(() => {});
  });
}

function reject(exchange: Exchange, error: unknown, notPrimaryStatus: number): void {
  const { reason } = EtcdError.from(error);
  if (reason === "leaseNotFound") exchange.sendError(404, leaseTexts.notFound);
  else if (reason === "timeoutWaitAppliedIndex") exchange.sendError(408, leaseTexts.behind);
  else if (error instanceof ResponseTooLargeError) exchange.sendError(413, error.message);
  else exchange.sendError(notPrimaryStatus, leaseTexts.notPrimary);
}

function respond(exchange: Exchange, body: Uint8Array): void {
  exchange.respond(200, { "Content-Type": "application/protobuf" }, body);
}
