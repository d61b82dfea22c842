/**
 * Open-loop load generator: sends puts at a fixed rate, round-robin across endpoints, without waiting for
 * earlier responses. Recovery times and latencies therefore do not depend on the client's timeout for a lost
 * call.
 */
import { create, toBinary } from "@bufbuild/protobuf";
import { PutRequestSchema } from "../../src/codec/gen/etcdserverpb/rpc_pb.ts";
import { GrpcClient, type GrpcError } from "../../test/framework/grpc-client.ts";

export interface PacedPut {
  /** The scheduled start time, on the `performance.now()` clock. */
  readonly startedMs: number;
  readonly endedMs: number;
  readonly url: string;
  /** The error message, if the put failed. */
  readonly error: string | undefined;
  /** The connection failed, so the put never reached a server. */
  readonly connectFailed: boolean;
}

const value = new Uint8Array(256).fill(120);
const key = new TextEncoder().encode("paced");
const request = toBinary(PutRequestSchema, create(PutRequestSchema, { key, value }));
const timeoutMs = 10_000;

export class PacedPuts {
  readonly #urls: () => readonly string[];
  readonly #intervalMs: number;
  readonly #clients = new Map<string, GrpcClient>();
  #completed: PacedPut[] = [];
  /** Number of in-flight puts per member URL. */
  readonly #inFlight = new Map<string, number>();
  #nextEndpoint = 0;
  #stopped = false;
  #dueMs = performance.now();
  onComplete: ((put: PacedPut) => void) | undefined;

  constructor(urls: () => readonly string[], intervalMs: number) {
    this.#urls = urls;
    this.#intervalMs = intervalMs;
    this.#tick();
  }

  /** Returns the puts that have completed since the last call. */
  take(): PacedPut[] {
    const done = this.#completed;
    this.#completed = [];
    return done;
  }

  /** Resolves to the first acknowledged put that starts after this call. */
  next(): Promise<PacedPut> {
    const sinceMs = performance.now();
    return new Promise((resolve) => {
      this.onComplete = (put) => {
        if (put.error !== undefined || put.startedMs < sinceMs) return;
        this.onComplete = undefined;
        resolve(put);
      };
    });
  }

  /** Waits until no put to `url` is in flight. */
  async drain(url: string): Promise<void> {
    while ((this.#inFlight.get(url) ?? 0) > 0) await pause(5);
  }

  /** Stops sending and waits for in-flight puts. */
  async stop(): Promise<void> {
    this.#stopped = true;
    for (const url of this.#inFlight.keys()) await this.drain(url);
    for (const client of this.#clients.values()) client.close();
  }

  #tick(): void {
    if (this.#stopped) return;
    const nowMs = performance.now();
    for (; this.#dueMs <= nowMs; this.#dueMs += this.#intervalMs) void this.#put(this.#dueMs);
    setTimeout(() => this.#tick(), Math.max(0, this.#dueMs - performance.now()));
  }

  async #put(startedMs: number): Promise<void> {
    const urls = this.#urls();
    const url = urls[this.#nextEndpoint++ % urls.length]!;
    this.#count(url, 1);
    let error: string | undefined;
    let connectFailed = false;
    try {
      const client = this.#clientOf(url);
      await client.connected.catch((cause: unknown) => {
        connectFailed = true;
        throw cause;
      });
      await client.unary("/etcdserverpb.KV/Put", request, timeoutMs);
    } catch (cause) {
      error = (cause as GrpcError).message;
    }
    this.#count(url, -1);
    const put = { startedMs, endedMs: performance.now(), url, error, connectFailed };
    this.#completed.push(put);
    this.onComplete?.(put);
  }

  #count(url: string, delta: number): void {
    this.#inFlight.set(url, (this.#inFlight.get(url) ?? 0) + delta);
  }

  #clientOf(url: string): GrpcClient {
    const cached = this.#clients.get(url);
    if (cached !== undefined && !cached.isBroken) return cached;
    const client = new GrpcClient(url);
    this.#clients.set(url, client);
    return client;
  }
}

const pause = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));

/** Returns the nearest-rank quantile, or NaN if `values` is empty. A `fraction` of 0.5 gives the median. */
export function quantile(values: readonly number[], fraction: number): number {
  const sorted = values.toSorted((a, b) => a - b);
  return sorted[Math.min(sorted.length - 1, Math.ceil(fraction * sorted.length) - 1)] ?? Number.NaN;
}
