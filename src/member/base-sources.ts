/** The sources of a base for a real member, for the recovery loop and for `utl repair`. */

import { randomBytes } from "node:crypto";
import { readCatalog } from "../backup/catalog.ts";
import { openTarget } from "../backup/open-target.ts";
import { MeteredTarget } from "../backup/restore/metered-target.ts";
import type { BackupTarget } from "../backup/target.ts";
import type { Config } from "../config/config.ts";
import { readHistoryState } from "../datadir/history-state.ts";
import { dirsOf, storesDirOf } from "../datadir/layout.ts";
import { abortable } from "../lib/aborted.ts";
import type { Logger } from "../lib/logger.ts";
import { readPosition } from "../recovery/ask-backup.ts";
import { recoveryOfflineAfterMs } from "../recovery/decide-history.ts";
import { backupBase } from "../recovery/rebuild/backup-base.ts";
import type { BaseSource } from "../recovery/rebuild/base-source.ts";
import { peerBases } from "../recovery/rebuild/peer-base.ts";
import type { Uploads, WithSources } from "../recovery/rebuild/perform.ts";
import { clusterSources, singleSources } from "../recovery/rebuild/rebuild-member.ts";
import { snapshotSources } from "../recovery/rebuild/snapshot-base.ts";
import type { WalSurvey } from "../recovery/rebuild/survey-wal.ts";
import { withoutDatabase } from "../replication/raft/auto/auto-bootstrap.ts";
import { systemClock } from "../runtime/system-clock.ts";
import { networkHostOf } from "./auto/auto-host.ts";

interface Environment {
  readonly config: Config;
  readonly logger: Logger;
  readonly signal: AbortSignal;
  /** @see MemberOptions.startId */
  readonly startId?: string | undefined;
}

/**
 * A member with peers binds the peer port, which receives their databases.
 * @param responseMsMax Limits the wait for the backup's first response.
 */
export function baseSourcesOf(
  environment: Environment,
  hasPeers: boolean,
  responseMsMax?: number,
): WithSources {
  const createNonce = () => randomBytes(16).toString("hex");
  return async (wal, use) => {
    const backup = await backupSources(environment, !hasPeers, responseMsMax);
    if (!hasPeers) return use(await sourcesOfSingle(environment, wal, backup));

    return withoutDatabase(networkHostOf(environment), wal, async (network) => {
      const { sources, view } = await peerBases({ ...network, createNonce }, wal.end);
      return use(clusterSources(sources, backup), view);
    });
  };
}

async function sourcesOfSingle(
  { config, signal }: Environment,
  wal: WalSurvey,
  backup: readonly BaseSource[],
): Promise<BaseSource[]> {
  const uploadedIndex = backup.length > 0 ? await uploadsOf(config).recordedIndex() : 0;
  const isWalComplete = wal.isIntact && uploadedIndex <= wal.end.index;
  return singleSources(backup, await snapshotSources(dirsOf(config), signal), isWalComplete);
}

async function backupSources(
  { config, logger, signal }: Environment,
  isSingle: boolean,
  responseMsMax: number | undefined,
): Promise<BaseSource[]> {
  const { backupTo, backupKeyFile, library } = config;
  if (backupTo === "") return [];

  const open = async () => {
    const target = await openTarget(backupTo, backupKeyFile, false, {
      isUnreferenced: library !== undefined,
    });
    const metered = new MeteredTarget(target, signal);
    if (responseMsMax !== undefined) await requireResponse(metered, responseMsMax);
    return metered;
  };
  const position = await readPosition(config);
  const isInSync = (await readHistoryState(storesDirOf(config.dataDir))).kind === "in sync";
  return [backupBase({ openTarget: open, position, logger: logger.at("backup"), isSingle, isInSync })];
}

/** The member must have a backup. `signal` ends a wait for its target. */
export function uploadsOf(config: Config, signal?: AbortSignal): Uploads {
  const recordedIndex = async () => (await readPosition(config)).written?.index ?? 0;
  return { recordedIndex, endIndex: () => abortable(backupEndOf(config), signal) };
}

/** @see RepairEnvironment.backupEnd */
export async function backupEndOf({ backupTo, backupKeyFile, library }: Config): Promise<number> {
  const target = await openTarget(backupTo, backupKeyFile, false, { isUnreferenced: library !== undefined });
  await requireResponse(target, recoveryOfflineAfterMs);

  const { histories } = await readCatalog(target, { skipSizes: true, endsOnly: true });
  return Math.max(0, ...histories.map(({ endIndex }) => endIndex));
}

/** Without a limit, the requests to a silent target would be repeated for minutes. */
async function requireResponse(target: BackupTarget, msMax: number): Promise<void> {
  const { promise: timeout, reject } = Promise.withResolvers<never>();
  const timer = systemClock.after(msMax, () => reject(new Error(`no response within ${msMax / 1000} s`)));
  await Promise.race([target.has("probe"), timeout]).finally(() => timer.cancel());
}
