/**
 * How a member's data relates to its backup. The state is stored in a file, which exists only from a revision
 * bump, or from a start without a comparison, until the next upload. recovery/DESIGN.md has the transitions.
 */

import { join } from "node:path";
import { replaceFile } from "../lib/disk.ts";
import { encodeState } from "../lib/state-file.ts";
import type { RevisionBump } from "../replication/raft/revision-bump.ts";
import { rm } from "../runtime/disk/claimed-files.ts";
import { nodeDisk } from "../runtime/disk/disk.ts";
import { diskForOwner } from "../runtime/files/dir-owner.ts";
import { readState } from "../runtime/files/read-state.ts";
import { randomU64 } from "../runtime/random.ts";
import { names } from "./layout.ts";

/** The backup has writes that this member lacks. */
export interface Staleness {
  readonly reason: string;
  /** The highest revision in the histories that the member would replace if it kept its data. */
  readonly backupRevision: number;
  /** A shorter log cannot have all those writes. 0 if they may belong to another cluster. */
  readonly requiredIndex: number;
}

/** A generation that a bump has started. The backup does not know yet which histories it replaces. */
interface PendingGeneration {
  readonly id: string;
  /**
   * Whether the data is meant to replace whatever the backup has. Only a history of this same generation can
   * then prove it stale.
   */
  readonly isChosen: boolean;
  /** A revision that the backup is known to have, and which the member must rise above; otherwise 0. */
  readonly backupRevision: number;
}

/**
 * Where the data ended when the member first ran, or bumped its revision, without a comparison with the
 * backup.
 */
export interface UncomparedEnd {
  readonly index: number;
  /** An upper bound. */
  readonly revision: number;
  /** The member's revision does not exceed this for as long as it accepts no write. */
  readonly idleRevision: number;
}

export type HistoryState =
  /** The backup continues this data, as far as the member knows. */
  | { readonly kind: "in sync"; readonly since?: undefined; readonly generation?: undefined }
  /** An operator has chosen this data, or it was compared just before a bump. */
  | { readonly kind: "new generation"; readonly since?: undefined; readonly generation: PendingGeneration }
  /** The member has run, or bumped its revision, without a comparison. */
  | {
      readonly kind: "uncompared";
      readonly since: UncomparedEnd;
      readonly generation?: PendingGeneration | undefined;
    }
  /** The last comparison proved the data stale. That still applies while the target does not respond. */
  | {
      readonly kind: "behind";
      readonly since: UncomparedEnd;
      readonly generation?: PendingGeneration | undefined;
      readonly staleness: Staleness;
      readonly isSoleVoter: boolean;
    }
  /**
   * The member and the backup each have writes of their own. The next start must rise above `backupRevision`.
   */
  | {
      readonly kind: "forked";
      readonly since?: undefined;
      readonly generation?: undefined;
      readonly backupRevision: number;
    };

export const inSync: HistoryState = { kind: "in sync" };

export const newGenerationId = (): string => randomU64().toString(16);

/** The state of data that is to replace whatever the backup has. */
export function newGeneration(id: string, backupRevision = 0): HistoryState {
  return { kind: "new generation", generation: { id, isChosen: true, backupRevision } };
}

/**
 * The state after a bump that no comparison has preceded. The data up to the bump is still to be compared.
 */
export function afterBump(state: HistoryState, made: RevisionBump, generationId: string): HistoryState {
  const { index, revision, raisedTo } = made;

  // Data that has lost entries since the record lacks them in the comparison too.
  const reachesRecord = state.since !== undefined && state.since.index <= index;
  const keepsRecord = reachesRecord && !made.isRecoveryPoint;
  const end = keepsRecord ? state.since : { index, revision, idleRevision: revision };

  // The jump is not a write, but must not hide an earlier one.
  const hasWritten = revision > end.idleRevision;
  const since = hasWritten ? end : { ...end, idleRevision: raisedTo };

  // By this ID, a copy of chosen data recognizes the history that another copy has written.
  const generation = state.generation?.isChosen
    ? state.generation
    : { id: generationId, isChosen: false, backupRevision: 0 };

  return state.kind === "behind"
    ? { ...state, since, generation }
    : { kind: "uncompared", since, generation };
}

/** A missing or corrupt file means "in sync". */
export async function readHistoryState(storesDir: string): Promise<HistoryState> {
  const { value } = await readState<HistoryState>(nodeDisk, join(storesDir, names.historyState));
  return value?.kind === undefined ? inSync : value;
}

/** Durable when it resolves. "In sync" removes the file, which needs no disk space. */
export async function writeHistoryState(storesDir: string, state: HistoryState): Promise<void> {
  if (state.kind !== "in sync") {
    await replaceFile(diskForOwner(storesDir), storesDir, names.historyState, encodeState(state));
    return;
  }

  await rm(join(storesDir, names.historyState), { force: true });
  await nodeDisk.syncDir(storesDir);
}

/** Call it before a bump that no comparison has preceded. */
export async function recordBump(storesDir: string, made: RevisionBump): Promise<void> {
  const state = await readHistoryState(storesDir);
  await writeHistoryState(storesDir, afterBump(state, made, newGenerationId()));
}
