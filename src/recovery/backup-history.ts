/**
 * Holds back a leader's backup writer until the loop has compared the member with its backup. Loaded only
 * with `--backup-to`.
 */
import { encodePosition } from "../backup/position.ts";
import type { BackupTarget } from "../backup/target.ts";
import type { BackupDependencies } from "../backup/writer/dependencies.ts";
import type { Config } from "../config/config.ts";
import { inSync, readHistoryState, writeHistoryState } from "../datadir/history-state.ts";
import { names, storesDirOf } from "../datadir/layout.ts";
import { replaceFile } from "../lib/disk.ts";
import { isFarAbove } from "../replication/raft/revision-bump.ts";
import { nodeDisk } from "../runtime/disk/disk.ts";
import type { EtcdServer } from "../server/etcd-server.ts";
import { compareBeforeUpload, readPosition } from "./ask-backup.ts";
import type { MemberHooks } from "./host.ts";

interface BackedUpMember {
  readonly config: Config;
  readonly target: BackupTarget;
  readonly server: Pick<EtcdServer, "cluster" | "store" | "leaseRevisions">;
  readonly hooks: MemberHooks;
}

export function backupHistoryOf({
  config,
  target,
  server,
  hooks,
}: BackedUpMember): NonNullable<BackupDependencies["history"]> {
  const storesDir = storesDirOf(config.dataDir);
  const clear = () => writeHistoryState(storesDir, inSync);

  const beforeUpload = async () => {
    const history = await readHistoryState(storesDir);
    if (history.kind === "in sync") return false;

    const { cluster, store } = server;
    const { appliedIndex: index, revision } = store.position;

    // The start has risen above the other history, which stays in the backup. Until that start, the record
    // must remain: the member may be stopping for it.
    const hasBumped = history.kind === "forked" && isFarAbove(revision, history.backupRevision);
    if (hasBumped) return clear().then(() => false);

    const memberNames = cluster.members().map(({ name }) => name);
    const data = { index, revision, memberNames, clusterId: cluster.id };
    const comparison = await compareBeforeUpload({ config, target, history }, data);

    const isSoleVoter = cluster.voters().length === 1;
    const { leaseRevisions } = server;
    const generation = await hooks.beforeUpload({
      history,
      comparison,
      revision,
      leaseRevisions,
      isSoleVoter,
    });
    if (generation !== undefined) {
      const position = encodePosition({ target: (await readPosition(config)).target, generation });
      await replaceFile(nodeDisk, storesDir, names.backupPosition, position);
    }

    await clear();
    return generation !== undefined;
  };

  return { beforeUpload, clear };
}
