/** The key-value API. Keys and values are passed as strings or bytes, and values also as JSON. */

import type * as wire from "../../codec/gen/plain.ts";
import type { PlainInit } from "../../codec/services.ts";
import { concatBytes } from "../../lib/bytes.ts";
import { TimeoutError } from "../client-error.ts";
import * as methods from "../methods/kv.ts";
import type { Bytes } from "../text.ts";
import { pause, remainingMs } from "../waiting.ts";
import { check, checkOptions, int64Of, jsonOf, type LeaseId, numberOf, rule } from "./arguments.ts";
import type { KeyValue } from "./key-value.ts";
import { type CallOptions, callRules, type KeyRange, type Keyspace, rangeRules } from "./keyspace.ts";
import {
  type LeaseOption,
  leaseRules,
  putRequest,
  type RevisionOption,
  rangeRequest,
  revisionRules,
  type Selection,
  selectionRules,
} from "./operations.ts";
import { Txn } from "./txn.ts";

export interface PutOptions extends CallOptions, LeaseOption {}

export interface GetOptions extends CallOptions, RevisionOption {
  /** Reads one member's local state, which may be stale but is available without a leader. */
  readonly serializable?: boolean | undefined;
}

export interface ListOptions extends GetOptions, Selection {}

export interface ScanOptions extends GetOptions, Omit<Selection, "sortBy" | "order"> {
  /** The number of keys per request. Default: 1,000. */
  readonly pageSize?: number | undefined;
}

export interface DeleteOptions extends CallOptions, KeyRange {}

export interface UpdateOptions extends CallOptions {
  /** Attaches the key to this lease; "0" detaches it. By default, the key keeps its lease. */
  readonly lease?: LeaseId | undefined;
}

const putRules = { ...callRules, ...leaseRules };
const getRules = { ...callRules, ...revisionRules, serializable: rule.boolean };
const listRules = { ...getRules, ...selectionRules };
const scanRules = {
  ...getRules,
  ...rangeRules,
  limit: rule.natural,
  keysOnly: rule.boolean,
  pageSize: rule.positive,
};
const deleteRules = { ...callRules, ...rangeRules };

const defaultPageSize = 1_000;
/** After a conflict, `update` waits for a random time up to a limit that doubles from 1 ms to this value. */
const conflictDelayMsMax = 200;

/**
 * Key-value operations. Reads are linearizable, and are retried on other members until the timeout. Every method
 * rejects with a `TypeError` for an invalid argument and with a `ClientError` for a failed call.
 */
export class KeyValues {
  readonly #space: Keyspace;

  /** Use `client.kv`. */
  constructor(space: Keyspace) {
    this.#space = space;
  }

  /**
   * Sets a key and returns the revision of the write.
   * @throws OutcomeUnknownError if the write may have been applied.
   */
  async put(key: Bytes, value: Bytes, options: PutOptions = {}): Promise<number> {
    checkOptions(options, putRules);
    const space = this.#space;
    const request = putRequest(space, key, value, options);
    return numberOf((await space.call(methods.put, request, space.start(options))).header!.revision);
  }

  /** Like `put`, with the value serialized by `JSON.stringify`. */
  async putJson(key: Bytes, value: unknown, options?: PutOptions): Promise<number> {
    return this.put(key, jsonOf(value), options);
  }

