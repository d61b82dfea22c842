/** `--backup-on-empty`: connects the automatic restore to a member's settings. Loaded only with `--backup-to`. */
import { join, resolve } from "node:path";
import { openTarget } from "../backup/open-target.ts";
import { timeText } from "../backup/plan-restore.ts";
import type { BackupTarget, OutageWait } from "../backup/target.ts";
import { backupOnEmptyOf } from "../config/bootstrap.ts";
import type { Config } from "../config/config.ts";
import { aborted } from "../lib/aborted.ts";
import type { Logger } from "../lib/logger.ts";
import { lockDir } from "../lib/runtime/dir-lock.ts";
import { exists } from "../lib/runtime/exists.ts";
import { systemClock } from "../lib/runtime/system-clock.ts";
import { type Restorer, superviseRestore } from "../replication/raft/auto/supervise-restore.ts";
import { type DataDir, isEmptyData, openData } from "../server/datadir/open-data.ts";
import { removeEmptyMember } from "../server/datadir/staging.ts";
import { type AutomaticRestore, timelineSettingsOf } from "./backups.ts";
import { openStartupProbes } from "./startup-probes.ts";

interface RestoreHost {
  readonly config: Config;
  readonly logger: Logger;
  readonly signal?: AbortSignal | undefined;
}

export interface MemberRestorer extends Restorer {
  /** Set once this process has restored the backup. */
  restored?: AutomaticRestore;
  /**
   * Opens the data directory of a member without `auto`. If it is empty, the backup is restored first.
   * @throws as `openData` does, or the signal's abort reason.
   */
  openData(): Promise<DataDir>;
}

/** A member that has data never needs it. */
const loadRestore = () => import("../backup/restore/automatic-restore.ts");

/** Undefined with `ignore`. */
export function createRestorer(host: RestoreHost): MemberRestorer | undefined {
  const { config, logger, signal } = host;
  const mode = backupOnEmptyOf(config);
  if (mode === "ignore") return undefined;
  const { name, backupTo, initialClusterToken } = config;
  const peerUrls = config.initialAdvertisePeerUrls.map(({ href }) => href).sort();
  const dirs = {
    dataDir: resolve(config.dataDir),
    walDir: config.walDir ? resolve(config.walDir) : undefined,
  };
  const open = (wait?: OutageWait) => openTarget(backupTo, config.backupKeyFile, false, wait);
  const isEmpty = async (target: BackupTarget) => {
    if (config.backupOnEmpty !== "default" && !backupTo.includes("://") && !(await exists(backupTo)))
      throw new Error(`${backupTo} does not exist: mount its file system, or create it for a new cluster`);
    return (await loadRestore()).isTargetEmpty(target);
  };
  let isRemoved = false;
  const restorer: MemberRestorer = {
    openData: () => openRestored(host, restorer),
    async isTargetEmpty() {
      const target = await open();
      logger.at("bootstrap").info("checking whether the backup target is empty", { target: backupTo });
      const listing = isEmpty(target).catch(() => false);
      return (await Promise.race([listing, ...(signal ? [aborted(signal)] : [])])) === true;
    },
    async hasData() {
      const member = join(dirs.dataDir, "member");
      if (!isRemoved || !(await exists(member))) return false;
      // A restore holds the lock briefly after it has created the directory.
      const lock = await lockDir(member).catch(() => undefined);
      lock?.release();
      return lock !== undefined;
    },
    async restore(control) {
      isRemoved = false;
      isRemoved = await removeEmptyMember(dirs);
      const options = {
        openTarget: open,
        member: { ...dirs, name, initialCluster: new Map([[name, peerUrls]]), initialClusterToken },
        timeline: timelineSettingsOf(config),
        backupDelayMs: config.backupDelayMs,
        action: actionOf(config, peerUrls),
        async isNeeded(target: BackupTarget) {
          if (await isEmpty(target)) return false;
          if (mode === "restore") return true;
          throw new Error(
            "the data directory is empty and the target has a backup: --backup-on-empty=restore restores it",
          );
        },
      };
      const result = await (await loadRestore()).restoreAutomatically(options, control);
      if (result === undefined) return;
      const details = {
        target: backupTo,
        timeline: result.plan.history.tip.id,
        "recovery-point": timeText(result.point),
        "backup-revision": result.point.revision,
        "bumped-to": result.revision,
      };
      restorer.restored = { monotonicMs: systemClock.monotonicMs(), details };
      logger.at("backup").warn("restored the backup; writes after its recovery point are lost", details);
    },
  };
  return restorer;
}

/** The command restores a single member, as the automatic restore does, so that the peers can join it. */
function actionOf(
  { name, backupTo, backupKeyFile, dataDir, walDir }: Config,
  peerUrls: readonly string[],
): string {
  const flags = {
    from: backupTo.includes("://") ? backupTo : resolve(backupTo),
    "key-file": backupKeyFile && resolve(backupKeyFile),
    "data-dir": resolve(dataDir),
    "wal-dir": walDir && resolve(walDir),
    name,
    "initial-cluster": peerUrls.map((url) => `${name}=${url}`).join(),
    "initial-advertise-peer-urls": peerUrls.join(),
  };
  const args = Object.entries(flags).flatMap(([flag, value]) => (value ? `--${flag} '${value}'` : []));
  return (
    `a restart retries at once; to restore by hand, run \`etclite utl restore ${args.join(" ")}\` with any flag that the error names; ` +
    "to start empty, set --backup-on-empty=ignore once"
  );
}

async function openRestored(host: RestoreHost, restorer: Restorer): Promise<DataDir> {
  const { config, logger, signal } = host;
  for (;;) {
    const data = await openData(config, logger);
    if (!isEmptyData(data)) return data;
    await data.close();
    const probes = await openStartupProbes(config, logger);
    // The clock's timers do not keep the process alive, and there may be no listener.
    const keepAlive = setInterval(() => {}, 60_000);
    try {
      if (await restorer.isTargetEmpty()) break;
      // An application could neither cancel the wait nor see its reason.
      if (signal === undefined && backupOnEmptyOf(config) === "wait") {
        throw new Error(
          `the data directory is empty, and ${config.backupTo} has a backup or is unreachable: set backupOnEmpty to "restore" or "ignore"`,
        );
      }
      const isStopped = () => signal?.aborted === true;
      await superviseRestore(restorer, { clock: systemClock, logger: logger.at("bootstrap"), isStopped });
    } finally {
      clearInterval(keepAlive);
      await probes.stop(0);
    }
    signal?.throwIfAborted();
  }
  return openData(config, logger);
}
