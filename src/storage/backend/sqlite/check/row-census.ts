/**
 * Decides which of the intact rows of a corrupt database belong to it at its position, and whether that is
 * proven. See "Salvage" in DESIGN.md.
 */
import type { BinaryKey } from "../../backend.ts";
import { KeyFilter } from "../format/key-filter.ts";
import { copyOfRow, type Row } from "../format/record.ts";
import type { State } from "../format/state.ts";
import { IntegerSet } from "./integer-set.ts";

export interface Census {
  /** Rows of `cur` and `tombstone` whose row in `log` is lost, ordered by seq. */
  readonly replacements: readonly Row[];
  /** The seqs of rows that compaction has removed, and that a stale page of `log` still has. */
  readonly obsolete: ReadonlySet<number>;
  /** The lost seqs that may have been the latest version of an unknown key, in ascending order. */
  readonly traceless: readonly number[];
  /** Whether the history lacks a version that has no replacement. */
  readonly hasLostRows: boolean;
  /** Whether `log` and the index tables have every row, and no other. A value may still be corrupt. */
  readonly hasIntactRows: boolean;
  /**
   * "proven": the latest version of every key is known. "incomplete": torn pages account for the `traceless`
   * rows. "doubtful": a deleted key may be back, or a write may be missing without a trace.
   */
  readonly verdict: "proven" | "incomplete" | "doubtful";
}

/** The latest versions in the compacted history that only one side lists, although the other is readable. */
interface Dispute {
  /** Their number. All keys count if the root of the index is torn. */
  readonly onlyInLog: number;
  readonly onlyInIndex: readonly Row[];
  /** How many of them exist according to the seal. NaN without a seal. */
  readonly sealedCount: number;
}

/** Which of the disputed rows exist. */
interface Resolution {
  readonly keepsLogRows: boolean;
  readonly keepsIndexRows: boolean;
}

const keepsAll: Resolution = { keepsLogRows: true, keepsIndexRows: true };

/** What `#supersede` needs of the later row. */
type Successor = Pick<Row, "seq" | "link" | "modRevision">;

/** What is held of a key whose rows may not form one chain that ends at its row in the index. */
interface Suspect {
  /** The first rows of its chains, except perhaps that of the earliest. */
  readonly starts: Successor[];
  /** The seqs of the last rows of its chains. */
  readonly ends: number[];
  readonly indexRows: Row[];
}

/** With this size, the filter makes a suspect of at most one intact key in 500. */
const filterBytesPerRow = 1.5;

/**
 * Receives `log` in order, then `cur` and `tombstone` (the index), then the rows of `unconfirmedSeqs`, then
 * `milestone`. Keys are stored keys.
 *
 * A *chain* is a run of rows in `log` that are linked without a gap. Usually a key has one, and the index
 * points to its end, which two sets of seqs can verify. Only the other keys are held.
 */
export class RowCensus {
  readonly #state: State;
  readonly #sealedRows: number | undefined;
  /** Whether any obsolete row up to the compact revision may or may not have been removed yet. */
  readonly #isCompacting: boolean;
  #lastRemovable: number;

  /** The keys that have a chain. */
  readonly #chainKeys: KeyFilter;
  readonly #suspects = new Map<BinaryKey, Suspect>();
  /** The seq of the latest row in `log` of each suspect. */
  readonly #latest = new Map<BinaryKey, number>();
  /** The index rows that are later than that. */
  readonly #later = new Map<BinaryKey, Row>();
  readonly #present = new IntegerSet();
  /** The ends of chains that the index has not reached. After `conclude`, only the latest of each key. */
  readonly #unconfirmed = new IntegerSet();
  /** The seqs that may have had a row, but have none with intact metadata. In ascending order. */
  readonly #lost = new Set<number>();
  /** The lost seqs that a later version of their key lists. */
  readonly #superseded = new Set<number>();
  /** Absent rows in the compacted history that a read at the compact revision needs. */
  readonly #lostPredecessors = new Set<number>();
  readonly #obsolete = new Set<number>();
  #logRows = 0;
  #hasBrokenLink = false;
  #hasAbsentIndexRows = false;
  #hasCorruptIndexRows = false;
  #hasStaleIndexRows = false;
  #hasRowsAfterState = false;

