/**
 * Keeps a point-in-time restore from rolling back the trust state: a certificate or secret that was revoked
 * after the recovery point must stay revoked, and its replacement must work. See ../DESIGN.md.
 */

import { EtcdError } from "../../codec/errors/etcd-error.ts";
import { decodeRaftRequest } from "../../codec/raft-internal.ts";
import { type Entry, EntryType } from "../../codec/raftpb/entry.ts";
import type { AuthState } from "../../state/auth/auth-state.ts";
import { rootName } from "../../state/auth/caller.ts";
import { isAdmin } from "../../state/auth/permission.ts";
import { isTrustRow } from "../../state/auth/trust-state.ts";
import { kindOf } from "../../state/requests/all-kinds.ts";
import { isAuthChange } from "../../state/requests/auth/auth-kinds.ts";
import { authUserDelete } from "../../state/requests/auth/user-delete.ts";
import type { MetaChange } from "../../storage/backend/backend.ts";
import type { Catalog } from "../catalog.ts";
import { revisionOf } from "../compare.ts";
import { generationOf, type History, sourcesAfter } from "../histories.ts";
import { BadFileError, filesOf, type LogFile, readEntries, runAhead, tryRead } from "../read-files.ts";
import type { BackupTarget } from "../target.ts";

export interface LaterTrust {
  /** The changes to write, at most one per row. */
  readonly rows: readonly MetaChange[];
  /** Why a later change may be missing. */
  readonly problem: string | undefined;
}

/** A history, from the entry after `afterIndex`. */
interface Continuation {
  readonly history: History;
  readonly afterIndex: number;
}

/**
 * Applies the auth requests after `restored` to `auth`, which is the state at that point, and returns what
 * they do to the trust state.
 * @throws BackupTargetError if the target is unreachable.
 */
export async function readLaterTrust(
  target: BackupTarget,
  catalog: Catalog,
  restored: Continuation,
  auth: AuthState,
  { followsReplacements }: { readonly followsReplacements: boolean },
): Promise<LaterTrust> {
  const rows = new Map<string, MetaChange>();
  let problem: string | undefined;

  const apply = (entry: Entry) => {
    for (const row of changesOf(entry, auth).filter(isTrustRow)) rows.set(row.key, row);
  };
  for (const continuation of continuationsOf(catalog, restored, followsReplacements)) {
    const gap = await forEachLaterEntry(target, continuation, apply);
    problem ??= gap;
  }
  return { rows: [...rows.values()], problem };
}

/** Visits each readable entry once, in log order. Returns the first reason why one was skipped. */
async function forEachLaterEntry(
  target: BackupTarget,
  continuation: Continuation,
  visit: (entry: Entry) => void,
): Promise<string | undefined> {
  let reached = continuation.afterIndex;
  let problem: string | undefined;

  const visitIfNew = (entry: Entry) => {
    if (entry.index <= reached) return;
    if (entry.index > reached + 1) problem ??= `entry ${reached + 1} is not in the backup`;
    reached = entry.index;
    visit(entry);
  };

  const files = laterFiles(target, continuation);
  const read = ({ name }: LogFile) => tryRead(target, () => readEntries(target, name));
  for await (const { result } of runAhead(files, read, ({ bytes }) => bytes)) {
    const records = await result;
    if (records instanceof BadFileError) {
      problem ??= records.message;
      continue;
    }
    for (const record of records) {
      if ("entry" in record) visitIfNew(record.entry);
    }
  }

  if (reached < continuation.history.endIndex) problem ??= `entry ${reached + 1} is not in the backup`;
  return problem;
}

/**
 * Returns the rest of the restored history, and with `followsReplacements` those that have replaced it in
 * earlier restores, oldest first.
 */
function continuationsOf(
  { histories }: Catalog,
  restored: Continuation,
  followsReplacements: boolean,
): Continuation[] {
  const timelinesOf = ({ lineage }: History) => lineage.map(({ timeline }) => timeline.id);
  // `--timeline` may name an ancestor of a history's tip.
  const own = histories.filter((history) => timelinesOf(history).includes(restored.history.tip.id));
  const found = new Map(own.map((history) => [history, restored.afterIndex]));

  // The iteration also visits the histories that it adds.
  for (const earlier of followsReplacements ? found.keys() : []) {
    const timelines = timelinesOf(earlier);
    for (const later of histories) {
      const replacesIt = generationOf(later)?.replaces.some(({ timeline }) => timelines.includes(timeline));
      if (replacesIt && !found.has(later)) found.set(later, later.chains[0]?.from.index ?? 0);
    }
  }

  return [...found]
    .map(([history, afterIndex]) => ({ history, afterIndex }))
    .sort((a, b) => revisionOf(a.history) - revisionOf(b.history));
}

/** Unlike `logFiles`, this continues after a gap. */
async function* laterFiles(
  target: BackupTarget,
  { history, afterIndex }: Continuation,
): AsyncGenerator<LogFile> {
  for (const source of sourcesAfter(history, afterIndex)) {
    for await (const file of filesOf(target, source)) if (file.index > afterIndex) yield file;
  }
}

/**
 * Returns the rows that the entry changes in `auth`. The log also has the requests that the cluster has
 * rejected.
 */
function changesOf({ type, data }: Entry, auth: AuthState): MetaChange[] {
  if (type !== EntryType.normal || data.length === 0) return [];

  const { header, body } = decodeRaftRequest(data);
  if (body.kind !== "request") return [];

  const kind = kindOf(body.field);
  if (!isAuthChange(kind) || !isAdmin(auth, header)) return [];

  try {
    return kind.change(auth, kind.decode(body.bytes));
  } catch (error) {
    if (!(error instanceof EtcdError)) throw error;
    if (kind.field !== authUserDelete.field) return [];

    // The user may exist only in that history: an earlier restore has brought it back, or a gap hides its
    // creation.
    const { name } = authUserDelete.decode(body.bytes);
    return name === rootName ? [] : auth.trust.revokeAllOf(name);
  }
}
