/**
 * Inspects a stopped member's data directory: the WAL, the backend, their consistency with each other, and
 * the metadata buckets.
 */

import { join } from "node:path";
import { decodeLogMetadata } from "../../codec/log-metadata.ts";
import type { ConfState } from "../../codec/raftpb/entry.ts";
import type { ClusterId, MemberId, RaftIndex } from "../../lib/ids.ts";
import { finish } from "../../lib/steps.ts";
import { AuthState, authBuckets } from "../../state/auth/auth-state.ts";
import { Lessor, leaseBucket } from "../../state/lease/lessor.ts";
import { Cluster, membershipBuckets } from "../../state/membership/cluster.ts";
import { confStateFromJson, confStateKey, metaBucket } from "../../state/membership/conf-state-row.ts";
import { formatId } from "../../state/membership/member.ts";
import { rowMismatches } from "../../state/membership/raft-members.ts";
import { Alarms, alarmBucket } from "../../state/requests/alarm/alarms.ts";
import type { OnCheckProgress, StoreReport } from "../../storage/backend/sqlite/check/check.ts";
import { checkUnopened } from "../../storage/backend/sqlite/check/check-at-open.ts";
import { verifyWal, type WalReport } from "../../storage/wal/verify.ts";
import { hasEntry } from "../inventory.ts";
import { databaseNames, incompleteMarker, names } from "../layout.ts";
import { bindingError } from "../plan-start.ts";
import type { LockedDataDir } from "./open-stopped.ts";

export interface DirReport {
  /** Problems found, each with its file and location. Empty if the directory is intact. */
  readonly problems: readonly string[];
  /** Informational findings that need no repair. */
  readonly notes: readonly string[];
  /** Undefined if there is no WAL, or if it could not be read to its end. */
  readonly log:
    | {
        readonly dir: string;
        readonly segments: number;
        readonly entries: number;
        readonly firstIndex: number;
        readonly lastIndex: number;
        readonly lastTerm: number;
        readonly commit: number;
      }
    | undefined;
  readonly store:
    | {
        readonly file: string;
        readonly keys: number;
        readonly versions: number;
        readonly revision: number;
        readonly compactRevision: number;
        readonly appliedIndex: number;
      }
    | undefined;
}

export async function inspectDir(
  { store, found: inventory }: LockedDataDir,
  onProgress?: OnCheckProgress,
): Promise<{ report: DirReport; database: StoreReport }> {
  const { log, isCache } = inventory;
  const problems: string[] = [];
  const notes: string[] = [];
  const unbound = bindingError(inventory);
  if (unbound) problems.push(unbound.message);
  if (isCache)
    notes.push("this is the cache of a shared log: it has no WAL, and the shared log was not checked");
  const wal = isCache ? undefined : await inspectLog(log, problems, notes);
  const file = join(store, "store.db");
  const found = await checkUnopened(file, undefined, { onProgress });
  problems.push(
    ...found.problems.map((problem) => (problem.includes(file) ? problem : `${file}: ${problem}`)),
  );
  if (wal && found.state) compare(wal, { log, file, found }, problems, notes);
  if (found.problems.length === 0) inspectMetadata(file, found, wal, problems, notes);
  for (const name of databaseNames.filter((name) => hasEntry(inventory, incompleteMarker(name))))
    notes.push(`${join(inventory.stores, name)} is part of a leader's snapshot; the next start removes it`);
  return {
    report: { problems, notes, log: wal && summaryOfLog(log, wal), store: summaryOfStore(file, found) },
    database: found,
  };
}

async function inspectLog(dir: string, problems: string[], notes: string[]): Promise<WalReport | undefined> {
  try {
    const report = await verifyWal(dir);
    const { tornTail } = report;
    const expected = [names.lock, names.walId];
    const otherFiles = report.otherFiles.filter((name) => !expected.includes(name));
    if (tornTail) {
      const where = `${join(dir, tornTail.file)} at offset ${tornTail.offset}`;
      notes.push(`${where}: ${tornTail.reason}, as expected after a crash; the next start truncates it`);
    }
    if (otherFiles.length > 0)
      notes.push(`${dir}: files that are not part of the WAL: ${otherFiles.join(", ")}`);
    return report;
  } catch (error) {
    problems.push((error as Error).message);
    return undefined;
  }
}

interface ComparedBackend {
  readonly log: string;
  readonly file: string;
  readonly found: StoreReport;
}