  /**
   * @param sealedRows The number of rows of `log`. Undefined unless the seal matches `state`.
   * @param expectedRows An estimate of that number. One that is too low only costs memory.
   */
  constructor(state: State, sealedRows: number | undefined, expectedRows: number) {
    const filterBytes = 2 ** Math.ceil(Math.log2(Math.max(4, filterBytesPerRow * expectedRows)));
    this.#chainKeys = new KeyFilter(new ArrayBuffer(filterBytes));
    this.#state = state;
    this.#sealedRows = sealedRows;

    const lastSeq = state.next_seq - 1;
    const mayHaveGaps = state.compact_revision > 0 && sealedRows !== lastSeq;
    const hasFinished = sealedRows !== undefined && state.compacted_revision >= state.compact_revision;
    this.#isCompacting = mayHaveGaps && !hasFinished;

    const lastProcessed = hasFinished ? state.compact_seq : lastSeq;
    this.#lastRemovable = mayHaveGaps ? lastProcessed : 0;
  }

  /**
   * The end of the compacted history: every later seq has had a row. It is final once `log` has been added.
   */
  get lastRemovable(): number {
    return this.#lastRemovable;
  }

  get endSeq(): number {
    return this.#state.next_seq;
  }

  get hasLostSeqs(): boolean {
    return this.#lost.size > 0;
  }

  /** The ends of chains that the index has not reached so far, in ascending order. */
  get unconfirmedSeqs(): Iterable<number> {
    return this.#unconfirmed;
  }

  /**
   * The seq of the latest version of `key`. Undefined unless `log` has that, or it follows the compacted
   * history. Call it only if the census has replacements.
   * @param lookUp Returns the key's row in the index.
   */
  certainSeqOf(key: BinaryKey, lookUp: (key: BinaryKey) => Row | undefined): number | undefined {
    const later = this.#later.get(key);
    if (later !== undefined) return later.seq > this.#lastRemovable ? later.seq : undefined;

    const seq = this.#suspects.has(key) ? this.#latest.get(key) : lookUp(key)?.seq;
    const exists = seq !== undefined && this.#present.has(seq) && !this.#obsolete.has(seq);
    return exists ? seq : undefined;
  }

  hasLogRow(seq: number): boolean {
    return this.#present.has(seq);
  }

  /** Whether `row` is the latest of its key in `log`, and the index does not rule out a later one. */
  isUnconfirmed({ seq }: Row): boolean {
    return this.#unconfirmed.has(seq);
  }

