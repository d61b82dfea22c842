/**
 * A revision bump, as in `etcdutl snapshot restore --bump-revision`, is the one operation by which a member
 * continues from data that may lack acknowledged writes: after a forced start, a lost WAL tail or a repair,
 * and when an operator prefers the data to a later backup. It raises the term too, because clients such as
 * Patroni reject a term that has fallen.
 *
 * Revisions can still repeat where no bump happens, or two arrive at the same revision:
 * - A member starts from old data, and its backup is unreachable or lacks the later writes too.
 * - The only member that knows of a cluster's loss runs etcd, or the new leader does.
 * - A single member loses its database and the record of a bump in its WAL, and so makes the same bump again.
 * - Two members are forced, or one copy twice, while the backup is unreachable.
 */

import { decodeRaftRequest } from "../../codec/raft-internal.ts";
import { type Entry, EntryType, type LogPosition } from "../../codec/raftpb/entry.ts";
import type { RaftIndex, Revision, Term } from "../../lib/ids.ts";
import { jumpRevisions, termAfterJump } from "../../lib/ids.ts";
import { lastBumpRow } from "../../state/membership/cluster.ts";
import { requestKinds } from "../../state/requests/all-kinds.ts";
import { bumpedTo } from "../../state/snapshot/file-rows.ts";
import type { Backend, BackendPosition } from "../../storage/backend/backend.ts";

const { put, deleteRange, txn, leaseRevoke } = requestKinds;
const writeFields = [put, deleteRange, txn, leaseRevoke].map(({ field }) => field);

export interface RevisionBump {
  /** The end of the old history. */
  readonly index: number;
  readonly revision: number;
  readonly raisedTo: number;
  /** Set if that history is a recovery point by itself, and so has no write that the backup lacks. */
  readonly isRecoveryPoint?: true;
}

export interface BumpOptions {
  /** The highest revision that is known to have been issued elsewhere. */
  readonly issuedRevision?: number | undefined;
  /**
   * The term that this member has won, which it keeps. With a raised term, it could overwrite what a peer has
   * committed meanwhile with the vote of a witness.
   */
  readonly electedTerm?: Term | undefined;
  /** Records the bump durably for the backup, before it happens. */
  readonly onBump?: ((made: RevisionBump) => Promise<void>) | undefined;
}

/** Returns an upper bound of the revision after `entries`, without applying them. */
export function revisionBound(revision: number, entries: readonly Entry[]): number {
  const mayWrite = ({ type, data }: Entry) => {
    if (type !== EntryType.normal || data.length === 0) return false;
    const { body } = decodeRaftRequest(data);
    return body.kind === "request" && writeFields.includes(body.field);
  };
  return revision + entries.filter(mayWrite).length;
}

/** Whether `revision` is also above the writes that may have followed `issuedRevision` unseen. */
export const isFarAbove = (revision: number, issuedRevision: number): boolean =>
  revision > issuedRevision + jumpRevisions / 2;

/**
 * Durably moves the revision, the term and the index of a database far ahead, so that none is used twice, and
 * records where the old history ended. Peers and the backup then start again from a snapshot. The member must
 * be a sole voter, or the winner of an election after a known loss.
 * @param endIndex The last entry of the old history that the database contains.
 */
export async function bumpRevision(
  backend: Backend,
  term: Term,
  { issuedRevision = 0, onBump, electedTerm }: BumpOptions,
  endIndex: number = backend.position.appliedIndex,
): Promise<void> {
  const { position } = backend;
  const isOneJump = isFarAbove(position.revision + jumpRevisions, issuedRevision);
  const revision = ((isOneJump ? position.revision : issuedRevision) + jumpRevisions) as Revision;
  const bumped = {
    appliedIndex: (position.appliedIndex + jumpRevisions) as RaftIndex,
    appliedTerm: electedTerm ?? termAfterJump(term, jumpRevisions, revision),
    revision,
    // A watcher that has seen a lost revision is recognized only within one jump.
    compactRevision: isOneJump ? position.compactRevision : revision,
  };
  await writeBump(backend, bumped, endIndex, onBump);
}

/** The position of a single member's database whose WAL records a bump after entry `lastIndex`. */
export const indexAfterBump = (lastIndex: number): number => lastIndex + 1 + jumpRevisions;

/** Makes the bump that a WAL records at `position`. The database must have every entry before it. */
export function bumpTo(
  backend: Backend,
  position: LogPosition,
  onBump?: BumpOptions["onBump"],
): Promise<void> {
  const { appliedIndex, revision, compactRevision } = backend.position;
  const bumped = {
    appliedIndex: position.index,
    appliedTerm: position.term,
    revision: (revision + jumpRevisions) as Revision,
    compactRevision,
  };
  return writeBump(backend, bumped, appliedIndex, onBump);
}

async function writeBump(
  backend: Backend,
  bumped: Pick<BackendPosition, "appliedIndex" | "appliedTerm" | "revision" | "compactRevision">,
  endIndex: number,
  onBump: BumpOptions["onBump"],
): Promise<void> {
  const end = { index: endIndex, revision: backend.position.revision };
  await onBump?.({ ...end, raisedTo: bumped.revision });
  await backend.write({
    ...bumped,
    versions: [bumpedTo(bumped.revision)],
    meta: [lastBumpRow(end)],
    // As an import, the marker may follow one from an earlier jump or a restore.
    isImport: true,
  });
  await backend.sync();
}

/**
 * A member has won an election after a known loss (raft/known-loss.ts), with a log that ends at `lastIndex`.
 */
export class BumpRequiredError extends Error {
  readonly lastIndex: number;

  constructor(lastIndex: number) {
    super(`a member has had entries after ${lastIndex}, and no member has them now`);
    this.name = "BumpRequiredError";
    this.lastIndex = lastIndex;
  }
}
