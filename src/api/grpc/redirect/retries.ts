/**
 * Recognizes the calls that return after a redirect: identical requests on one connection, in close succession. Their
 * client has probably found no other member. An application that repeats a request can look the same, so the result may
 * cause a delay, or etcd's behaviour, but nothing worse.
 */

import type { Clock } from "../../../lib/clock.ts";
import { crc32c } from "../../../lib/crc32c.ts";
import type { GrpcCall } from "../../../transport/grpc.ts";

/** At this limit the oldest series is forgotten. Each takes about 200 bytes. */
const seriesMax = 4096;
/** Exceeds clientv3's longest backoff, which is the 500 ms before it reopens a keep-alive stream. */
const gapMs = 1000;

interface Series {
  readonly firstMs: number;
  readonly lastMs: number;
  readonly longestTimeoutMs: number;
}

export class Retries {
  readonly #clock: Pick<Clock, "monotonicMs">;
  /** Ordered by the last attempt. */
  readonly #series = new Map<string, Series>();

  constructor(clock: Pick<Clock, "monotonicMs">) {
    this.#clock = clock;
  }

  /** Records an attempt, and returns for how many milliseconds its client has been retrying. */
  record({ peer, path, timeoutMs }: GrpcCall, message: Uint8Array): number {
    const nowMs = this.#clock.monotonicMs();
    const key = `${peer.address} ${path} ${crc32c(message)}`;
    const previous = this.#take(key, nowMs);
    const firstMs = previous?.firstMs ?? nowMs;
    const longestTimeoutMs = Math.max(previous?.longestTimeoutMs ?? 0, timeoutMs ?? 0);

    if (this.#series.size === seriesMax) this.#series.delete(this.#series.keys().next().value!);
    this.#series.set(key, { firstMs, lastMs: nowMs, longestTimeoutMs });

    // A retry has less time left than the first attempt had, whereas a new call has all of it.
    if (timeoutMs === undefined) return nowMs - firstMs;
    return Math.min(nowMs - firstMs, longestTimeoutMs - timeoutMs);
  }

  clear(): void {
    this.#series.clear();
  }

  /** Removes a series, and returns it unless it has ended. */
  #take(key: string, nowMs: number): Series | undefined {
    const series = this.#series.get(key);
    if (series === undefined) return undefined;
    this.#series.delete(key);

    // The gaps grow, because this member and its peers hold each attempt for longer than the last.
    const heldMs = Math.min((series.lastMs - series.firstMs) / 2, 5 * gapMs);
    return nowMs - series.lastMs <= gapMs + heldMs ? series : undefined;
  }
}
