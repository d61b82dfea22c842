/**
 * Types of the hot-path KV messages. Revisions, limits and versions are JavaScript numbers. They stay below
 * 2^53; a larger value on the wire is rounded to the nearest double, which still compares correctly. Lease
 * IDs are bigints, because they use all 64 bits.
 *
 * These messages have hand-written codecs because they are encoded and decoded hundreds of thousands of times
 * per second. All others use messages.ts; see DESIGN.md. The tests compare each codec with the
 * generated code, byte for byte.
 */
import type { LeaseId } from "../lib/ids.ts";

export interface KeyValue {
  readonly key: Uint8Array;
  readonly createRevision: number;
  readonly modRevision: number;
  readonly version: number;
  readonly value: Uint8Array;
  readonly lease: LeaseId;
}

export const SortOrder = { none: 0, ascend: 1, descend: 2 } as const;
export type SortOrder = (typeof SortOrder)[keyof typeof SortOrder];
export const SortTarget = { key: 0, version: 1, create: 2, mod: 3, value: 4 } as const;
export type SortTarget = (typeof SortTarget)[keyof typeof SortTarget];

export interface RangeRequest {
  readonly key: Uint8Array;
  /** Empty for a single key. A single zero byte means all keys >= `key`. */
  readonly rangeEnd: Uint8Array;
  readonly limit: number;
  /** Zero or negative means the current revision. */
  readonly revision: number;
  readonly sortOrder: number;
  readonly sortTarget: number;
  readonly serializable: boolean;
  readonly keysOnly: boolean;
  readonly countOnly: boolean;
  readonly minModRevision: number;
  readonly maxModRevision: number;
  readonly minCreateRevision: number;
  readonly maxCreateRevision: number;
}

export interface RangeResponse {
  readonly kvs: readonly KeyValue[];
  readonly more: boolean;
  readonly count: number;
}

/** A RangeResponse whose rows are in wire format. */
export interface EncodedRange {
  /** Concatenated, these are the `kvs` fields. They must not be modified. */
  readonly batches: readonly Uint8Array[];
  /** The number of rows in `batches`, and their size. */
  readonly rows: number;
  readonly bytes: number;
  readonly more: boolean;
  readonly count: number;
}

export interface PutRequest {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  readonly lease: LeaseId;
  readonly prevKv: boolean;
  readonly ignoreValue: boolean;
  readonly ignoreLease: boolean;
}

export interface PutResponse {
  readonly prevKv: KeyValue | undefined;
}

export interface DeleteRangeRequest {
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
  readonly prevKv: boolean;
}

/**
 * Stands for the rows of a range at the revision before a write, which take `length` bytes in wire format.
 */
export interface OmittedRows extends Pick<DeleteRangeRequest, "key" | "rangeEnd"> {
  readonly length: number;
}

export interface DeleteRangeResponse {
  readonly deleted: number;
  /**
   * Set in place of all previous values if they were too large to keep. Such a response can only be encoded
   * in chunks.
   */
  readonly omittedPrevKvs?: OmittedRows;
  /** The rows that precede `prevKvs` in a large response, in wire format. See `PrevKvCollector`. */
  readonly encodedPrevKvs?: readonly Uint8Array[];
  readonly prevKvs: readonly KeyValue[];
}

export const CompareResult = { equal: 0, greater: 1, less: 2, notEqual: 3 } as const;
export const CompareTarget = { version: 0, create: 1, mod: 2, value: 3, lease: 4 } as const;

export interface Compare {
  readonly result: number;
  readonly target: number;
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
  /**
   * The operand selected by `target`: a number for version, create and mod, a bigint for lease, bytes for
   * value. Undefined if the request omits it, in which case etcd compares with zero or the empty value.
   */
  readonly operand: number | bigint | Uint8Array | undefined;
}

export type RequestOp =
  | { readonly kind: "range"; readonly range: RangeRequest }
  | { readonly kind: "put"; readonly put: PutRequest }
  | { readonly kind: "deleteRange"; readonly deleteRange: DeleteRangeRequest }
  | { readonly kind: "txn"; readonly txn: TxnRequest }
  /** An empty RequestOp, which etcd rejects. */
  | { readonly kind: "none" };

export interface TxnRequest {
  readonly compare: readonly Compare[];
  readonly success: readonly RequestOp[];
  readonly failure: readonly RequestOp[];
}

/**
 * The result of one operation in a transaction. `revision` is the revision that the operation read or
 * created, and is the only field that etcd sets in the operation's response header. For a range, it is one
 * lower before the transaction's first write than after it.
 */
export type ResponseOp<Range = EncodedRange> =
  | { readonly kind: "range"; readonly range: Range; readonly revision: number }
  | { readonly kind: "put"; readonly put: PutResponse; readonly revision: number }
  | {
      readonly kind: "deleteRange";
      readonly deleteRange: DeleteRangeResponse;
      readonly revision: number;
    }
  | { readonly kind: "txn"; readonly txn: TxnResponse<Range> };

export interface CompactionRequest {
  readonly revision: number;
  /** Respond only after the compacted versions have been deleted from the backend. */
  readonly physical: boolean;
}

/**
 * The first `count` responses of a large transaction, in wire format. Their elements of `responses` are only
 * outlines, for the metrics and the audit log: they keep their kind, `deleted` and `succeeded`.
 */
export interface EncodedResponses {
  readonly count: number;
  readonly chunks: readonly (Uint8Array | OmittedRows)[];
}

export interface TxnResponse<Range = EncodedRange> {
  readonly succeeded: boolean;
  readonly responses: readonly ResponseOp<Range>[];
  readonly encoded?: EncodedResponses;
  /**
   * The revision after the transaction, used in the header of the top-level response. It is 0 for a nested
   * transaction, whose header etcd leaves empty.
   */
  readonly revision: number;
}
