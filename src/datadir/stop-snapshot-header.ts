/**
 * The text that precedes the snapshot which a clean stop leaves in `member/snap/db`. It keeps etcd from
 * opening that file, and names the data from which the snapshot was taken.
 */
import { assert } from "../lib/assert.ts";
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

/** `memberId` is hexadecimal, and only for the reader. */
export function stopSnapshotHeader(memberId: string, data: DataIdentity): Uint8Array {
  const text = `${stopSnapshotTitle}

Member ID: ${memberId}
${linesOf(data)}
A copy of this file is a backup. To restore it:

    etclite utl snapshot restore THIS-FILE --data-dir NEW-DIRECTORY

etcd cannot start on this file. Its tools accept the snapshot without this text:

    tail -c +${stopSnapshotHeaderBytes + 1} THIS-FILE > snapshot.db

The member itself does not need the file: its data is in member/snap/etclite and member/wal. Its next start replaces the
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

/** Whether it was taken from `data`. `head` must be the entire header. */
export const isSnapshotOf = (head: Uint8Array, data: DataIdentity): boolean =>
  isStopSnapshot(head) && new TextDecoder().decode(head).includes(linesOf(data));
