/** Calls to the upstream servers. A client's request is forwarded with its metadata and deadline. */

import type { CallChannel, OpenCall, StreamListener } from "../../../client/call-channel.ts";
import { ConnectionClosingError } from "../../../client/client-error.ts";
import { EtcdError, GrpcCode } from "../../../codec/errors/etcd-error.ts";
import { errors } from "../../../codec/errors/table.ts";
import { IoAwareTimer } from "../../../lib/io-aware-timer.ts";
import type { GrpcCall, Metadata } from "../../../transport/grpc.ts";
import type { Field } from "../../../transport/hpack/encoder.ts";

/** How long a call waits for a connection. After that, the client is better off trying another proxy. */
const connectWaitMs = 5_000;
/** Limits on concurrent calls and on the total size of their requests. */
const callsMax = 65_536;
const requestBytesMax = 512 * 1024 * 1024;

/** Headers that apply to one hop only and are not forwarded. */
const perHopHeaders: ReadonlySet<string> = new Set(["user-agent", "grpc-accept-encoding", "accept-encoding"]);

export interface UpstreamCallOptions {
  readonly metadata: readonly Field[];
  /** On the `performance.now()` clock. */
  readonly deadlineMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

export class Upstream {
  readonly channel: CallChannel;
  readonly #connectWaitMs: number;
  #calls = 0;
  #requestBytes = 0;

  constructor(channel: CallChannel, options: { readonly connectWaitMs?: number } = {}) {
    this.channel = channel;
    this.#connectWaitMs = options.connectWaitMs ?? connectWaitMs;
  }

  /** The number of client calls in progress. */
  get calls(): number {
    return this.#calls;
  }

  /**
   * Counts a client call against the limits until the returned function is called.
   * @throws EtcdError ResourceExhausted if a limit would be exceeded.
   */
  admit(requestBytes: number): () => void {
    if (this.#calls >= callsMax || this.#requestBytes + requestBytes > requestBytesMax) {
      throw new EtcdError(GrpcCode.resourceExhausted, errors.tooManyRequests.text, {
        reason: "tooManyRequests",
      });
    }
    this.#calls++;
    this.#requestBytes += requestBytes;
    return () => {
      this.#calls--;
      this.#requestBytes -= requestBytes;
    };
  }

  /** Synchronous version of `open`, without a signal. Returns undefined if no connection is ready. */
  openNow(
    path: string,
    listener: StreamListener,
    options: Omit<UpstreamCallOptions, "signal">,
  ): OpenCall | undefined {
    return this.channel.openNow(path, wrapListener(listener), options);
  }

  /**
   * Starts a call. Rejects like `Channel.open`, or with Unavailable if no server is reachable within
   * `connectWaitMs`. The listener's `onEnd` is called only for a call that was opened.
   */
  async open(path: string, listener: StreamListener, options: UpstreamCallOptions): Promise<OpenCall> {
    const { metadata, deadlineMs, signal } = options;
    const controller = new AbortController();
    const onAbort = (): void => controller.abort();
    if (signal?.aborted) onAbort();
    signal?.addEventListener("abort", onAbort, { once: true });
    let isTimedOut = false;
    const timer = new IoAwareTimer(this.#connectWaitMs, () => {
      isTimedOut = true;
      onAbort();
    });
    let isOpen = false;
    try {
      const wrapped = wrapListener(listener, () => signal?.removeEventListener("abort", onAbort));
      const call = await this.channel.open(path, wrapped, {
        metadata,
        deadlineMs,
        signal: controller.signal,
      });
      isOpen = true;
      return call;
    } catch (error) {
      if (isTimedOut && !signal?.aborted) throw unreachable(this.channel.connectError);
      throw error;
    } finally {
      timer.cancel();
      if (!isOpen) signal?.removeEventListener("abort", onAbort);
    }
  }
}

/** Wraps a listener to translate the call's final error into one that suits the proxy's clients. */
function wrapListener(listener: StreamListener, onEnd?: () => void): StreamListener {
  return {
    onMessage: (message) => listener.onMessage(message),
    onEnd: (error, isUnprocessed) => {
      onEnd?.();
      listener.onEnd(isClosedByProxy(error) ? unreachable(error?.message) : error, isUnprocessed);
    },
  };
}

/**
 * Whether the proxy closed the connection because the server left the endpoint list. The client did not
 * cancel, and may retry on another server.
 */
function isClosedByProxy(error: EtcdError | undefined): boolean {
  return error instanceof ConnectionClosingError;
}

function unreachable(reason: string | undefined): EtcdError {
  return new EtcdError(GrpcCode.unavailable, reason ?? "no upstream server is reachable");
}

/** Returns the metadata to forward: everything except transport and per-hop headers. */
export function metadataOf(metadata: Metadata): Field[] {
  const fields: Field[] = [];
  for (const [name, value] of metadata.entries()) {
    if (name.startsWith(":") || name.startsWith("grpc-") || perHopHeaders.has(name)) continue;
    fields.push([name, name.endsWith("-bin") ? Buffer.from(value, "latin1").toString("base64") : value]);
  }
  return fields;
}

/** The deadline of `call` on the `performance.now()` clock. */
export function deadlineOf(call: GrpcCall): number | undefined {
  return call.timeoutMs === undefined ? undefined : performance.now() + call.timeoutMs;
}
