/**
 * What an etcd finds in our data folders where it looks for its database, `member/snap/db`: a text. No etcd starts on it,
 * and none changes it. Without it an etcd takes the folder for a new one, and serves an empty store as if all were well.
 */
import { join } from "node:path";
import { nodeDisk } from "../../runtime/disk.ts";
import { exists } from "../../runtime/exists.ts";

const notice = new TextEncoder().encode(`This is the data directory of an etclite server, not of etcd.

etcd looks for its database in this file. The text is here so that every etcd refuses the directory: it would start
without any data otherwise. etclite keeps its data in "store" and "log", and is not disturbed by an etcd that was refused.

Back to etcd, with everything that is stored now: stop etclite, and make a directory for etcd:

    etclite utl export --to-etcd NEW-DIRECTORY --data-dir THIS-DIRECTORY

Add --wal-dir if the server was started with it. Then start etcd on the new directory, without --wal-dir. For an etcd older
than 3.7, see "Back" in docs/moving.md of etclite first.

If this was etcd's directory before, then what etcd had is still here: its database is db.etcd, beside this file, and its log
is where it was. It has nothing of what was written since. A cluster's member must not go back to it: others count on what it
has confirmed since. Of a single server, move "store" and "log" (or "etclite", on a disk of its own) away, rename db.etcd to
db, and start etcd as before.
`);

/** Every notice is shorter. A database has four pages at least. */
const noticeBytesMax = 8192;

/** Where etcd keeps its database, and we the notice. */
export const databaseIn = (member: string): string => join(member, "snap", "db");

/** Whether an etcd keeps its data in this `member` folder. */
export async function isEtcdMember(member: string): Promise<boolean> {
  const path = databaseIn(member);
  return (await exists(path)) && !(await isNotice(path));
}

/** Is there as long as what is made of an etcd's data may not be whole. */
export const unfinishedMark = (member: string): string => `${databaseIn(member)}.importing`;

/** Whether a takeover of the folder was not ended. */
export const isBeingAdopted = (member: string): Promise<boolean> => exists(unfinishedMark(member));

/** A database begins with the number of its first page, 0, in eight bytes. A text with a damaged byte is still a text. */
async function isNotice(path: string): Promise<boolean> {
  const begin = await beginOf(path, noticeBytesMax);
  return begin.length < noticeBytesMax && begin.subarray(0, 8).some((byte) => byte !== 0);
}

async function beginOf(path: string, length: number): Promise<Uint8Array> {
  const file = await nodeDisk.open(path, "read");
  try {
    const bytes = new Uint8Array(length);
    return bytes.subarray(0, await file.read(bytes, 0));
  } finally {
    await file.close();
  }
}

/** Turns away every etcd from a `member` folder of ours, in which there is no database of one. Durable when it resolves; does
 * nothing when the notice is there, whole. */
export async function putNotice(member: string, text = notice): Promise<void> {
  const path = databaseIn(member);
  if ((await exists(path)) && Buffer.compare(await beginOf(path, noticeBytesMax), text) === 0) return;
  await nodeDisk.makeDir(join(member, "snap"));
  await nodeDisk.rename(await writeNoticeBeside(path, text), path);
  await nodeDisk.syncDir(join(member, "snap"));
}

/** Where the notice is until it takes the place of a database. */
export const noticeBeside = (path: string): string => `${path}.notice`;

/** Durable but for its name, which it gives. */
export async function writeNoticeBeside(path: string, text = notice): Promise<string> {
  const beside = noticeBeside(path);
  const file = await nodeDisk.open(beside, "create");
  try {
    await file.write(text, 0);
    await file.sync();
  } finally {
    await file.close();
  }
  return beside;
}
