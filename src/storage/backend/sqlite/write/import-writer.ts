/**
 * Imports another store's versions into an empty store. Versions arrive in history order but keys in any
 * order, so updating `cur` per memtable would rewrite pages across the whole table. Instead, the latest
 * metadata is buffered and flushed in key order when the buffer is full and at the end. Reads are invalid
 * until the import completes.
 *
 * Memory is proportional to `keysMax`: by default, a full buffer is about 30 MB with 30-byte keys. After a
 * flush, a key's previous version is looked up in `cur`; a Bloom filter avoids that lookup for new keys.
 */

import { assert } from "../../../../lib/assert.ts";
import { type LeaseId, noLease, type Revision } from "../../../../lib/ids.ts";
import type { SqliteDatabase, SqliteParameter } from "../../../../runtime/sqlite/sqlite.ts";
import { BackendCorruptError } from "../../errors.ts";
import { KeyFilter } from "../format/key-filter.ts";
import type { RecordFields } from "../format/key-metadata.ts";
import { KeyTableWriter } from "../format/key-tables.ts";
import { type Lineage, lineageAfter, linkTo } from "../format/lineage.ts";
import type { MemtableReader } from "../format/memtable-buffer.ts";
import { encodeKeyedRecord } from "../format/record.ts";
import { isMilestone, type KeyTableName, tableOf } from "../format/schema.ts";
import { BulkInsert } from "./bulk-insert.ts";
import { KeySlots } from "./key-slots.ts";

/** Maximum number of keys with buffered metadata. */
export const defaultKeysMax = 2 ** 18;
/** The buffer is also full if its keys take this many bytes for each of `keysMax`. */
const keyBytesPerSlot = 128;
/** Likewise for the number of buffered milestones and keys with older versions. */
const lineagesPerSlot = 1 / 2;
/** Likewise for the size of the Bloom filter, which suffices for 40 times `keysMax` keys. */
const filterBytesPerSlot = 64;
/** Keys written between pauses. */
const keysPerPause = 16_384;
/** New rows of `cur` that are inserted together. */
const rowsPerInsert = 256;

const columns = 7;
const [mainAt, createAt, versionAt, subAt, seqAt, chainAt, valueBytesAt] = [0, 1, 2, 3, 4, 5, 6] as const;

export class ImportWriter {
  readonly #file: string;
  readonly #keysMax: number;
  readonly #keyTables: KeyTableWriter;
  readonly #insertCur: BulkInsert;
  /** The key and the record of each new row of `cur` that is not inserted yet. */
  #newRows: SqliteParameter[] = [];
  /** A key's slot is the row of `#numbers` that holds its latest metadata. */
  readonly #slots: KeySlots;
  readonly #numbers: Float64Array;
  /** The lease of each key that has one, by slot. */
  readonly #leases = new Map<number, LeaseId>();
  /** `Lineage.older` of each key that has older versions, by slot. */
  readonly #older = new Map<number, readonly number[]>();
  /** The leases of rows in `cur` that are about to be replaced, by slot. */
  readonly #replaced = new Map<number, LeaseId>();
  /** The table that has earlier metadata of the key, by slot. */
  readonly #storedIn = new Map<number, KeyTableName>();
  /** The milestones of each key that has any, oldest first, by slot. */
  readonly #milestones = new Map<number, Lineage[]>();
  #milestoneCount = 0;
  /** Bloom filter of all keys so far; undefined until the first flush. */
  #known: KeyFilter | undefined;

  constructor(db: SqliteDatabase, file: string, keysMax: number) {
    this.#file = file;
    this.#keysMax = keysMax;
    this.#slots = new KeySlots(keysMax);
    this.#numbers = new Float64Array(keysMax * columns);
    this.#keyTables = new KeyTableWriter(db, file);
    this.#insertCur = new BulkInsert(db, "cur (key, record)", "(?, ?)");
  }

  /** Whether `flush` must be called before the next `add`. */
  get isFull(): boolean {
    const lineages = this.#milestoneCount + this.#older.size;
    const keysMax = this.#keysMax;
    const isLong = this.#slots.keyBytes >= keysMax * keyBytesPerSlot || lineages >= keysMax * lineagesPerSlot;
    return isLong || this.#slots.count >= keysMax;
  }

