/**
 * The main thread's view of the writer's progress. The database may be anywhere between the last acknowledged
 * write and the last submitted one.
 */
import type { SealedMemtable } from "../../backend.ts";
import type { State } from "../format/state.ts";

export class Horizon {
  /** The latest revision that is guaranteed to be readable. */
  writtenRevision: number;
  /** The latest revision that may be readable. */
  submittedRevision: number;
  /** The last seq that is guaranteed to be readable. */
  writtenSeq: number;
  /** Rows superseded at or before this revision may be gone. */
  compactRevision: number;
  /** Exclusive upper bound of the seqs in `log`. */
  nextSeq: number;

  constructor(state: State) {
    this.writtenRevision = state.revision;
    this.writtenSeq = state.next_seq - 1;
    this.submittedRevision = state.revision;
    this.compactRevision = state.compact_revision;
    this.nextSeq = state.next_seq;
  }

  submitted(memtable: SealedMemtable): void {
    this.compactRevision = Math.max(this.compactRevision, memtable.compactRevision);
    this.submittedRevision = Math.max(this.submittedRevision, memtable.revision);
    this.nextSeq += memtable.versions.length;
    for (const { count } of memtable.rangeTombstones ?? []) this.nextSeq += count;
  }

  written(state: State): void {
    this.writtenRevision = state.revision;
    this.writtenSeq = state.next_seq - 1;
  }
}
