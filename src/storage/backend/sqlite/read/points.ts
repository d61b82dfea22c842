/** Single-key reads. */

import { fromBinaryKey } from "../../../../lib/binary-key.ts";
import { noBytes } from "../../../../lib/bytes.ts";
import type { Revision } from "../../../../lib/ids.ts";
import type { SqliteDatabase } from "../../../../runtime/sqlite/sqlite.ts";
import type { BinaryKey, KeyMetadata, Version } from "../../backend.ts";
import { plainKeyBytesMax } from "../../backend.ts";
import { BackendCorruptError } from "../../errors.ts";
import { metadataFrom, versionFrom } from "../format/key-metadata.ts";
import { KeyTable } from "../format/key-tables.ts";
import type { KnownKeys } from "../format/known-keys.ts";
import { KeyCodec } from "../format/long-keys.ts";
import type { Row } from "../format/record.ts";
import { tableOf } from "../format/schema.ts";
import type { ValueReader } from "../format/value-file.ts";
import { keyName, outOfOrder } from "../format/verify-row.ts";
import type { Horizon } from "./horizon.ts";
import type { PastReader } from "./past.ts";

export class PointReader {
  readonly #file: string;
  readonly #codec: KeyCodec;
  readonly #horizon: Horizon;
  readonly #past: PastReader;
  readonly #keys: KnownKeys;
  readonly #values: ValueReader;
  readonly #cur: KeyTable;
  readonly #tombstone: KeyTable;

  constructor(
    db: SqliteDatabase,
    file: string,
    horizon: Horizon,
    past: PastReader,
    keys: KnownKeys,
    values: ValueReader,
  ) {
    this.#values = values;
    this.#file = file;
    this.#codec = KeyCodec.ofReader(db, file);
    this.#horizon = horizon;
    this.#past = past;
    this.#keys = keys;
    this.#cur = new KeyTable(db, file, "cur");
    this.#tombstone = new KeyTable(db, file, "tombstone");
  }

  /**
   * Returns the `start` that a lookup of `key` takes, or undefined if the filter shows it to be absent. Needs
   * no transaction.
   */
  startOf(key: BinaryKey): Uint8Array | undefined {
    const start = fromBinaryKey(key.length > plainKeyBytesMax ? key.slice(0, plainKeyBytesMax) : key);
    return this.#keys.isMissing(start) ? undefined : start;
  }

  latestMetadata(key: BinaryKey, start: Uint8Array): KeyMetadata | undefined {
    const bytes = this.#storedKeyOf(key, start);
    if (bytes === undefined) return undefined;
    const row = this.#cur.get(bytes) ?? this.#tombstoneOf(bytes);
    if (!row) return undefined;
    if (row.seq >= this.#horizon.nextSeq) {
      throw new BackendCorruptError(
        this.#file,
        `row of ${tableOf(row.version)}, key ${keyName(key)}`,
        `the key's latest version is beyond the end of the log table (row ${row.seq})`,
      );
    }
    return metadataFrom(row, key);
  }

  versionAt(key: BinaryKey, start: Uint8Array, at: number, link?: number): Version | undefined {
    const bytes = this.#storedKeyOf(key, start);
    if (bytes === undefined) return undefined;
    const linked = link ? this.#past.linkedVersion(bytes, link, at) : undefined;
    if (linked) return versionFrom(linked, key, this.#values.valueOf(linked));

    const latest = this.#cur.get(bytes) ?? this.#tombstoneOf(bytes);
    if (!latest) return undefined;
    if (latest.version === 0 && latest.modRevision <= at) return versionFrom(latest, key, noBytes);

    const row = this.#past.versionAt(latest, at);
    return row && versionFrom(row, key, this.#values.valueOf(row));
  }

  nextChange(key: BinaryKey, start: Uint8Array, after: number): Revision | undefined {
    const bytes = this.#storedKeyOf(key, start);
    const latest = bytes && (this.#cur.get(bytes) ?? this.#tombstoneOf(bytes));
    return latest && (this.#past.nextChange(latest, after) as Revision | undefined);
  }

  /** Returns undefined if a long key is absent according to the filter or to its stems. */
  #storedKeyOf(key: BinaryKey, start: Uint8Array): Uint8Array | undefined {
    if (key.length <= plainKeyBytesMax) return start;

    const stored = this.#codec.encodeIfKnown(key);
    if (stored !== undefined) return this.#keys.isMissing(stored) ? undefined : stored;
    this.#keys.recordMiss();
    return undefined;
  }

  /**
   * Returns the tombstone of a key that was not found in `cur`, or verifies that neither table has the key.
   */
  #tombstoneOf(key: Uint8Array): Row | undefined {
    const row = this.#tombstone.verifyAround(key);
    if (row !== undefined) return row;
    this.#keys.recordMiss();
    if (this.#cur.verifyAround(key) !== undefined) throw outOfOrder(this.#file, "cur", key);
    return undefined;
  }
}
