/**
 * The read connection's transaction. It gives the statements of one read the same snapshot, and consecutive
 * reads share it, because starting and ending one takes two `fcntl` calls and costs more than a lookup.
 *
 * It ends in a microtask. A transaction that lasted for an event-loop iteration would be open nearly all the
 * time under load, and the writer, which polls for the reader's lock, could not checkpoint.
 */
import type { SqliteDatabase, SqliteStatement } from "../../../../runtime/sqlite/sqlite.ts";
import type { StateRow } from "../format/schema.ts";
import { selectState, verifyState } from "../format/state.ts";
import type { ReadEpoch } from "../format/value-file.ts";
import type { Horizon } from "./horizon.ts";

export class ReadTransaction {
  readonly #file: string;
  readonly #horizon: Horizon;
  readonly #epoch: ReadEpoch;
  readonly #begin: SqliteStatement;
  readonly #rollBack: SqliteStatement;
  readonly #selectState: SqliteStatement<StateRow>;
  #isOpen = false;
  #state: StateRow | undefined;

  constructor(db: SqliteDatabase, file: string, horizon: Horizon, epoch: ReadEpoch) {
    this.#epoch = epoch;
    this.#file = file;
    this.#horizon = horizon;
    this.#begin = db.prepare("BEGIN");
    this.#rollBack = db.prepare("ROLLBACK");
    this.#selectState = db.prepare(selectState);
  }

  /** Starts a transaction unless one is open. */
  begin(): void {
    if (this.#isOpen) return;
    this.#begin.run();
    this.#isOpen = true;
    // The snapshot may refer to large values that later transactions free. It is taken by the first
    // statement.
    this.#epoch.enter();
    void resolved.then(this.end);
  }

  /** Ends the open transaction, if any, so that the next read sees everything that is committed. */
  readonly end = (): void => {
    if (!this.#isOpen) return;
    this.#isOpen = false;
    this.#state = undefined;
    this.#epoch.leave();
    try {
      this.#rollBack.run();
    } catch {
      // SQLite has already ended the transaction, as it may after an I/O error.
    }
  };

  /** The `state` row of the snapshot. */
  get state(): StateRow {
    this.#state ??= verifyState(this.#selectState.get(), this.#file);
    return this.#state;
  }

  /** Whether the snapshot has a revision after `revision`. */
  isAfter(revision: number): boolean {
    const { writtenRevision, submittedRevision } = this.#horizon;
    if (revision < writtenRevision) return true;
    return revision < submittedRevision && revision < this.state.revision;
  }
}

const resolved = Promise.resolve();
