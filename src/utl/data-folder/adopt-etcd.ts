/**
 * Takes over a data folder of etcd in its place, when a server is started on it. Nothing of etcd's is moved, so that folders
 * may be links and mount points: what is ours is made beside it (places.ts), and then etcd's database gets another name.
 *
 *     member/snap/db             etcd's database   ->  db.etcd
 *     member/snap/db.notice      for every etcd    ->  db
 *     member/snap/db.importing   is there as long as what is ours may not be whole
 *
 * Until the notice has the database's name the folder is etcd's, and from then on it is ours. A crash before that leaves
 * something that the next start removes, and that etcd does not look at; one after it leaves nothing to do.
 */
import { link, rm, stat } from "node:fs/promises";
import { dirname, join } from "node:path";
import type { Logger } from "../../lib/logger.ts";
import { nodeDisk } from "../../runtime/disk.ts";
import { exists } from "../../runtime/exists.ts";
import { isFileLocked } from "../../runtime/file-lock.ts";
import {
  databaseIn,
  isBeingAdopted,
  isEtcdMember,
  noticeBeside,
  unfinishedMark,
  writeNoticeBeside,
} from "./etcd-notice.ts";
import { type EtcdPlaces, importEtcd, isUnused } from "./import-etcd.ts";
import { amongEtcds, placesIn } from "./places.ts";
import { refuseWithoutRoom } from "./room.ts";
import { idFileOfWal } from "./wal-binding.ts";

interface Takeover {
  readonly from: EtcdPlaces;
  /** The folder for our stores; it is made unless it is `member`. */
  readonly stores: string;
  /** The folder for our log, which is made. */
  readonly log: string;
}

/** Does nothing if the folder is not etcd's. `walDir` is what `--wal-dir` names, if anything. The caller has locked the
 * folder `member`. Rejects with an Error that says why it cannot be done; etcd can go on with the folder then. */
export async function adoptEtcdFolder(
  dataDir: string,
  walDir: string | undefined,
  logger: Logger,
): Promise<void> {
  const member = join(dataDir, "member");
  const { stores, log } = await placesIn(dataDir, walDir);
  const takeover: Takeover = {
    from: { member, wal: walDir ?? join(member, "wal") },
    stores,
    // etcd's log has files of the same names as ours.
    log: walDir === undefined ? log : amongEtcds(walDir),
  };
  if (await isBeingAdopted(member)) await settle(takeover);
  if (!(await isEtcdMember(member))) return;
  const isOurs = (await exists(join(stores, "store"))) || (await exists(takeover.log));
  // An etcd that was started on a folder of ours has no log where ours is.
  const from = isOurs && log === walDir ? { member, wal: join(member, "wal") } : takeover.from;
  if (await isUnused(from)) {
    const path = await replaceDatabase(databaseIn(member));
    logger.info("set aside what an etcd left that never started", { path });
  } else if (isOurs) {
    // To take over what that etcd made would hide what was there before.
    throw new Error(
      `${member} holds data of etclite (${join(stores, "store")}, ${log}) and of an etcd that ran on it ` +
        `(${databaseIn(member)}, ${from.wal}): move away what is not to be used`,
    );
  } else await takeOver(takeover, logger);
}

async function takeOver(takeover: Takeover, logger: Logger): Promise<void> {
  const { from, stores, log } = takeover;
  const database = databaseIn(from.member);
  const store = join(stores, "store");
  await refuseWithoutRoom({ database, store, log });
  let kept: string;
  try {
    await (await nodeDisk.open(unfinishedMark(from.member), "create")).close();
    await nodeDisk.syncDir(dirname(database));
    await nodeDisk.makeDir(stores);
    await importEtcd(from, { store, log }, logger);
    await nodeDisk.syncDir(stores);
    if (await isFileLocked(database)) throw new Error(`an etcd was started on ${database} meanwhile`);
    kept = await replaceDatabase(database);
  } catch (error) {
    await settle(takeover).catch(() => {});
    throw error;
  }
  await settle(takeover);
  logger.info("kept the original", { database: kept, "wal-dir": from.wal });
}

/** Ends a takeover, at whatever point it was left: what was made stays if the folder is ours by now. */
async function settle({ from: { member }, stores, log }: Takeover): Promise<void> {
  const database = databaseIn(member);
  const notice = noticeBeside(database);
  // On a file system without links there may be no database for a moment: then all the rest is there.
  const isOurs = (await exists(database)) ? !(await isEtcdMember(member)) : await exists(notice);
  if (!isOurs) {
    for (const path of [log, stores === member ? join(stores, "store") : stores, notice]) {
      if (!(await exists(path))) continue;
      // A server has used this WAL, so it is not the leftover of an import: another data directory shares --wal-dir.
      if (path === log && (await exists(idFileOfWal(log)))) continue;
      await rm(path, { recursive: true, force: true });
      // Before the mark is gone: who finds them without it takes them for data of ours.
      await nodeDisk.syncDir(dirname(path));
    }
  }
  await nodeDisk.remove(unfinishedMark(member));
  await nodeDisk.syncDir(dirname(database));
}

/** Puts the notice in the place of an etcd's database, from one moment to the next. Gives the database's new name. */
async function replaceDatabase(database: string): Promise<string> {
  const notice = await writeNoticeBeside(database);
  const kept = await keep(database);
  await nodeDisk.rename(notice, database);
  await nodeDisk.syncDir(dirname(database));
  return kept;
}

/** Gives a database another name that is free: the first one stays too where the file system has links. */
async function keep(database: string): Promise<string> {
  const { ino } = await stat(database, { bigint: true });
  for (let number = 1; ; number++) {
    const name = number === 1 ? `${database}.etcd` : `${database}.etcd.${number}`;
    const other = await stat(name, { bigint: true }).catch(() => undefined);
    // It may have this name since an earlier try.
    if (other?.ino === ino) return name;
    if (other !== undefined) continue;
    await link(database, name).catch(() => nodeDisk.rename(database, name));
    return name;
  }
}