  /** Returns a key with its value and revisions, or undefined if it does not exist. */
  async get(key: Bytes, options: GetOptions = {}): Promise<KeyValue | undefined> {
    checkOptions(options, getRules);
    const request = rangeRequest(this.#space, key, { ...options, prefix: false }, options.serializable);
    const { kvs } = await this.#range(request, options);
    return kvs[0] && this.#space.keyValue(kvs[0]);
  }

  /**
   * Returns a key's value parsed as JSON, or undefined if it does not exist. The result is not checked against `T`.
   * @throws SyntaxError if the value is not JSON.
   */
  async getJson<T = unknown>(key: Bytes, options?: GetOptions): Promise<T | undefined> {
    return (await this.get(key, options))?.json<T>();
  }

  /** Returns the keys that start with `key`, or those from `key` to `end`, in one response. Use `scan` for large ranges. */
  async list(key: Bytes, options: ListOptions = {}): Promise<KeyValue[]> {
    checkOptions(options, listRules);
    const { kvs } = await this.#range(rangeRequest(this.#space, key, options, options.serializable), options);
    return kvs.map((kv) => this.#space.keyValue(kv));
  }

  /**
   * Yields the keys that start with `key`, or those from `key` to `end`, in key order. Pages are fetched on
   * demand, all at the revision of the first, so the result is one consistent snapshot. `timeoutMs` applies to
   * each page.
   * @throws CompactedError if that revision is compacted before the last page.
   */
  async *scan(key: Bytes, options: ScanOptions = {}): AsyncGenerator<KeyValue, void, undefined> {
    checkOptions(options, scanRules);
    const { pageSize = defaultPageSize, serializable, signal } = options;
    const request = rangeRequest(this.#space, key, options, serializable);
    for (let left = Number(request.limit) || Number.POSITIVE_INFINITY; left > 0; left -= pageSize) {
      request.limit = BigInt(Math.min(left, pageSize));
      const { kvs, more, header } = await this.#range(request, options);
      // Computed first, because the consumer may modify the bytes that it receives.
      if (more) request.key = concatBytes([kvs.at(-1)!.key, Uint8Array.of(0)]);
      request.revision ||= header!.revision;
      for (const kv of kvs) {
        signal?.throwIfAborted();
        yield this.#space.keyValue(kv);
      }
      if (!more) return;
    }
  }

  /** Returns the number of keys that `list` would return without a limit. */
  async count(key: Bytes, options: ListOptions = {}): Promise<number> {
    checkOptions(options, listRules);
    const request = rangeRequest(this.#space, key, options, options.serializable);
    return Number((await this.#range({ ...request, count_only: true }, options)).count);
  }

  #range(request: PlainInit<wire.RangeRequest>, options: GetOptions): Promise<wire.RangeResponse> {
    return this.#space.call(methods.range, request, this.#space.start(options, !options.serializable));
  }

  /**
   * Deletes a key, or the keys that `prefix` or `end` selects. Returns the number of keys deleted.
   * @throws OutcomeUnknownError if the deletion may have been applied.
   */
  async delete(key: Bytes, options: DeleteOptions = {}): Promise<number> {
    checkOptions(options, deleteRules);
    const space = this.#space;
    const { deleted } = await space.call(
      methods.deleteRange,
      space.range(key, options),
      space.start(options),
    );
    return Number(deleted);
  }

  /**
   * Atomically replaces a key's value with the result of `change`, which receives the current key, or undefined
   * if there is none. If another writer changes the key first, `change` is called again. If it returns
   * undefined, nothing is written. Returns the key as it is afterwards.
   * @throws TimeoutError if conflicts continue until the timeout.
   * @throws OutcomeUnknownError if the write may have been applied.
   */
  async update(
    key: Bytes,
    change: (current: KeyValue | undefined) => Bytes | undefined | Promise<Bytes | undefined>,
    options: UpdateOptions = {},
  ): Promise<KeyValue | undefined> {
    checkOptions(options, putRules);
    check("change", change, rule.function);
    const space = this.#space;
    const call = space.start(options);
    const read = { key: space.key(key) };
    for (let conflicts = 0; ; conflicts++) {
      const [current] = (await space.call(methods.range, read, call)).kvs;
      const value = await change(current && space.keyValue(current));
      if (value === undefined) return current && space.keyValue(current);
      const request_put = putRequest(space, key, value, { lease: options.lease ?? current?.lease });
      const request = {
        compare: [{ ...read, target: modRevisionTarget, mod_revision: current?.mod_revision ?? 0n }],
        success: [{ request_put }, { request_range: read }],
      };
      const { succeeded, responses } = await space.call(methods.txn, request, call);
      if (succeeded) return space.keyValue(responses[1]!.response_range!.kvs[0]!);
      const delayMs = Math.random() * Math.min(conflictDelayMsMax, 2 ** conflicts);
      if (delayMs >= remainingMs(call.deadlineMs)) {
        throw new TimeoutError(`update timed out after ${call.timeoutMs} ms and ${conflicts + 1} conflicts`);
      }
      await pause(delayMs, call.signal);
    }
  }

  /** Like `update`, for a JSON value. Returns the value as it is afterwards. */
  async updateJson<T>(
    key: Bytes,
    change: (current: T | undefined) => T | undefined | Promise<T | undefined>,
    options?: UpdateOptions,
  ): Promise<T | undefined> {
    check("change", change, rule.function);
    const changeText = async (current: KeyValue | undefined) => {
      const value = await change(current?.json<T>());
      return value === undefined ? undefined : jsonOf(value);
    };
    return (await this.update(key, changeText, options))?.json<T>();
  }

  /** Starts building a transaction. */
  txn(): Txn;
  /** Runs a transaction in the shape of etcd's `TxnRequest`. Not available in a namespace. */
  txn(request: PlainInit<wire.TxnRequest>, options?: CallOptions): Promise<wire.TxnResponse>;
  txn(request?: PlainInit<wire.TxnRequest>, options: CallOptions = {}): Txn | Promise<wire.TxnResponse> {
    return request === undefined ? new Txn(this.#space) : this.#rawTxn(request, options);
  }

  async #rawTxn(request: PlainInit<wire.TxnRequest>, options: CallOptions): Promise<wire.TxnResponse> {
    checkOptions(request, { compare: listRule, success: listRule, failure: listRule }, "request");
    checkOptions(options, callRules);
    if (this.#space.prefix.length > 0)
      throw new TypeError("in a namespace, expected txn() without arguments");
    return this.#space.call(methods.txn, request, this.#space.start(options));
  }

  /** Discards the history before `revision`, for all keys in the cluster. */
  async compact(revision: number, options: CallOptions = {}): Promise<void> {
    checkOptions(options, callRules);
    const request = { revision: int64Of("revision", revision) };
    await this.#space.call(methods.compact, request, this.#space.start(options));
  }
}

/** The MOD value of `Compare.CompareTarget`. */
const modRevisionTarget = 2;
const listRule = ["an array", Array.isArray] as const;
