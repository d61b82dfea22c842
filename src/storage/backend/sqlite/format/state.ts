/** The `state` row, which holds the backend's position. */
import type { RaftIndex, Revision, Term } from "../../../../lib/ids.ts";
import type { SqliteDatabase, SqliteStatement } from "../../../../runtime/sqlite/sqlite.ts";
import type { BackendPosition } from "../../backend.ts";
import { BackendCorruptError } from "../../errors.ts";
import { stateChecksum } from "./checksums.ts";
import type { StateRow } from "./schema.ts";

export type State = Omit<StateRow, "row_check">;

/** An empty store is at revision 1, as in etcd. */
export const emptyState: State = {
  revision: 1,
  applied_index: 0,
  applied_term: 0,
  compact_revision: 0,
  compacted_revision: 0,
  next_seq: 1,
  compact_seq: 0,
};

export function insertState(db: SqliteDatabase, state: State): void {
  db.prepare("INSERT INTO state VALUES (0, ?, ?, ?, ?, ?, ?, ?, ?)").run(...values(state));
}

export function prepareStateUpdate(db: SqliteDatabase): SqliteStatement {
  return db.prepare(`UPDATE state SET revision = ?, applied_index = ?, applied_term = ?, compact_revision = ?,
    compacted_revision = ?, next_seq = ?, compact_seq = ?, row_check = ? WHERE id = 0`);
}

/** Returns the column values in table order, followed by the checksum. */
export function values(state: State): number[] {
  return [
    state.revision,
    state.applied_index,
    state.applied_term,
    state.compact_revision,
    state.compacted_revision,
    state.next_seq,
    state.compact_seq,
    stateChecksum(state),
  ];
}

export const selectState = "SELECT * FROM state WHERE id = 0";

/**
 * Reads the `state` row.
 * @throws BackendCorruptError if it is missing or fails its checksum.
 */
export function readState(db: SqliteDatabase, file: string): State {
  return verifyState(db.prepare<StateRow>(selectState).get(), file);
}

/** Returns the result of `selectState`, or throws like `readState`. */
export function verifyState(row: StateRow | null | undefined, file: string): StateRow {
  if (!row) throw new BackendCorruptError(file, "state", "the state row is missing");
  if (stateChecksum(row) !== row.row_check) {
    throw new BackendCorruptError(file, "state", "the state row fails its checksum");
  }
  return row;
}

export function toPosition(state: State): BackendPosition {
  return {
    revision: state.revision as Revision,
    appliedIndex: state.applied_index as RaftIndex,
    appliedTerm: state.applied_term as Term,
    compactRevision: state.compact_revision as Revision,
    compactedRevision: state.compacted_revision as Revision,
  };
}
