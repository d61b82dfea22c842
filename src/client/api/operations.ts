/**
 * The reads and writes of the key-value API. `KeyValues` sends one at a time, and `Txn` several atomically.
 */

import type * as wire from "../../codec/gen/plain.ts";
import type { PlainInit } from "../../codec/services.ts";
import type { Bytes } from "../text.ts";
import { bytesOf, checkOptions, type LeaseId, leaseIdOf, oneOf, type Rules, rule } from "./arguments.ts";
import { jsonOf } from "./json.ts";
import type { KeyValue } from "./key-value.ts";
import { asPrefix, type CallOptions, type KeyRange, type Keyspace, rangeRules } from "./keyspace.ts";

export interface LeaseOption {
  /**
   * Attaches the key to this lease, so that it is deleted with it. A put without a lease detaches the key.
   */
  readonly lease?: LeaseId | undefined;
}

export interface RevisionOption {
  /** Reads at this past revision instead of the latest one. */
  readonly revision?: number | undefined;
}

export interface GetOptions extends CallOptions, RevisionOption {
  /** Reads one member's local state, which may be stale but is available without a leader. */
  readonly serializable?: boolean | undefined;
}

export interface Selection extends RevisionOption, KeyRange {
  /** Maximum number of keys to return. Default: no limit. */
  readonly limit?: number | undefined;
  /** Returns empty values. */
  readonly keysOnly?: boolean | undefined;
  /** Default: "key". */
  readonly sortBy?: "key" | "version" | "createRevision" | "modRevision" | "value" | undefined;
  /** Default: "ascending". */
  readonly order?: "ascending" | "descending" | undefined;
}

/** In the order of `RangeRequest.SortTarget`. */
const sortTargets = ["key", "version", "createRevision", "modRevision", "value"];

export const leaseRules: Rules = { lease: rule.id };
export const revisionRules: Rules = { revision: rule.natural };
export const selectionRules: Rules = {
  ...rangeRules,
  ...revisionRules,
  limit: rule.natural,
  keysOnly: rule.boolean,
  sortBy: oneOf(sortTargets),
  order: oneOf(["ascending", "descending"]),
};

export function rangeRequest(space: Keyspace, from: Bytes, options: Selection, serializable = false) {
  const { revision = 0n, limit = 0n, keysOnly, sortBy = "key", order } = options;
  const { key, range_end } = space.range(from, asPrefix(options));
  return {
    key,
    range_end,
    limit: BigInt(limit),
    revision: BigInt(revision),
    sort_order: sortOrderOf(sortBy, order),
    sort_target: sortTargets.indexOf(sortBy),
    serializable,
    keys_only: keysOnly,
  } satisfies PlainInit<wire.RangeRequest>;
}

/** Returns a `RangeRequest.SortOrder`. Keys are stored in ascending order, so that one needs no sorting. */
function sortOrderOf(sortBy: Selection["sortBy"], order: Selection["order"]): number {
  const sortOrders = { none: 0, ascend: 1, descend: 2 };
  if (order === "descending") return sortOrders.descend;
  return sortBy === "key" ? sortOrders.none : sortOrders.ascend;
}

const valueRule = ["a string or Uint8Array (use putJson for other values)", rule.bytes[1]] as const;

export function putRequest(space: Keyspace, key: Bytes, value: Bytes, { lease = 0n }: LeaseOption) {
  return { key: space.key(key), value: bytesOf("value", value, valueRule), lease: leaseIdOf(lease) };
}

/** One step of a transaction, with a result of type `Result`. Create it with `op`. */
export interface Operation<Result> {
  /** For use by `Txn`. */
  readonly request: (space: Keyspace) => PlainInit<wire.RequestOp>;
  /** For use by `Txn`. */
  readonly result: (space: Keyspace, response: wire.ResponseOp, revision: number) => Result;
}

/**
 * The operations of a transaction. Each has the arguments and the result of the `kv` method with its name.
 */
export const op = {
  get(key: Bytes, options: RevisionOption = {}): Operation<KeyValue | undefined> {
    checkOptions(options, revisionRules);
    const { request, result } = op.list(key, { ...options, prefix: false });
    return { request, result: (...response) => result(...response)[0] };
  },

  list(key: Bytes, options: Selection = {}): Operation<KeyValue[]> {
    checkOptions(options, selectionRules);
    return {
      request: (space) => ({ request_range: rangeRequest(space, key, options) }),
      result: (space, { response_range }) => response_range!.kvs.map((kv) => space.keyValue(kv)),
    };
  },

  count(key: Bytes, options: KeyRange & RevisionOption = {}): Operation<number> {
    checkOptions(options, { ...rangeRules, ...revisionRules });
    return {
      request: (space) => ({ request_range: { ...rangeRequest(space, key, options), count_only: true } }),
      result: (_, { response_range }) => Number(response_range!.count),
    };
  },

  put(key: Bytes, value: Bytes, options: LeaseOption = {}): Operation<number> {
    checkOptions(options, leaseRules);
    return {
      request: (space) => ({ request_put: putRequest(space, key, value, options) }),
      result: (_space, _response, revision) => revision,
    };
  },

  putJson(key: Bytes, value: unknown, options: LeaseOption = {}): Operation<number> {
    return op.put(key, jsonOf(value), options);
  },

  delete(key: Bytes, options: KeyRange = {}): Operation<number> {
    checkOptions(options, rangeRules);
    return {
      request: (space) => ({ request_delete_range: space.range(key, options) }),
      result: (_, { response_delete_range }) => Number(response_delete_range!.deleted),
    };
  },
};