/** Checks that the backend holds a prefix of the log and that the WAL continues where the backend ends. */
function compare(
  wal: WalReport,
  { log, file, found }: ComparedBackend,
  problems: string[],
  notes: string[],
): void {
  const { applied_index: applied, applied_term: term } = found.state!;
  const { lastIndex, hardState, snapshot } = wal.state;
  if (wal.firstIndex > applied + 1) {
    problems.push(
      `${log}: starts at entry ${wal.firstIndex}, but ${file} ends with entry ${applied}: the entries in between are lost`,
    );
  } else if (snapshot && snapshot.index > applied) {
    problems.push(
      `${file}: ends with entry ${applied}, but ${log} records that it was synced up to entry ${snapshot.index}`,
    );
  }
  if (lastIndex < applied) {
    problems.push(`${log}: ends with entry ${lastIndex}, but ${file} has applied up to entry ${applied}`);
    return;
  }
  const inLog = applied >= wal.firstIndex ? wal.termAt(applied as RaftIndex) : undefined;
  if (inLog !== undefined && inLog !== term) {
    problems.push(`${log}: entry ${applied} has term ${inLog}, but ${file} applied it with term ${term}`);
  }
  if (applied > 0 && (hardState?.term ?? 0) < term) {
    problems.push(
      `${log}: the current term is ${hardState?.term ?? 0}, but ${file} applied an entry with term ${term}`,
    );
  }
  if (lastIndex > applied) {
    notes.push(`${lastIndex - applied} WAL entries have not been applied yet; the next start applies them`);
  }
}

function inspectMetadata(
  file: string,
  { meta, state }: StoreReport,
  wal: WalReport | undefined,
  problems: string[],
  notes: string[],
): void {
  const rows = (bucket: string) => meta.get(bucket) ?? new Map<string, Uint8Array>();
  const read = (what: string, load: () => void): void => {
    try {
      load();
    } catch (error) {
      problems.push(`${file}: ${what} cannot be read: ${(error as Error).message}`);
    }
  };
  const ids = wal && decodeLogMetadata(wal.metadata);
  const localId = (ids?.nodeId ?? 0n) as MemberId;
  const cluster = new Cluster((ids?.clusterId ?? 0n) as ClusterId, localId, Number.MAX_SAFE_INTEGER);
  const { members, removed, cluster: clusterBucket } = membershipBuckets;
  let confState: ConfState | undefined;
  read("the voter configuration", () => {
    const row = rows(metaBucket).get(confStateKey);
    if (row !== undefined) confState = confStateFromJson(row);
    // The first snapshot of a shared log has neither members nor a configuration.
    else if ((state?.applied_index ?? 0) > 0 && (wal || rows(members).size > 0))
      problems.push(`${file}: has no voter configuration`);
  });
  read("the members", () => cluster.load(rows(members), rows(removed), rows(clusterBucket), confState));
  for (const { id, mismatch } of cluster.rowMismatches) {
    if (mismatch === rowMismatches.missing) problems.push(`${file}: ${formatId(id)} ${mismatch}`);
    else notes.push(`${file}: ${formatId(id)} ${mismatch}; the Raft configuration takes precedence`);
  }
  read("the leases", () => finish(new Lessor({ minTtlSeconds: 1 }).load(rows(leaseBucket))));
  read("the alarms", () => new Alarms().load(rows(alarmBucket)));
  read("users and roles", () =>
    new AuthState().load(rows(authBuckets.auth), rows(authBuckets.users), rows(authBuckets.roles)),
  );
  const isKnown = cluster.member(localId) !== undefined || cluster.isRemoved(localId);
  if (wal && cluster.members().length > 0 && !isKnown) {
    notes.push(`the store does not list this member, ${formatId(localId)}: it has not finished joining`);
  }
}

function summaryOfLog(dir: string, { segments, state, firstIndex }: WalReport): DirReport["log"] {
  const entries = segments.reduce((sum, segment) => sum + segment.entries, 0);
  const { lastIndex, lastTerm, hardState } = state;
  return {
    dir,
    segments: segments.length,
    entries,
    firstIndex,
    lastIndex,
    lastTerm,
    commit: hardState?.commit ?? 0,
  };
}

function summaryOfStore(file: string, { state, keys, versions }: StoreReport): DirReport["store"] {
  if (state === undefined) return undefined;
  const { revision, compact_revision: compactRevision, applied_index: appliedIndex } = state;
  return { file, keys, versions, revision, compactRevision, appliedIndex };
}
