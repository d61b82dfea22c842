/** A client's calls to one member. Nothing is retried unless its name says so, because the checks need each outcome. */
import { create, fromBinary, toBinary } from "@bufbuild/protobuf";
import * as rpc from "../../../../src/gen/etcdserverpb/rpc_pb.ts";
import { Event_EventType } from "../../../../src/gen/mvccpb/kv_pb.ts";
import { callOnce } from "../../../support/cluster/calls.ts";
import type { ClusterMember } from "../../../support/cluster/process-cluster.ts";
import { GrpcClient, GrpcError } from "../../../support/grpc-client.ts";
import { httpGet } from "../../../support/http.ts";
import { eventually, withTimeout } from "../../../support/report.ts";
import { bytesOf, textOf } from "../../faults/requests.ts";

/** Exceeds the server's own time limit, even on a busy machine. */
const callTimeoutMs = 30_000;

/** Resolves to the put's revision. */
export async function put(
  { url }: ClusterMember,
  key: string,
  value: string,
  { lease = 0n, timeoutMs = callTimeoutMs } = {},
): Promise<number> {
  const types = { input: rpc.PutRequestSchema, output: rpc.PutResponseSchema };
  const request = { key: bytesOf(key), value: bytesOf(value), lease };
  return Number((await callOnce(url, "KV/Put", types, request, timeoutMs)).header!.revision);
}

export async function get(
  { url }: ClusterMember,
  key: string,
  { serializable = false, timeoutMs = callTimeoutMs } = {},
): Promise<string | undefined> {
  const types = { input: rpc.RangeRequestSchema, output: rpc.RangeResponseSchema };
  const { kvs } = await callOnce(url, "KV/Range", types, { key: bytesOf(key), serializable }, timeoutMs);
  return kvs[0] && textOf(kvs[0].value);
}

export async function grant({ url }: ClusterMember, ttlSeconds: number): Promise<bigint> {
  const types = { input: rpc.LeaseGrantRequestSchema, output: rpc.LeaseGrantResponseSchema };
  return (await callOnce(url, "Lease/LeaseGrant", types, { TTL: BigInt(ttlSeconds) }, callTimeoutMs)).ID;
}

/** Resolves to the lease's TTL in seconds, or to 0 if it no longer exists. */
export async function renew({ url }: ClusterMember, ID: bigint, timeoutMs = callTimeoutMs): Promise<number> {
  const types = { input: rpc.LeaseKeepAliveRequestSchema, output: rpc.LeaseKeepAliveResponseSchema };
  return Number((await callOnce(url, "Lease/LeaseKeepAlive", types, { ID }, timeoutMs)).TTL);
}

export async function isHealthy({ address }: ClusterMember): Promise<boolean> {
  return (await httpGet(address.clientPort, "/health")).status === 200;
}

/** Resolves to the call's result or to its gRPC error, so that the call can stay pending while the check continues. */
export const outcomeOf = <T>(call: Promise<T>): Promise<T | GrpcError> =>
  call.catch((cause) => {
    if (cause instanceof GrpcError) return cause;
    throw cause;
  });

/** Repeats a call until it succeeds, for at most a minute. */
export async function retried<T>(call: () => Promise<T>): Promise<T> {
  for (const endMs = performance.now() + 60_000; ; await sleep(20)) {
    const outcome = await outcomeOf(call());
    if (!(outcome instanceof GrpcError)) return outcome;
    if (performance.now() > endMs) throw outcome;
  }
}

export const sleep = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));

/** A watch on all keys, on one stream. */
export class Watch {
  /** Each is `KEY=VALUE`, or `-KEY` for a deletion. */
  readonly events: string[] = [];
  /** Set if the server has cancelled the watch because of a compaction. */
  compactRevision: number | undefined;
  /** Set if the stream has failed. */
  error: GrpcError | undefined;
  readonly #created = Promise.withResolvers<void>();

  /** Resolves when the server has created the watch. It ends with the server. */
  static async open(
    { url }: ClusterMember,
    { startRevision = 0, requiresLeader = false } = {},
  ): Promise<Watch> {
    const watch = new Watch();
    const metadata = requiresLeader ? { hasleader: "true" } : {};
    const receive = (message: Uint8Array) => watch.#receive(fromBinary(rpc.WatchResponseSchema, message));
    const call = new GrpcClient(url).call("/etcdserverpb.Watch/Watch", receive, metadata);
    call.ended.catch((error: GrpcError) => {
      watch.error = error;
      watch.#created.reject(error);
    });
    const all = Uint8Array.of(0);
    const value = { key: all, rangeEnd: all, startRevision: BigInt(startRevision) };
    const request = create(rpc.WatchRequestSchema, { requestUnion: { case: "createRequest", value } });
    call.send(toBinary(rpc.WatchRequestSchema, request));
    await withTimeout(watch.#created.promise, callTimeoutMs, "creating a watch");
    return watch;
  }

  #receive({ created, compactRevision, events }: rpc.WatchResponse): void {
    if (created) this.#created.resolve();
    if (compactRevision > 0n) this.compactRevision = Number(compactRevision);
    for (const { type, kv } of events) {
      const key = textOf(kv!.key);
      this.events.push(type === Event_EventType.PUT ? `${key}=${textOf(kv!.value)}` : `-${key}`);
    }
  }

  /** Waits for `event`, and returns all events so far. */
  async until(event: string): Promise<string[]> {
    await eventually(`a watch receives ${event}`, () => {
      if (this.events.includes(event)) return true;
      if (this.compactRevision !== undefined) throw new Error(`the watch was compacted before ${event}`);
      if (this.error) throw this.error;
      return false;
    });
    return this.events;
  }
}
