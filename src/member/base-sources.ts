/** The sources of a base for a real member, for the recovery loop and for `utl repair`. */

import { randomBytes } from "node:crypto";
import { openTarget } from "../backup/open-target.ts";
import { MeteredTarget } from "../backup/restore/metered-target.ts";
import type { Config } from "../config/config.ts";
import type { Logger } from "../lib/logger.ts";
import { readPosition } from "../recovery/ask-backup.ts";
import { type BackupBaseOptions, backupBase, hasOwnHistory } from "../recovery/rebuild/backup-base.ts";
import { peerBases } from "../recovery/rebuild/peer-base.ts";
import type { WithSources } from "../recovery/rebuild/perform.ts";
import { clusterSources, singleSources } from "../recovery/rebuild/rebuild-member.ts";
import { withoutDatabase } from "../replication/raft/auto/auto-bootstrap.ts";
import { networkHostOf } from "./auto/auto-host.ts";

interface Environment {
  readonly config: Config;
  readonly logger: Logger;
  readonly signal: AbortSignal;
}

/** A member with peers binds the peer port, which receives their databases. */
export function baseSourcesOf(environment: Environment, hasPeers: boolean): WithSources {
  const createNonce = () => randomBytes(16).toString("hex");
  return async (wal, use) => {
    const hasBackup = environment.config.backupTo !== "";
    const backup = hasBackup ? [backupBase(await backupOptionsOf(environment, !hasPeers))] : [];
    if (!hasPeers) return use(singleSources(backup));

    return withoutDatabase(networkHostOf(environment), wal, (network) =>
      use(clusterSources(peerBases({ ...network, createNonce }), backup)),
    );
  };
}

/** Whether the member's backup alone reaches `revisionMin`. @throws if the target is empty or unreadable. */
export async function backupReaches(environment: Environment, revisionMin: number): Promise<boolean> {
  return hasOwnHistory(await backupOptionsOf(environment, true), revisionMin);
}

async function backupOptionsOf(
  { config, logger, signal }: Environment,
  isSingle: boolean,
): Promise<BackupBaseOptions> {
  const { backupTo, backupKeyFile, library } = config;
  const open = async () => {
    const target = await openTarget(backupTo, backupKeyFile, false, {
      isUnreferenced: library !== undefined,
    });
    return new MeteredTarget(target, signal);
  };
  const position = await readPosition(config);
  return { openTarget: open, position, logger: logger.at("backup"), isSingle };
}
