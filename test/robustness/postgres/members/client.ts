/** What the checks observe of a member, in addition to the calls of its `client`. */

import assert from "node:assert/strict";
import { KV, type WatchResponse } from "../../../../src/codec/gen/etcdserverpb/rpc_pb.ts";
import { eventually } from "../../../../src/lib/testing/eventually.ts";
import type { ClusterMember } from "../../../framework/cluster/member.ts";
import { GrpcClient, GrpcError, unavailable } from "../../../framework/grpc-client.ts";
import { httpGet } from "../../../framework/http.ts";
import { withTimeout } from "../../../framework/report.ts";
import { bytesOf, eventOf, TestClient } from "../../../framework/test-client.ts";

export async function isHealthy({ clientPort }: ClusterMember): Promise<boolean> {
  return (await httpGet(clientPort, "/health")).status === 200;
}

/**
 * Resolves to the call's result or to its gRPC error, so that the call can stay pending while the check
 * continues.
 */
export const outcomeOf = <T>(call: Promise<T>): Promise<T | GrpcError> =>
  call.catch((cause) => {
    if (cause instanceof GrpcError) return cause;
    throw cause;
  });

/**
 * Opens a connection that lasts until the server ends it. A member that redirects its clients does that with
 * a GOAWAY, which must not hide the results of the open calls.
 */
export const connect = ({ url }: ClusterMember): GrpcClient => new GrpcClient(url, { drains: true });

/** A member recognizes clientv3 by this header. */
const asClientv3 = { metadata: { "client-api-version": "3.7" } };

/** The status after which clientv3 repeats even a write on another endpoint. */
export const redirect = { code: unavailable, message: "there is no connection available" };

/** Reads a key linearizably, as clientv3 does. */
export const readAsClientv3 = (connection: GrpcClient, key: string): Promise<unknown> =>
  new TestClient(connection).call(KV.method.range, { key: bytesOf(key) }, asClientv3);

/** Asserts that a member redirects a write of the key `unsent` and a linearizable read. */
export async function assertRedirects(member: ClusterMember): Promise<void> {
  await assert.rejects(new TestClient(connect(member)).put("unsent", "1", asClientv3), redirect);
  await assert.rejects(readAsClientv3(connect(member), "key"), redirect);
}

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
    member: ClusterMember,
    { startRevision = 0, requiresLeader = false, connection = connect(member) } = {},
  ): Promise<Watch> {
    const client = new TestClient(connection);
    const watch = new Watch();
    const metadata = requiresLeader ? { hasleader: "true" } : {};
    const call = client.watchAll(startRevision, (response) => watch.#receive(response), metadata);
    call.ended.catch((error: GrpcError) => {
      watch.error = error;
      watch.#created.reject(error);
    });
    await withTimeout(watch.#created.promise, 30_000, "creating a watch");
    return watch;
  }

  #receive({ created, compactRevision, events }: WatchResponse): void {
    if (created) this.#created.resolve();
    if (compactRevision > 0n) this.compactRevision = Number(compactRevision);
    for (const { key, value } of events.map(eventOf))
      this.events.push(value === undefined ? `-${key}` : `${key}=${value}`);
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
