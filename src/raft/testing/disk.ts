/**
 * A simulated disk with durable state and in-flight writes, which a crash discards. Writes become durable in
 * order, as in a WAL.
 */

import type { Entry, HardState, SnapshotMetadata } from "../../codec/raftpb/entry.ts";
import type { RaftIndex } from "../../lib/ids.ts";
import { freshStart, type RaftStart } from "../log/start.ts";
import type { Ready } from "../ready.ts";
import { emptyMachine, type MachineState, machineFromBytes } from "./machine.ts";

export interface PendingWrite {
  readonly token: number;
  readonly ready: Ready;
}

export class TestDisk {
  hardState: HardState | undefined;
  /** The snapshot that precedes the log. */
  snapshotMeta: SnapshotMetadata | undefined;
  /** The consecutive entries after `snapshotMeta`. */
  entries: Entry[] = [];
  /** The state machine's durable state, restored on restart. */
  checkpoint: MachineState = emptyMachine;
  readonly pending: PendingWrite[] = [];

  get firstIndex(): number {
    return (this.snapshotMeta?.index ?? 0) + 1;
  }

  get lastIndex(): number {
    return this.firstIndex + this.entries.length - 1;
  }

  /** Returns the term of a durable entry, or undefined if there is none at `index`. */
  term(index: number): number | undefined {
    if (index === this.snapshotMeta?.index) return this.snapshotMeta.term;
    return this.entries[index - this.firstIndex]?.term;
  }

  /** Starts writing a Ready. */
  startWrite(ready: Ready): void {
    this.pending.push({ token: ready.token, ready });
  }

  /** Completes and returns the oldest in-flight write, if any. */
  completeNext(): PendingWrite | undefined {
    const write = this.pending.shift();
    if (write !== undefined) this.#apply(write.ready);
    return write;
  }

  /**
   * Simulates a crash. Only the first `survivors` in-flight writes complete, plus the first `tornEntries`
   * entries of the next one, without its hard state.
   */
  crash(survivors: number, tornEntries = 0): void {
    for (let i = 0; i < survivors; i++) this.completeNext();
    const torn = this.pending[0]?.ready;
    if (torn !== undefined && torn.snapshot === undefined && tornEntries > 0) {
      this.#apply({ ...torn, entries: torn.entries.slice(0, tornEntries), hardState: undefined });
    }
    this.pending.length = 0;
  }

  /** Persists the state machine's state and discards the log up to `snapshotMeta`. */
  saveCheckpoint(state: MachineState, snapshotMeta: SnapshotMetadata | undefined): void {
    this.checkpoint = state;
    if (snapshotMeta === undefined || snapshotMeta.index < this.firstIndex) return;
    this.entries = this.entries.slice(snapshotMeta.index - this.firstIndex + 1);
    this.snapshotMeta = snapshotMeta;
  }

  /** Returns the state that a restarting member would recover. */
  start(): RaftStart {
    if (this.hardState === undefined) return freshStart;
    return {
      snapshot: this.snapshotMeta,
      entries: this.entries.slice(),
      applied: this.checkpoint.index as RaftIndex,
      hardState: this.hardState,
      confState: this.checkpoint.confState,
    };
  }

  #apply({ snapshot, entries, hardState }: Ready): void {
    if (snapshot !== undefined) {
      this.snapshotMeta = snapshot.metadata;
      this.entries = [];
      this.checkpoint = machineFromBytes(snapshot.metadata, snapshot.data);
    }
    if (entries.length > 0) {
      this.entries.length = entries[0]!.index - this.firstIndex;
      this.entries.push(...entries);
    }
    if (hardState !== undefined) this.hardState = hardState;
  }
}
