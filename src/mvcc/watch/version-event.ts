/** A version as an event. Only its encodings are cached, so a previous value is held in memory once. */
import type { CorruptVersion, Version } from "../../backend/backend.ts";
import type { KeyValue } from "../../codec/kv.ts";
import { encodeWatchEvent } from "../../codec/watch.ts";
import type { Revision } from "../../lib/ids.ts";
import { keyBytesOf, OverlayVersion, toKeyValue } from "../overlay/generation.ts";
import type { StoreEvent } from "../types.ts";
import type { WatchSource } from "./types.ts";

export class VersionEvent implements StoreEvent {
  readonly kind: "put" | "delete";
  readonly #version: Version;
  readonly #source: Pick<WatchSource, "keyValueAt">;
  #bytes: Uint8Array | undefined;
  #bytesWithPrevKv: Uint8Array | undefined;

  constructor(version: Version, source: Pick<WatchSource, "keyValueAt">) {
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

  /**
   * The new version as a KeyValue.
   * @throws BackendCorruptError if the value is corrupt.
   */
  get kv(): KeyValue {
    const { corruption } = this.#version as Partial<CorruptVersion>;
    if (corruption !== undefined) throw corruption;
    return toKeyValue(this.#version, keyBytesOf(this.#version));
  }

  bytes(withPrevKv: boolean): Uint8Array {
    if (withPrevKv) {
      this.#bytesWithPrevKv ??= encodeWatchEvent({ kind: this.kind, kv: this.kv, prevKv: this.prevKv });
      return this.#bytesWithPrevKv;
    }
    this.#bytes ??= encodeWatchEvent({ kind: this.kind, kv: this.kv, prevKv: undefined });
    return this.#bytes;
  }

  /**
   * The state at the previous revision, not just before this change. etcd ignores earlier changes in the same
   * transaction.
   */
  get prevKv(): KeyValue | undefined {
    const version = this.#version;
    if (version.version !== 0 && version.createRevision === version.modRevision) return undefined;
    if (version instanceof OverlayVersion) {
      let older = version.older;
      while (older !== undefined && older.modRevision === version.modRevision) older = older.older;
      if (older !== undefined) return older.version === 0 ? undefined : toKeyValue(older, older.keyBytes);
    }
    return this.#source.keyValueAt(version.key, (version.modRevision - 1) as Revision);
  }
}
