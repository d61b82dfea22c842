/** The sources of a base for a real member, for the recovery loop and for `utl repair`. */

import { randomBytes } from "node:crypto";
import { openTarget } from "../backup/open-target.ts";
import { MeteredTarget } from "../backup/restore/metered-target.ts";
import type { Config } from "../config/config.ts";
import type { Logger } from "../lib/logger.ts";
import { readPosition } from "../recovery/ask-backup.ts";
import { backupBase } from "../recovery/rebuild/backup-base.ts";
import type { BaseSource } from "../recovery/rebuild/base-source.ts";
import { peerBases } from "../recovery/rebuild/peer-base.ts";
import type { WithSources } from "../recovery/rebuild/perform.ts";
import { clusterSources } from "../recovery/rebuild/rebuild-member.ts";
import { withoutDatabase } from "../replication/raft/auto/auto-bootstrap.ts";
import { networkHostOf } from "./auto/auto-host.ts";

interface Environment {
  readonly config: Config;
  readonly logger: Logger;
  readonly signal: AbortSignal;
}

/**
 * A single member has only its backup, because a repair has already tried its WAL alone. A member with peers
 * binds the peer port, which receives their databases.
 */
export function baseSourcesOf(environment: Environment, hasPeers: boolean): WithSources {
  const createNonce = () => randomBytes(16).toString("hex");
  return async (wal, use) => {
    const backup = await backupSources(environment, !hasPeers);
    if (!hasPeers) return use(backup);

    return withoutDatabase(networkHostOf(environment), wal, (network) =>
      use(clusterSources(peerBases({ ...network, createNonce }), backup)),
    );
  };
}

async function backupSources(
  { config, logger, signal }: Environment,
  isSingle: boolean,
): Promise<BaseSource[]> {
  const { backupTo, backupKeyFile, library } = config;
  if (backupTo === "") return [];

  const open = async () => {
    const target = await openTarget(backupTo, backupKeyFile, false, {
      isUnreferenced: library !== undefined,
    });
    return new MeteredTarget(target, signal);
  };
  const position = await readPosition(config);
  return [backupBase({ openTarget: open, position, logger: logger.at("backup"), isSingle })];
}
