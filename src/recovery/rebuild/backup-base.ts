/** A recovery point of the backup as a base (recovery/rebuild/DESIGN.md). */

import { listErrorsOf, readCatalog } from "../../backup/catalog.ts";
import { ownHistories, revisionOf } from "../../backup/compare.ts";
import { type Chain, type History, sourcesAfter } from "../../backup/histories.ts";
import type { BackupPosition } from "../../backup/position.ts";
import {
  BadFileError,
  forEachEntry,
  type LogFile,
  logFiles,
  tryRead,
  UnreadableFileError,
} from "../../backup/read-files.ts";
import { CorruptSnapshotError } from "../../backup/read-snapshot.ts";
import { applyEntries, IncompleteBackupError } from "../../backup/restore/apply-entries.ts";
import { fetchSnapshot } from "../../backup/restore/fetch-snapshot.ts";
import { cacheBytes } from "../../backup/restore/restore-backup.ts";
import { type BackupTarget, isRejection } from "../../backup/target.ts";
import type { Entry } from "../../codec/raftpb/entry.ts";
import { messageOf } from "../../lib/caught.ts";
import type { RaftIndex } from "../../lib/ids.ts";
import type { Logger } from "../../lib/logger.ts";
import { digestOf } from "../../replication/raft/base/entry-digests.ts";
import { Replay } from "../../replication/raft/start/replay.ts";
import { systemClock } from "../../runtime/system-clock.ts";
import type { Backend } from "../../storage/backend/backend.ts";
import { openBackend } from "../../storage/backend/open.ts";
import { type BaseSource, type Staging, UnfitBaseError, type WantedBase } from "./base-source.ts";
import { type LogPart, sharedPrefix } from "./shared-prefix.ts";

export interface BackupBaseOptions {
  readonly openTarget: () => Promise<BackupTarget>;
  readonly position: BackupPosition;
  readonly logger: Logger;
  /** A single member takes its own history beyond the end of its WAL, as a restore would. */
  readonly isSingle: boolean;
  /** False if the member has run without a comparison, so that its rows may have forked from that history. */
  readonly isInSync: boolean;
}

export const backupBase = (options: BackupBaseOptions): BaseSource => ({
  name: "the backup",
  fetch: async (wanted, staging) => new Search(await options.openTarget(), options, wanted, staging).run(),
});

class Search {
  readonly #target: BackupTarget;
  readonly #options: BackupBaseOptions;
  readonly #wanted: WantedBase;
  readonly #staging: Staging;
  /** The first file that could not be used. It may be readable later, so it rules out no base. */
  #badFile: Error | undefined;

  constructor(target: BackupTarget, options: BackupBaseOptions, wanted: WantedBase, staging: Staging) {
    this.#target = target;
    this.#options = options;
    this.#wanted = wanted;
    this.#staging = staging;
  }

