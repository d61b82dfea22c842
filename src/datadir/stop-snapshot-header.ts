/**
 * The text that precedes the snapshot which a clean stop leaves in `member/snap/db`. It keeps etcd from
 * opening that file, and names the data from which the snapshot was taken.
 */
import { assert } from "../lib/assert.ts";
import type { RaftIndex, Revision, Term } from "../lib/ids.ts";
import type { BackendPosition } from "../storage/backend/backend.ts";

/** The first line of the header, by which the file and its copies are recognized. */
const stopSnapshotTitle = "This is the snapshot of a stopped etclite member.";

/**
 * bbolt looks for a meta page at each power of two, so the header must not move one there. A multiple of 512
 * keeps the rule by which the size of a snapshot shows its hash.
 */
export const stopSnapshotHeaderBytes = 1536;

/** One state of one database. Member IDs would not do, because all single members may have the same. */
export interface DataIdentity {
  /** @see WalBinding.storeId */
  readonly storeId: string | undefined;
  readonly position: Pick<BackendPosition, "appliedIndex" | "appliedTerm" | "revision">;
}

const linesOf = ({ storeId, position }: DataIdentity): string =>
  `Data directory ID: ${storeId?.trim() ?? "none"}
Applied index: ${position.appliedIndex}
Term: ${position.appliedTerm}
Revision: ${position.revision}
`;

const linesPattern = /^Data directory ID: (\S+)\nApplied index: (\d+)\nTerm: (\d+)\nRevision: (\d+)$/m;

/** `memberId` is hexadecimal, and only for the reader. */
export function stopSnapshotHeader(memberId: string, data: DataIdentity): Uint8Array {
  const text = `${stopSnapshotTitle}

Member ID: ${memberId}
${linesOf(data)}
A copy of this file is a backup. To restore it:

    etclite utl snapshot restore THIS-FILE --data-dir NEW-DIRECTORY

etcd cannot start on this file. Its tools accept the snapshot without this text:

    tail -c +${stopSnapshotHeaderBytes + 1} THIS-FILE > snapshot.db

The member needs the file only for a repair: its data is in member/snap/etclite and member/wal. Its next start replaces the
snapshot with a placeholder, so a copy that is made while it runs, or after a crash, has no data.

To migrate the member to etcd, export it:

    etclite utl export --to-etcd NEW-DIRECTORY --data-dir THIS-DIRECTORY
`;
  assert(text.length < stopSnapshotHeaderBytes, "datadir: the header of a snapshot has a fixed size");
  return new TextEncoder().encode(`${text.padEnd(stopSnapshotHeaderBytes - 1)}\n`);
}

/** Whether a file that starts with `head` is the snapshot of a stopped member. */
export const isStopSnapshot = (head: Uint8Array): boolean =>
  new TextDecoder().decode(head).startsWith(stopSnapshotTitle);

/** Returns the data that a header names, or undefined if `head` is none. */
export function identityIn(head: Uint8Array): DataIdentity | undefined {
  const match = linesPattern.exec(new TextDecoder().decode(head));
  if (match === null || !isStopSnapshot(head)) return undefined;

  const [, storeId, index, term, revision] = match;
  const position = {
    appliedIndex: Number(index) as RaftIndex,
    appliedTerm: Number(term) as Term,
    revision: Number(revision) as Revision,
  };
  return { storeId, position };
}

/** Whether it was taken from `data`. `head` must be the entire header. */
export const isSnapshotOf = (head: Uint8Array, data: DataIdentity): boolean =>
  isStopSnapshot(head) && new TextDecoder().decode(head).includes(linesOf(data));
