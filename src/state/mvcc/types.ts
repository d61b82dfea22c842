/** The types that the store exchanges with its callers. */

import type { KeyValue } from "../../codec/kv.ts";
import type { LeaseId, Revision } from "../../lib/ids.ts";
import type { BinaryKey, MetaChange, Version } from "../../storage/backend/backend.ts";
import type { BackendCorruptError } from "../../storage/backend/errors.ts";

/** The part of the lessor that the store needs to apply writes. */
export interface LeaseLookup {
  has(lease: LeaseId): boolean;
}

/** The part of the lessor that an embedded store needs to retire the lease of a deleted key. */
export interface OwnLeases extends LeaseLookup {
  testOwnKey(lease: LeaseId, key: BinaryKey): boolean;
  hasUntestedKeys(lease: LeaseId): boolean;
  isRetired(lease: LeaseId): boolean;
  retire(lease: LeaseId): MetaChange;
  reinstate(lease: LeaseId): MetaChange;
}

/** One change within a revision. Changes are ordered as in their transaction. */
export interface StoreEvent {
  readonly kind: "put" | "delete";
  readonly modRevision: Revision;
  /** The key as a binary string. */
  readonly binaryKey: BinaryKey;
  /** The new version. For a delete, only the key and the revision are set. */
  readonly kv: KeyValue;
  /**
   * The key-value pair at the previous revision, if the key was live then and that revision is not compacted.
   * Undefined for a put that creates its key. Looked up on first use.
   */
  readonly prevKv: KeyValue | undefined;
}

/** The result of HashKV. */
export interface RevisionHash {
  readonly hash: number;
  readonly hashRevision: Revision;
  readonly compactRevision: Revision;
  /** The store's revision when hashing started, for the response header. */
  readonly revision: Revision;
}

export const revokedKeysListedMax = 100;

/** The keys that were deleted with a lease. */
export interface RevokedKeys {
  readonly count: number;
  /** Up to `revokedKeysListedMax` keys, in key order. */
  readonly firstKeys: readonly BinaryKey[];
}

/** Consecutive parts of the history. Each takes one step to read, and may be empty. */
export type VersionPages = Generator<readonly Version[], void, undefined>;

/** Changes in order. Contains only complete revisions. */
export interface ChangeSlice {
  /**
   * Set if the revision `upTo` is unreadable; `versions` is then empty. If only a value is corrupt, this is
   * not set and `versions` contains a `CorruptVersion`.
   */
  readonly corruption?: BackendCorruptError;
  readonly versions: readonly Version[];
  /**
   * Set if the slice is one revision that is too large to hold: its changes after `versions`. Reading them
   * may throw BackendCorruptError. They are incomplete if a compaction passes the revision while it is not
   * pinned.
   */
  readonly rest?: VersionPages;
  /** All changes up to and including this revision are in this slice or precede it. */
  readonly upTo: Revision;
}