  async run(): Promise<Backend> {
    const { position, isSingle, isInSync } = this.#options;
    const { indexMin, revisionMin = 0, wal, replacesRows } = this.#wanted;
    const { histories, timelines } = await readCatalog(this.#target, { skipSizes: true });

    // The target may not be mounted, unless the member has yet to upload anything.
    if (histories.length === 0 && position.written !== undefined) throw new Error("the target is empty");

    // The position may be lost or old, and the entries decide in any case.
    const own = ownHistories(histories, { position });
    const mayReach = (history: History) => history.endIndex >= indexMin && revisionOf(history) >= revisionMin;
    const candidates = [...new Set([...own, ...histories])].filter(mayReach);

    // Beyond the end of the WAL, no entry could show a fork, which would cost the writes in those rows.
    const mayPassWal = isSingle && (isInSync || !replacesRows);

    for (const history of candidates) {
      const shared = await sharedPrefix(this.#wanted, this.#partsOf(history), knownIndex(history, position));
      const isAhead = own.includes(history) && !shared.hasForked && history.endIndex > wal.end.index;

      const base = await this.#restoreUpTo(history, isAhead && mayPassWal ? history.endIndex : shared.index);
      if (base !== undefined) return base;
    }

    const [listError] = listErrorsOf(timelines.values());
    if (listError !== undefined) throw new Error(listError);

    const wanted =
      revisionMin > 0
        ? `that the WAL continues, or that reaches revision ${revisionMin} and is known to be this member's`
        : `at or after entry ${indexMin} that the WAL continues`;
    throw this.#badFile ?? new UnfitBaseError(`it has no recovery point ${wanted}`);
  }

  /** The history's files that overlap the WAL, the latest first. */
  async *#partsOf(history: History): AsyncGenerator<LogPart, void, undefined> {
    const { baseIndexes, end } = this.#wanted.wal;

    for (const { first, last } of history.segments.toReversed()) {
      const afterIndex = Math.max(baseIndexes.at(-1) ?? 0, first.firstIndex - 1);
      const toIndex = Math.min(end.index, last.index);
      const files: LogFile[] = [];
      const sources = sourcesAfter(history, afterIndex);
      for await (const file of logFiles(this.#target, sources, afterIndex, toIndex)) files.push(file);

      for (const { name, index } of files.reverse()) yield { index, read: () => this.#digestsIn(name) };
    }
  }

  async #digestsIn(name: string): ReturnType<LogPart["read"]> {
    const read = async () => {
      const digests: ReturnType<typeof digestOf>[] = [];
      const add = (entry: Entry) => digests.push(digestOf(entry));
      await forEachEntry(this.#target, name, { isForComparison: true }, add);
      return digests;
    };

    const result = await tryRead(this.#target, read);
    if (!(result instanceof BadFileError)) return result;
    this.#badFile ??= result;
    return [];
  }

  /** Restores the latest readable recovery point up to `limit`, unless that is of no use. */
  async #restoreUpTo(history: History, limit: number): Promise<Backend | undefined> {
    const { indexMin } = this.#wanted;
    const isUseful = ({ from, to }: Chain) => from.index <= limit && Math.min(limit, to.index) >= indexMin;

    for (const chain of history.chains.filter(isUseful).reverse()) {
      const base = await this.#restore(history, chain, Math.min(limit, chain.to.index) as RaftIndex);
      if (base !== undefined && base.position.appliedIndex >= indexMin) return base;
      await base?.close();
    }
    return undefined;
  }

  /** Stops before the first bad file. Resolves with undefined if the chain has no readable snapshot. */
  async #restore(history: History, whole: Chain, index: RaftIndex): Promise<Backend | undefined> {
    const { logger } = this.#options;
    const chain = { ...whole, to: { ...whole.to, index } };
    const snapshots = chain.snapshots.filter((file) => file.index <= index).reverse();
    const plan = { history, chain, snapshots, anchorIndex: index };

    const { dir, ...limits } = await this.#staging.createPath();
    const snapshot = await fetchSnapshot(this.#target, plan, dir, logger).catch((error: unknown) => {
      if (!(error instanceof CorruptSnapshotError)) throw error;
      this.#badFile ??= error;
      return undefined;
    });
    if (snapshot === undefined) return undefined;

    const backend = await openBackend({ kind: "sqlite", dir, sync: false, cacheBytes, ...limits });
    try {
      const replay = new Replay({ backend, clock: systemClock, logger });
      await replay.run(() =>
        applyEntries(this.#target, plan, snapshot, { index }, replay).catch((error) =>
          this.#stopAt(error, index),
        ),
      );
      return backend;
    } catch (error) {
      await backend.close();
      throw error;
    }
  }

  /** @throws unless the file is lost, or is unreadable and the WAL has its entries up to `goalIndex` too. */
  async #stopAt(error: unknown, goalIndex: RaftIndex): Promise<undefined> {
    const isLost = error instanceof IncompleteBackupError;
    const isUnreadable = error instanceof UnreadableFileError || isRejection(error);
    const isInWal = goalIndex <= this.#wanted.wal.end.index;
    const mayStop = isLost || (isUnreadable && isInWal);
    if (!mayStop) throw error;

    // This throws if the target is unreachable.
    await this.#target.has("probe");
    this.#badFile ??= new Error(messageOf(isLost ? error.cause : error));
    this.#options.logger.warn("falling back to an earlier recovery point", { error: this.#badFile.message });
    return undefined;
  }
}

/**
 * How far `history` is this member's according to its position, which is saved before each upload, and is
 * rolled back together with the WAL.
 */
function knownIndex({ lineage }: History, { written }: BackupPosition): number {
  const part = lineage.find(({ timeline }) => timeline.id === written?.timeline);
  return part === undefined ? 0 : Math.min(part.through, written!.index);
}
