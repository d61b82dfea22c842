/** What all parts of the public API share: the connection, the namespace prefix and the default timeout. */
import type { PlainInit } from "../../codec/message-table.ts";
import { EtcdError, GrpcCode } from "../../errors/etcd-error.ts";
import { errors } from "../../errors/table.ts";
import type { KeyValue as KeyValueFields } from "../../gen/tables/mvccpb/kv.ts";
import { ClientError, OutcomeUnknownError, TimeoutError } from "../client-error.ts";
import type { Method } from "../methods/method.ts";
import { prefixEnd } from "../prefix-end.ts";
import type { RequestOptions, RpcClient } from "../rpc-client.ts";
import { type Bytes, joinBytes } from "../text.ts";
import { bytesOf, type Rules, rule } from "./arguments.ts";
import { KeyValue } from "./key-value.ts";

export interface CallOptions {
  /** The time limit, including retries and failover. `Infinity` means none. Default: the client's, 15 s. */
  readonly timeoutMs?: number | undefined;
  /**
   * Cancels the call, which rejects with the signal's reason. A write that was already sent rejects with an
   * `OutcomeUnknownError` instead.
   */
  readonly signal?: AbortSignal | undefined;
}

/** Extends a key to a range. */
export interface KeyRange {
  /** Selects all keys that start with the key. The empty prefix selects all keys. */
  readonly prefix?: boolean | undefined;
  /** Selects the keys from the key up to `end`, exclusive. `"\0"` means no upper bound. */
  readonly end?: Bytes | undefined;
}

export const callRules: Rules = { timeoutMs: rule.milliseconds, signal: rule.signal };
export const rangeRules: Rules = { prefix: rule.boolean, end: rule.bytes };

/** Longer than the server's request timeout of 7 s, so that a write usually ends with the server's own error. */
const defaultTimeoutMs = 15_000;
const noBytes: Uint8Array = new Uint8Array(0);

export class Keyspace {
  readonly rpc: RpcClient;
  readonly prefix: Uint8Array;
  readonly #timeoutMs: number;

  constructor(rpc: RpcClient, timeoutMs = defaultTimeoutMs, prefix = noBytes) {
    this.rpc = rpc;
    this.#timeoutMs = timeoutMs;
    this.prefix = prefix;
  }

  nested(prefix: Bytes): Keyspace {
    return new Keyspace(this.rpc, this.#timeoutMs, joinBytes(this.prefix, bytesOf("prefix", prefix)));
  }

  /** Returns the key as the server stores it. */
  key(key: Bytes, name = "key"): Uint8Array {
    const bytes = bytesOf(name, key);
    // In a namespace, the server would see the prefix and accept it.
    if (bytes.length === 0) throw new ClientError(errors.emptyKey());
    return this.#prefixed(bytes);
  }

  /** Returns the request fields for a key or range. The range never extends beyond the namespace. */
  range(key: Bytes, { prefix, end }: KeyRange): { key: Uint8Array; range_end: Uint8Array } {
    const last = end === undefined ? noBytes : bytesOf("end", end);
    if (!prefix && last.length === 0) return { key: this.key(key), range_end: noBytes };
    if (prefix && end !== undefined)
      throw new TypeError("expected either options.prefix or options.end, got both");
    const first = this.#prefixed(bytesOf("key", key));
    const isUnbounded = last.length === 1 && last[0] === 0;
    const range_end = prefix ? prefixEnd(first) : isUnbounded ? prefixEnd(this.prefix) : this.#prefixed(last);
    // etcd rejects an empty key, and "\0" is the first key that can exist.
    return { key: first.length === 0 ? Uint8Array.of(0) : first, range_end };
  }

  #prefixed(key: Uint8Array): Uint8Array {
    return this.prefix.length === 0 ? key : joinBytes(this.prefix, key);
  }

  keyValue(fields: KeyValueFields): KeyValue {
    return new KeyValue(fields, this.prefix.length);
  }

  /** Starts the timeout of an operation, which may consist of several calls. */
  start({ timeoutMs = this.#timeoutMs, signal }: CallOptions, requireLeader = true): RequestOptions {
    const deadlineMs = timeoutMs === Number.POSITIVE_INFINITY ? undefined : performance.now() + timeoutMs;
    return { timeoutMs: deadlineMs && timeoutMs, deadlineMs, signal, requireLeader, failsOver: true };
  }

  /** Makes a unary call with options from `start`. */
  call<Request, Response>(
    method: Method<"unary", Request, Response>,
    request: PlainInit<Request>,
    options: RequestOptions,
  ): Promise<Response> {
    return this.rpc.unary(method, request, options).catch((error: unknown) => {
      throw this.failure(error, options);
    });
  }

  /** Converts the error of a canceled or expired call to the form that the public API documents. */
  failure(error: unknown, { signal, timeoutMs }: RequestOptions): unknown {
    if (!(error instanceof ClientError)) return error;
    if (error instanceof OutcomeUnknownError) {
      // `ctl` shares the RPC layer and prints etcdctl's text, so only this API extends the message.
      const { code, text, reason, cause } = error;
      const status = new EtcdError(code, text, { cause, ...(reason && { reason }) });
      return new OutcomeUnknownError(status, `${text}; the write may have been applied`);
    }
    if (error.code === GrpcCode.canceled && signal?.aborted) return signal.reason;
    if (error.code !== GrpcCode.deadlineExceeded || error instanceof TimeoutError) return error;
    const problem =
      (error.cause as Error | undefined)?.message ?? this.rpc.channel.connectError ?? "no response";
    const endpoints = this.rpc.endpoints.join(", ");
    return new TimeoutError(`request to ${endpoints} timed out after ${timeoutMs} ms: ${problem}`, error);
  }
}
