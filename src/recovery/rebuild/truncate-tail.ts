/**
 * Lets a single member with an intact database continue before the corrupt tail of its WAL, without a copy of
 * that database. DESIGN.md ("A corrupt tail") has the reasons.
 */

import { decodeLogMetadata } from "../../codec/log-metadata.ts";
import { emptyConfState } from "../../codec/raftpb/entry.ts";
import { jumpRevisions, noMember, type RaftIndex, type Revision, termAfterJump } from "../../lib/ids.ts";
import { silentLogger } from "../../lib/logger.ts";
import { indexAfterBump, isFarAbove, revisionBound } from "../../replication/raft/revision-bump.ts";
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
import type { WalFiles } from "../../storage/wal/salvage.ts";
import { truncateWal } from "../../storage/wal/truncate.ts";
import type { RepairReport } from "../report.ts";
import { openIfReadable, type RepairSite } from "./rebuild-member.ts";
import { noLosses } from "./rebuild-store.ts";

/**
 * Resolves with undefined unless the member is single, and its WAL has a corrupt tail or a bump that its
 * database lacks. It does not check the database.
 * @param known What a start has just read.
 */
export async function findTail(site: RepairSite, known: WalTail | undefined): Promise<WalTail | undefined> {
  const tail = known ?? (await readTail(site));
  if (tail === undefined || tail.corrupt?.showsPeers) return undefined;

  return tail.corrupt !== undefined || tail.bumps.length > 0 ? tail : undefined;
}

async function readTail(site: RepairSite): Promise<WalTail | undefined> {
  const old = await openIfReadable(site);
  if (old === undefined) return undefined;

  const { meta } = await old.readMeta([metaBucket, membershipBuckets.members]).finally(() => old.close());
  const rowsOf = (name: string) =>
    meta.filter(({ bucket }) => bucket === name).map(({ key, value }) => ({ key, value: value! }));
  return readWalTail(site.files, { position: old.position, meta: rowsOf });
}

/**
 * Drops any corrupt tail, and brings the database to the bump that takes its place. The WAL changes first, so
 * the next start completes the bump after a crash.
 * @throws Error if the database has changed since `tail` was read; as `truncateWal` and `applyBumps`.
 */
export function truncateTail(site: RepairSite, tail: WalTail): Promise<RepairReport> {
  const { files } = site;
  const { added, report } = planOf(tail);

  return site.updateOld(async (backend, onBump) => {
    // The data directory is not locked between two steps, in which an operator may have repaired it.
    if (backend.position.appliedIndex !== tail.after.appliedIndex)
      throw new Error("the database has changed since the WAL was read");

    const copy = tail.corrupt && (await logBumps(files, tail.metadata, tail.corrupt, added));

    const options = { backend, onBump, clock: files.clock, logger: silentLogger };
    await applyBumps(options, tail.bumps);

    const [first, ...others] = added;
    const recoveredRevision = first ? await applyBumps(options, [first]) : report.recoveredRevision;
    await applyBumps(options, others);

    const { revision } = backend.position;
    return { ...report, recoveredRevision, revision, quarantine: copy ?? files.dir };
  });
}

/** Puts the records of `bumps` in the place of a corrupt tail. Resolves as `truncateWal` does. */
function logBumps(
  files: WalFiles,
  metadata: Uint8Array,
  { frame, position }: CorruptTail,
  bumps: readonly LoggedBump[],
): Promise<string | undefined> {
  const confState = { ...emptyConfState, voters: [decodeLogMetadata(metadata).nodeId] };
  const snapshots = bumps.map(({ index, term }) => ({ index, term, confState }));

  const { index, term } = snapshots.at(-1)!;
  const hardState = { term, vote: noMember, commit: index };
  return truncateWal(files, { frame, position, metadata, snapshots, hardState });
}

/** The report of a dry run. Its revisions count every entry that may write, because none is applied. */
export const previewTruncation = (tail: WalTail): RepairReport => planOf(tail).report;

function planOf(tail: WalTail): { added: LoggedBump[]; report: RepairReport } {
  const { bumps, entries, last, corrupt } = tail;
  const revisionBefore = tail.after.revision;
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
