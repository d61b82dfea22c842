/**
 * Lets a single member with an intact database continue before the corrupt tail of its WAL, without a copy of
 * that database. DESIGN.md ("A corrupt tail") has the reasons.
 */

import { jumpRevisions, type Revision } from "../../lib/ids.ts";
import { silentLogger } from "../../lib/logger.ts";
import {
  applyBumps,
  bumpAfter,
  bumpsAfter,
  revisionBoundOf,
} from "../../replication/raft/start/logged-bump.ts";
import { describeTail, readWalTail, type WalTail } from "../../replication/raft/start/wal-tail.ts";
import { membershipBuckets } from "../../state/membership/cluster.ts";
import { metaBucket } from "../../state/membership/conf-state-row.ts";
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
 * Drops any corrupt tail, and brings the database to the bump that takes its place.
 * @throws Error if the database has changed since `tail` was read; as `bumpAfter`.
 */
export function truncateTail(site: RepairSite, tail: WalTail): Promise<RepairReport> {
  const { files } = site;
  const report = previewTruncation(tail);

  return site.updateOld(tail.last.index, async (backend, onBump) => {
    // The data directory is not locked between two steps, in which an operator may have repaired it.
    if (backend.position.appliedIndex !== tail.after.appliedIndex)
      throw new Error("the database has changed since the WAL was read");

    const options = { backend, onBump, clock: files.clock, logger: silentLogger };
    if (tail.corrupt === undefined) {
      await applyBumps(options, tail.bumps);
      return { ...report, quarantine: files.dir };
    }

    const { revision: recoveredRevision, copy } = await bumpAfter(tail, files, options);
    return {
      ...report,
      recoveredRevision,
      revision: backend.position.revision,
      quarantine: copy?.path ?? files.dir,
      ...(copy?.isComplete === false && { isCopyPartial: true }),
    };
  });
}

/** The report of a dry run. Its revisions count every entry that may write, because none is applied. */
export function previewTruncation(tail: WalTail): RepairReport {
  const { after, last, corrupt } = tail;
  const recoveredRevision = revisionBoundOf(tail) as Revision;
  const bumpCount = corrupt ? bumpsAfter(tail).length : 0;

  return {
    ...noLosses,
    source: "database",
    droppedEntries: corrupt?.droppedCount ?? 0,
    revisionBefore: after.revision,
    recoveredRevision,
    revision: (recoveredRevision + bumpCount * jumpRevisions) as Revision,
    recoveredIndex: last.index,
    walLoss: corrupt && describeTail(tail, corrupt),
    quarantine: undefined,
  };
}
