/**
 * Lets a single member with an intact database continue before the corrupt tail of its WAL, without a copy of
 * that database. DESIGN.md ("A corrupt tail") has the reasons.
 */

import { decodeLogMetadata } from "../../codec/log-metadata.ts";
import { emptyConfState } from "../../codec/raftpb/entry.ts";
import { jumpRevisions, noMember, type RaftIndex, type Revision, termAfterJump } from "../../lib/ids.ts";
import { silentLogger } from "../../lib/logger.ts";
import { indexAfterBump, isFarAbove, revisionBound } from "../../replication/raft/revision-bump.ts";
import type { StoredState } from "../../replication/raft/start/stored-state.ts";
import {
  applyBumps,
  type CorruptTail,
  describeTail,
  type LoggedBump,
  readWalTail,
  type WalTail,
} from "../../replication/raft/start/wal-tail.ts";
import { membershipBuckets } from "../../state/membership/cluster.ts";
import { metaBucket } from "../../state/membership/conf-state-row.ts";
import { truncateWal } from "../../storage/wal/truncate.ts";
import type { RepairReport } from "../report.ts";
import { openIfReadable, type RepairSite } from "./rebuild-member.ts";
import { noLosses } from "./rebuild-store.ts";

/** A WAL that continues the old database, and the revision of that. */
export interface FoundTail {
  readonly tail: WalTail;
  readonly revisionBefore: Revision;
}

/**
 * Resolves with undefined unless the member is single, and its WAL has a corrupt tail or a bump that its
 * database lacks. It does not check the database.
 */
export async function findTail(site: RepairSite): Promise<FoundTail | undefined> {
  const database = await readStoredState(site);
  const tail = database && (await readWalTail(site.files, database));
  if (database === undefined || tail === undefined || tail.corrupt?.showsPeers) return undefined;

  const hasWork = tail.corrupt !== undefined || tail.bumps.length > 0;
  return hasWork ? { tail, revisionBefore: database.position.revision } : undefined;
}

async function readStoredState(site: RepairSite): Promise<StoredState | undefined> {
  const old = await openIfReadable(site);
  if (old === undefined) return undefined;

  const { meta } = await old.readMeta([metaBucket, membershipBuckets.members]).finally(() => old.close());
  const rowsOf = (name: string) =>
    meta.filter(({ bucket }) => bucket === name).map(({ key, value }) => ({ key, value: value! }));
  return { position: old.position, meta: rowsOf };
}

/**
 * Drops any corrupt tail, and brings the database to the bump that takes its place. The WAL changes first, so
 * the next start completes the bump after a crash.
 */
export async function truncateTail(site: RepairSite, found: FoundTail): Promise<RepairReport> {
  const { files } = site;
  const { metadata, corrupt } = found.tail;
  const plan = planOf(found);

  let copy: string | undefined;
  if (corrupt !== undefined) {
    const confState = { ...emptyConfState, voters: [decodeLogMetadata(metadata).nodeId] };
    const snapshots = plan.added.map(({ index, term }) => ({ index, term, confState }));
    const { index, term } = snapshots.at(-1)!;
    const hardState = { term, vote: noMember, commit: index };
    copy = await truncateWal(files, { ...corrupt, metadata, snapshots, hardState });
  }

  const revisions = await site.updateOld(async (backend, onBump) => {
    const options = { backend, onBump, clock: files.clock, logger: silentLogger };
    await applyBumps(options, found.tail.bumps);

    const [first, ...others] = plan.added;
    const recoveredRevision = first ? await applyBumps(options, [first]) : plan.report.recoveredRevision;
    await applyBumps(options, others);
    return { recoveredRevision: recoveredRevision as Revision, revision: backend.position.revision };
  });
  return { ...plan.report, ...revisions, quarantine: copy ?? files.dir };
}

/** The report of a dry run. Its revisions count every entry that may write, because none is applied. */
export const previewTruncation = (found: FoundTail): RepairReport => planOf(found).report;

function planOf({ tail, revisionBefore }: FoundTail): { added: LoggedBump[]; report: RepairReport } {
  const { bumps, entries, last, corrupt } = tail;
  const kept = [...bumps.flatMap((bump) => bump.entries), ...entries];
  const recoveredRevision = revisionBound(revisionBefore, kept) + bumps.length * jumpRevisions;
  const added = corrupt ? bumpsBeyond(tail, corrupt, recoveredRevision) : [];

  const report: RepairReport = {
    ...noLosses,
    source: "database",
    droppedEntries: corrupt?.droppedCount ?? 0,
    revisionBefore,
    recoveredRevision: recoveredRevision as Revision,
    revision: (recoveredRevision + added.length * jumpRevisions) as Revision,
    recoveredIndex: last.index,
    walLoss: corrupt && describeTail(tail, corrupt),
    quarantine: undefined,
  };
  return { added, report };
}

/**
 * A replay can repeat only a bump of the usual distance. So it takes several to rise above a bump among the
 * dropped records, which has raised the index as far as the revision.
 */
function bumpsBeyond({ entries, last }: WalTail, corrupt: CorruptTail, revision: number): LoggedBump[] {
  const bumps: LoggedBump[] = [];
  let end = { index: last.index, term: corrupt.endTerm };

  do {
    const raisedTo = revision + (bumps.length + 1) * jumpRevisions;
    const index = indexAfterBump(end.index) as RaftIndex;
    end = { index, term: termAfterJump(end.term, jumpRevisions, raisedTo) };
    bumps.push({ ...end, entries: bumps.length === 0 ? entries : [] });
  } while (!isFarAbove(end.index, corrupt.endIndex));

  return bumps;
}