  /** Buffers the metadata of a version of the stored key, and returns the fields of its row in `log`. */
  add(key: Uint8Array, memtable: MemtableReader, row: number, seq: number): RecordFields {
    const newSlot = this.#slots.count;
    assert(newSlot < this.#keysMax, "sqlite: the import buffer is full");

    const slot = this.#slots.slotOf(key);
    let previous: Lineage | undefined;
    if (slot === newSlot) {
      previous = this.#known && this.#stored(this.#known, key, slot);
    } else {
      const at = slot * columns;
      previous = {
        seq: this.#numbers[at + seqAt]!,
        chain: this.#numbers[at + chainAt]!,
        older: this.#older.get(slot) ?? [],
      };
    }

    const lineage = lineageAfter(previous, seq);
    const fields = memtable.fields(row, linkTo(previous?.seq ?? 0, seq, lineage.chain));
    const at = slot * columns;
    this.#numbers[at + mainAt] = fields.modRevision;
    this.#numbers[at + createAt] = fields.createRevision;
    this.#numbers[at + versionAt] = fields.version;
    this.#numbers[at + subAt] = fields.sub;
    this.#numbers[at + seqAt] = seq;
    this.#numbers[at + chainAt] = lineage.chain;
    this.#numbers[at + valueBytesAt] = fields.valueBytes;

    if (lineage.older.length > 0) this.#older.set(slot, lineage.older);
    if (fields.lease !== noLease) this.#leases.set(slot, fields.lease);
    else this.#leases.delete(slot);
    if (isMilestone(lineage.chain)) this.#addMilestone(slot, lineage);
    return fields;
  }

  #addMilestone(slot: number, lineage: Lineage): void {
    const milestones = this.#milestones.get(slot) ?? [];
    milestones.push(lineage);
    this.#milestones.set(slot, milestones);
    this.#milestoneCount++;
  }

  /** Writes all buffered metadata to `cur`, calling `pause` periodically. */
  flush(pause: () => void): void {
    const filterBytes = 2 ** Math.ceil(Math.log2(this.#keysMax * filterBytesPerSlot));
    const isFirstFlush = this.#known === undefined;
    this.#known ??= new KeyFilter(new ArrayBuffer(filterBytes));
    this.#write(pause, isFirstFlush ? this.#known : undefined);
  }

  /** The final flush. It does not update the Bloom filter. */
  end(pause: () => void): void {
    this.#write(pause, undefined);
  }

  #write(pause: () => void, known: KeyFilter | undefined): void {
    let left = keysPerPause;
    const slots = this.#slots.sorted();
    for (const slot of slots) {
      const key = this.#slots.keyOf(slot);
      this.#writeMetadata(key, slot);
      known?.add(key);
      left--;
      if (left > 0) continue;

      pause();
      left = keysPerPause;
    }
    this.#insertNewRows();

    for (const slot of slots.filter((slot) => this.#milestones.has(slot))) {
      const key = this.#slots.keyOf(slot);
      for (const lineage of this.#milestones.get(slot)!) this.#keyTables.addMilestone(key, lineage);
    }

    this.#milestones.clear();
    this.#milestoneCount = 0;
    this.#slots.clear();
    this.#leases.clear();
    this.#older.clear();
    this.#replaced.clear();
    this.#storedIn.clear();
  }

  /** Looks up the latest version of a key that is not buffered, and adds the key to `known`. */
  #stored(known: KeyFilter, key: Uint8Array, slot: number): Lineage | undefined {
    const isNew = known.add(key);
    if (isNew) return undefined;

    const row = this.#keyTables.cur.get(key) ?? this.#keyTables.tombstone.get(key);
    if (!row) return undefined;

    this.#storedIn.set(slot, tableOf(row.version));
    if (row.lease !== noLease) this.#replaced.set(slot, row.lease);
    return row;
  }

  #writeMetadata(key: Uint8Array, slot: number): void {
    const at = slot * columns;
    const numbers = this.#numbers;
    const lease = this.#leases.get(slot) ?? noLease;
    const metadata = {
      version: numbers[at + versionAt]!,
      modRevision: numbers[at + mainAt]! as Revision,
      sub: numbers[at + subAt]!,
      createRevision: numbers[at + createAt]! as Revision,
      lease,
      valueBytes: numbers[at + valueBytesAt]!,
      seq: numbers[at + seqAt]!,
      chain: numbers[at + chainAt]!,
      older: this.#older.get(slot) ?? [],
    };
    const storedIn = this.#storedIn.get(slot);
    const isNewLiveKey = storedIn === undefined && metadata.version !== 0;
    if (isNewLiveKey) this.#newRows.push(key, encodeKeyedRecord(key, metadata));
    else this.#keyTables.store(key, metadata, storedIn);
    if (this.#newRows.length === 2 * rowsPerInsert) this.#insertNewRows();

    this.#keyTables.moveLease(key, this.#replaced.get(slot) ?? noLease, lease);
  }

  #insertNewRows(): void {
    const insertedRows = this.#insertCur.run(this.#newRows);
    if (2 * insertedRows !== this.#newRows.length)
      throw new BackendCorruptError(this.#file, "cur", "a new key has a row already");
    this.#newRows = [];
  }
}
