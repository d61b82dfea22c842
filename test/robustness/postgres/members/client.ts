/** What the checks observe of a member, in addition to the calls of its `client`. */
import type { WatchResponse } from "../../../../src/codec/gen/etcdserverpb/rpc_pb.ts";
import { eventually } from "../../../../src/lib/testing/eventually.ts";
import type { ClusterMember } from "../../../framework/cluster/member.ts";
import { GrpcError } from "../../../framework/grpc-client.ts";
import { httpGet } from "../../../framework/http.ts";
import { withTimeout } from "../../../framework/report.ts";
import { eventOf } from "../../../framework/test-client.ts";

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
    { client }: ClusterMember,
    { startRevision = 0, requiresLeader = false } = {},
  ): Promise<Watch> {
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
