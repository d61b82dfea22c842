/** The library's key-value API. Keys and values are passed as strings or bytes. */
import type { Client, RequestOptions } from "../client/client.ts";
import * as methods from "../client/methods/kv.ts";
import { prefixEnd } from "../client/prefix-end.ts";
import type { PlainInit } from "../codec/message-table.ts";
import type * as wire from "../gen/tables/etcdserverpb/rpc.ts";
import type { KeyValue as KeyValueFields } from "../gen/tables/mvccpb/kv.ts";
import { type Bytes, toBytes, toText } from "./text.ts";

/** A key and its value at some revision. */
export class KeyValue {
  readonly keyBytes: Uint8Array;
  readonly valueBytes: Uint8Array;
  readonly createRevision: bigint;
  readonly modRevision: bigint;
  /** 1 when the key is created, incremented by each update. */
  readonly version: bigint;
  /** The ID of the attached lease, or 0n for none. */
  readonly lease: bigint;

  constructor({ key, value, create_revision, mod_revision, version, lease }: KeyValueFields) {
    this.keyBytes = key;
    this.valueBytes = value;
    this.createRevision = create_revision;
    this.modRevision = mod_revision;
    this.version = version;
    this.lease = lease;
  }

  get key(): string {
    return toText(this.keyBytes);
  }

  get value(): string {
    return toText(this.valueBytes);
  }
}

export interface PutOptions extends RequestOptions {
  readonly lease?: bigint;
}

/** Extends a key to a range: all keys with that `prefix`, or all keys up to `end` (exclusive). */
export interface KeyRange {
  readonly prefix?: boolean;
  readonly end?: Bytes;
}

export interface GetOptions extends RequestOptions {
  /** Reads at this past revision instead of the latest one. */
  readonly revision?: bigint;
  /** Reads this member's local state, which may be stale, instead of performing a linearizable read. */
  readonly serializable?: boolean;
}

export interface ListOptions extends GetOptions, KeyRange {
  /** Maximum number of keys to return; 0n means no limit. */
  readonly limit?: bigint;
  readonly keysOnly?: boolean;
}

export interface DeleteOptions extends RequestOptions, KeyRange {}

/** Key-value operations. All methods reject with a ClientError that carries etcd's message. */
export class KeyValues {
  readonly #client: Client;

  constructor(client: Client) {
    this.#client = client;
  }

  /** Sets a key and returns the revision of the write. */
  async put(key: Bytes, value: Bytes, { lease = 0n, ...options }: PutOptions = {}): Promise<bigint> {
    const request = { key: toBytes(key), value: toBytes(value), lease };
    const { header } = await this.#client.unary(methods.put, request, options);
    return header!.revision;
  }

  /** Returns undefined if the key does not exist. */
  async get(key: Bytes, options: GetOptions = {}): Promise<KeyValue | undefined> {
    return (await this.list(key, options))[0];
  }

  /** Returns the matching keys, sorted by key. */
  async list(key: Bytes, options: ListOptions = {}): Promise<KeyValue[]> {
    const { kvs } = await this.#client.unary(methods.range, rangeRequest(key, options), options);
    return kvs.map((kv) => new KeyValue(kv));
  }

  /** Returns the number of matching keys. */
  async count(key: Bytes, options: ListOptions = {}): Promise<bigint> {
    const request = { ...rangeRequest(key, options), count_only: true };
    return (await this.#client.unary(methods.range, request, options)).count;
  }

  /** Returns the number of keys deleted. */
  async delete(key: Bytes, options: DeleteOptions = {}): Promise<bigint> {
    return (await this.#client.unary(methods.deleteRange, keysOf(key, options), options)).deleted;
  }

  /** Runs a transaction. `compare`, `success` and `failure` have the shape of etcd's `TxnRequest`. */
  txn(request: PlainInit<wire.TxnRequest>, options: RequestOptions = {}): Promise<wire.TxnResponse> {
    return this.#client.unary(methods.txn, request, options);
  }

  /** Discards the history before `revision`. */
  async compact(revision: bigint, options: RequestOptions = {}): Promise<void> {
    await this.#client.unary(methods.compact, { revision }, options);
  }
}

function rangeRequest(key: Bytes, options: ListOptions) {
  const { revision = 0n, serializable = false, limit = 0n, keysOnly = false } = options;
  return { ...keysOf(key, options), revision, serializable, limit, keys_only: keysOnly };
}

/**
 * Converts a key range to request fields. etcd rejects empty keys, so a range that starts at "" is sent as
 * starting at "\0".
 */
export function keysOf(key: Bytes, { prefix, end }: KeyRange): { key: Uint8Array; range_end: Uint8Array } {
  const first = toBytes(key);
  const range_end = end !== undefined ? toBytes(end) : prefix ? prefixEnd(first) : new Uint8Array(0);
  const isFromFirst = first.length === 0 && range_end.length > 0;
  return { key: isFromFirst ? new Uint8Array(1) : first, range_end };
}