  addLogRow(row: Row): void {
    const { seq, link } = row;
    if (row.modRevision > this.#state.compact_revision)
      this.#lastRemovable = Math.min(this.#lastRemovable, seq - 1);
    if (this.#isRemovedTombstone(row)) this.#obsolete.add(seq);
    if (this.#lost.has(link)) this.#superseded.add(link);

    if (this.#present.has(link)) {
      this.#unconfirmed.delete(link);
      this.#supersede(link, row);
    } else {
      this.#startChain(row);
    }
    this.#requirePredecessor(row);
    this.#present.add(seq);
    this.#unconfirmed.add(seq);
    this.#logRows++;
  }

  addLostSeq(seq: number): void {
    this.#lost.add(seq);
  }

  /** Records a row that is later than `state`, which is therefore stale. */
  addRowAfterState(): void {
    this.#hasRowsAfterState = true;
  }

  addCorruptIndexRow(): void {
    this.#hasCorruptIndexRows = true;
  }

  /** @param earlierRowOf Returns a key's row in the table that was added before this one. */
  addIndexRow(row: Row, earlierRowOf?: (key: BinaryKey) => Row | undefined): void {
    const { key, seq } = row;
    if (this.#isRemovedTombstone(row)) this.#hasStaleIndexRows = true;
    if (this.hasLostSeqs) this.#addLineage(row, 1);

    const isSuspect = this.#suspects.has(key);
    if (!isSuspect && this.#unconfirmed.has(seq)) {
      this.#unconfirmed.delete(seq);
      return;
    }

    // If the other table has confirmed the key's chain, its end is not among `unconfirmedSeqs`.
    const earlier = isSuspect ? undefined : earlierRowOf?.(key);
    const isConfirmed = earlier && this.#present.has(earlier.seq) && !this.#unconfirmed.has(earlier.seq);

    const suspect = this.#suspect(key);
    if (isConfirmed) suspect.ends.push(earlier.seq);
    suspect.indexRows.push(copyOfRow(row));
    if (!this.#present.has(seq)) this.#hasAbsentIndexRows = true;
  }

  /** Takes the row of each of `unconfirmedSeqs`, in that order. */
  addUnconfirmedRow({ key, seq }: Row): void {
    // `certainSeqOf` cannot look this key up.
    const suspect = this.#hasAbsentIndexRows ? this.#suspect(key) : this.#suspects.get(key);
    suspect?.ends.push(seq);
  }

  addMilestone(row: Row): void {
    this.#addLineage(row, 0);
  }

  /** Call it once, after all rows. */
  conclude(): Census {
    for (const [key, suspect] of this.#suspects) this.#compareRowsOf(key, suspect);

    const later = [...this.#later.values()].filter((row) => !this.#isRemovedTombstone(row));
    const dispute = this.#disputeAbout(later);
    const resolution = this.#resolve(dispute);

    const { keepsLogRows, keepsIndexRows } = resolution ?? keepsAll;
    if (!keepsLogRows) for (const seq of this.#onlyInLog()) this.#obsolete.add(seq);
    const replacements = later.filter(({ seq }) => keepsIndexRows || !this.#isDenied(seq));
    replacements.sort((a, b) => a.seq - b.seq);

    // If the count is complete, the other lost seqs in the compacted history have had no row.
    const replaced = new Set(replacements.map(({ seq }) => seq));
    const unreplaced = [...this.#lost].filter((seq) => !replaced.has(seq));
    const mayHaveHadRow = (seq: number) => resolution === undefined || seq > this.#lastRemovable;
    const traceless = unreplaced.filter((seq) => mayHaveHadRow(seq) && !this.#superseded.has(seq));

    const hasLostRows =
      unreplaced.some(mayHaveHadRow) || this.#lostPredecessors.size > 0 || this.#hasBrokenLink;
    const hasIntactIndex = !this.#hasCorruptIndexRows && !this.#hasStaleIndexRows;

    return {
      replacements,
      obsolete: this.#obsolete,
      traceless,
      hasLostRows,
      hasIntactRows: hasIntactIndex && !hasLostRows && this.#lost.size === 0 && this.#obsolete.size === 0,
      verdict: this.#verdictOn(dispute, resolution, traceless),
    };
  }

  #suspect(key: BinaryKey): Suspect {
    let suspect = this.#suspects.get(key);
    if (suspect === undefined) {
      suspect = { starts: [], ends: [], indexRows: [] };
      this.#suspects.set(key, suspect);
    }
    return suspect;
  }

  #startChain(row: Row): void {
    const isFirstChain = this.#chainKeys.add(row.bytes.subarray(row.keyAt, row.keyEnd));
    if (isFirstChain) return;

    const { seq, link, modRevision } = row;
    this.#suspect(row.key).starts.push({ seq, link, modRevision });
  }

  #compareRowsOf(key: BinaryKey, { starts, ends, indexRows }: Suspect): void {
    let passed = 0;
    for (const start of starts) {
      while (passed < ends.length && ends[passed]! < start.seq) passed++;
      this.#supersede(ends[passed - 1], start);
    }

    for (const seq of ends.slice(0, -1)) this.#unconfirmed.delete(seq);
    if (ends.length > 0) this.#latest.set(key, ends.at(-1)!);
    for (const row of indexRows) this.#compareIndexRow(row);
  }

  #compareIndexRow(row: Row): void {
    const { key, seq } = row;
    const inLog = this.#latest.get(key);
    const other = this.#later.get(key);
    const latestSeq = other?.seq ?? inLog ?? 0;
    if (seq < latestSeq || other !== undefined) this.#hasStaleIndexRows = true;
    if (seq < latestSeq) return;

    if (inLog !== undefined) this.#unconfirmed.delete(inLog);
    if (this.#present.has(seq)) return;

    if (seq >= this.#state.next_seq) {
      this.addRowAfterState();
      return;
    }
    this.#supersede(inLog, row);
    this.#requirePredecessor(row);
    this.#later.set(key, row);
  }

  #isRemovedTombstone({ version, seq }: Row): boolean {
    return version === 0 && seq <= this.#state.compact_seq;
  }

  /** Whether `log` is readable where the absent row `seq` would be, and compaction may have removed it. */
  #isDenied(seq: number): boolean {
    return seq <= this.#lastRemovable && !this.#lost.has(seq);
  }

  /** `previous` is the seq of the latest row in `log` of the same key before `row`, if any. */
  #supersede(previous: number | undefined, { link, modRevision }: Successor): void {
    if (previous === undefined) return;

    const { compact_seq, compacted_revision } = this.#state;
    const isSuccessor = link === previous;
    const isSuccessorCompacted = isSuccessor ? modRevision <= compacted_revision : link <= compact_seq;
    if (previous <= compact_seq && isSuccessorCompacted) this.#obsolete.add(previous);
    else if (!isSuccessor && this.#isDenied(link)) this.#hasBrokenLink = true;
  }

  #requirePredecessor({ link, version, modRevision }: Row): void {
    const mayFollowTombstone = version === 1;
    const keepsPredecessor = modRevision > this.#state.compact_revision && !mayFollowTombstone;
    const isAbsent = link > 0 && link <= this.#lastRemovable && !this.#present.has(link);
    if (keepsPredecessor && isAbsent) this.#lostPredecessors.add(link);
  }

  /**
   * Even a stale row proves that the versions in its lineage are superseded.
   * @param knownLinks How many links at its start `#requirePredecessor` decides.
   */
  #addLineage(row: Row, knownLinks: number): void {
    let successor = row.seq;
    for (const [at, seq] of row.older.entries()) {
      const hasLostSuccessor =
        at >= knownLinks && successor > this.#lastRemovable && this.#lost.has(successor);
      successor = seq;
      if (!this.#lost.has(seq)) continue;

      this.#superseded.add(seq);
      const isTombstone = row.version === at + 1;
      if (hasLostSuccessor && seq <= this.#lastRemovable && !isTombstone) this.#lostPredecessors.add(seq);
    }
  }

  /** The latest versions in the compacted history that the index lacks. */
  *#onlyInLog(): Generator<number> {
    for (const seq of this.#unconfirmed) {
      if (seq <= this.#lastRemovable && !this.#obsolete.has(seq)) yield seq;
    }
  }

  #disputeAbout(later: readonly Row[]): Dispute {
    let onlyInLog = 0;
    for (const seq of this.#unconfirmed) {
      if (this.#obsolete.has(seq)) continue;

      if (seq <= this.#lastRemovable) onlyInLog++;
      else if (!this.#hasCorruptIndexRows) this.#hasStaleIndexRows = true;
    }

    const absent = new Set(this.#lostPredecessors);
    for (const seq of this.#lost) if (seq > this.#lastRemovable) absent.add(seq);
    for (const { seq } of later) if (!this.#isDenied(seq)) absent.add(seq);

    const undisputed = this.#logRows - this.#obsolete.size - onlyInLog + absent.size;
    return {
      onlyInLog,
      onlyInIndex: later.filter(({ seq }) => this.#isDenied(seq)),
      sealedCount: (this.#sealedRows ?? Number.NaN) - undisputed,
    };
  }

  /** Undefined unless exactly one resolution yields the number of rows in the seal. */
  #resolve(dispute: Dispute): Resolution | undefined {
    const { onlyInLog, onlyInIndex, sealedCount } = dispute;

    // An obsolete row that a stale page has or lacks could then make up for a disputed one.
    const lacksReadableRows = onlyInLog > 0 && !this.#hasCorruptIndexRows;
    if (this.#isCompacting && (lacksReadableRows || onlyInIndex.length > 0)) return undefined;

    // A side that is known to be stale is no evidence that a row was removed.
    const trustsLog = !this.#isLogStale();
    const trustsIndex = !this.#hasCorruptIndexRows && !this.#hasStaleIndexRows;
    const fitting: Resolution[] = [];
    if (sealedCount === onlyInLog + onlyInIndex.length) fitting.push(keepsAll);
    if (trustsLog && onlyInIndex.length > 0 && sealedCount === onlyInLog)
      fitting.push({ keepsLogRows: true, keepsIndexRows: false });
    if (trustsIndex && onlyInLog > 0 && sealedCount === onlyInIndex.length)
      fitting.push({ keepsLogRows: false, keepsIndexRows: true });
    if (fitting.length !== 1) return undefined;

    return this.#mayBeCoincidence(dispute, fitting[0]!) ? undefined : fitting[0];
  }

  #isLogStale(): boolean {
    return this.#obsolete.size > 0 || [...this.#lostPredecessors].some((seq) => this.#isDenied(seq));
  }

  /** Whether a row that `resolution` keeps may be a removed one, which hides a lost one in the count. */
  #mayBeCoincidence({ onlyInLog, onlyInIndex }: Dispute, resolution: Resolution): boolean {
    const [firstLost = Number.POSITIVE_INFINITY] = this.#lost;
    const keepsDeniedRows = resolution.keepsIndexRows && onlyInIndex.length > 0;
    if (keepsDeniedRows && firstLost <= this.#lastRemovable) return true;

    const keepsUnconfirmedRows = resolution.keepsLogRows && onlyInLog > 0;
    if (!keepsUnconfirmedRows) return false;
    if (this.#isLogStale()) return true;

    // If the index is only torn, its intact rows are right, and `log` is stale.
    const mayBeOnlyTorn = this.#hasCorruptIndexRows && !this.#hasStaleIndexRows;
    return mayBeOnlyTorn && !resolution.keepsIndexRows;
  }

  #verdictOn(
    { onlyInLog, onlyInIndex, sealedCount }: Dispute,
    resolution: Resolution | undefined,
    traceless: readonly number[],
  ): Census["verdict"] {
    if (this.#hasRowsAfterState) return "doubtful";
    if (traceless.length === 0) return resolution === undefined ? "doubtful" : "proven";

    const hasNoExtraRows = onlyInIndex.length === 0 && sealedCount >= onlyInLog;
    return this.#hasCorruptIndexRows && hasNoExtraRows ? "incomplete" : "doubtful";
  }
}
