/** A version as an event. All watchers of its key share it, so the previous value is read once. */

import { hasWireForm, type WireForm } from "../../../codec/key-value.ts";
import type { KeyValue } from "../../../codec/kv.ts";
import { sharedValueBytesMin } from "../../../codec/watch.ts";
import type { Revision } from "../../../lib/ids.ts";
import type { CorruptVersion, Version } from "../../../storage/backend/backend.ts";
import { keyBytesOf, OverlayVersion, ownBytes, toKeyValue } from "../overlay/memtable.ts";
import type { MvccStore } from "../store.ts";
import type { StoreEvent } from "../types.ts";

export class VersionEvent implements StoreEvent {
  readonly kind: "put" | "delete";
  readonly #version: Version;
  readonly #source: Pick<MvccStore, "keyValueAt">;
  #kv: KeyValue | undefined = undefined;
  /** `null` until it is needed. */
  #prevKv: KeyValue | undefined | null = null;

  constructor(version: Version, source: Pick<MvccStore, "keyValueAt">) {
    this.kind = version.version === 0 ? "delete" : "put";
    this.#version = version;
    this.#source = source;
  }

  get modRevision(): Revision {
    return this.#version.modRevision;
  }

  get binaryKey(): string {
    return this.#version.key;
  }

  /** A getter, because one more field makes the constructor several times slower in the AOT build. */
  get wireForm(): Required<WireForm> | undefined {
    const version = this.#version;
    return hasWireForm(version) ? version : undefined;
  }

  /**
   * The new version as a KeyValue.
   * @throws BackendCorruptError if the value is corrupt.
   */
  get kv(): KeyValue {
    const { corruption } = this.#version as Partial<CorruptVersion>;
    if (corruption !== undefined) throw corruption;
    this.#kv ??= withOwnValue(toKeyValue(this.#version, keyBytesOf(this.#version)));
    return this.#kv;
  }

  /**
   * The state at the previous revision, not just before this change. etcd ignores earlier changes in the same
   * transaction.
   */
  get prevKv(): KeyValue | undefined {
    if (this.#prevKv === null) {
      const prevKv = this.#readPrevKv();
      this.#prevKv = prevKv && withOwnValue(prevKv);
    }
    return this.#prevKv;
  }

  #readPrevKv(): KeyValue | undefined {
    const version = this.#version;
    if (version.version !== 0 && version.createRevision === version.modRevision) return undefined;
    const { key, modRevision } = version;
    if (version instanceof OverlayVersion) {
      let first = version;
      while (first.older?.modRevision === modRevision) first = first.older;
      const { older } = first;
      if (older?.version === 0) return undefined;
      // If the revision starts by creating the key, a range tombstone has deleted `older`.
      if (older !== undefined && first.version !== 1) return toKeyValue(older, older.keyBytes);
    }
    return this.#source.keyValueAt(key, (modRevision - 1) as Revision, version);
  }
}

/**
 * A value can wait in the send queue of a slow client, which is not charged for the rest of a buffer that the
 * memtable shares.
 */
function withOwnValue(kv: KeyValue): KeyValue {
  const value = kv.value.length < sharedValueBytesMin ? kv.value : ownBytes(kv.value);
  return value === kv.value ? kv : { ...kv, value };
}
