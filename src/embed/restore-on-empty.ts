/** `--backup-on-empty`: connects the automatic restore to a member's settings. Loaded only with `--backup-to`. */

import { resolve } from "node:path";
import { openTarget } from "../backup/open-target.ts";
import { timeText } from "../backup/plan-restore.ts";
import type { BackupTarget, OutageWait } from "../backup/target.ts";
import { backupOnEmptyOf } from "../config/bootstrap.ts";
import type { Config } from "../config/config.ts";
import { aborted } from "../lib/aborted.ts";
import type { Logger } from "../lib/logger.ts";
import { lockDir } from "../lib/runtime/dir-lock.ts";
import { exists } from "../lib/runtime/exists.ts";
import { requireDisks } from "../lib/runtime/mounts.ts";
import { systemClock } from "../lib/runtime/system-clock.ts";
import {
  type RestoreControl,
  type Restorer,
  superviseRestore,
} from "../replication/raft/auto/supervise-restore.ts";
import type { ReplacedData, StaleDataError } from "../server/datadir/history-record.ts";
import { type Inventory, takeInventory } from "../server/datadir/inventory.ts";
import { dirsOf, type MemberDirs, mountableDirsOf } from "../server/datadir/layout.ts";
import { type DataDir, openData, openExistingData, recordForcedStart } from "../server/datadir/open-data.ts";
import { planCatchUp } from "../server/datadir/plan-start.ts";
import { checkReplaceable, setMemberAside } from "../server/datadir/quarantine.ts";
import { type AutomaticRestore, timelineSettingsOf } from "./backups.ts";
import { whileStarting } from "./startup-probes.ts";

interface RestoreHost {
  readonly config: Config;
  readonly logger: Logger;
  readonly signal?: AbortSignal | undefined;
}

/** Why a member with data restores the backup. */
interface Replacement {
  readonly replaced: ReplacedData;
  /** Set if an operator must decide. */
  readonly refusal?: string | undefined;
  readonly triesOnce?: boolean;
}

/** A member that has current data never needs it. */
const loadRestore = () => import("../backup/restore/automatic-restore.ts");

/** The data directory must be closed, and the methods reject with the signal's abort reason. */
export class MemberRestorer implements Restorer {
  /** Set once this process has restored the backup. */
  restored: AutomaticRestore | undefined;
  readonly #host: RestoreHost;
  readonly #dirs: MemberDirs;
  /** The data directory when the latest restore began. */
  #before: Promise<Inventory> | undefined;

  constructor(host: RestoreHost) {
    this.#host = host;
    this.#dirs = dirsOf(host.config);
  }

  /** Opens the data directory of a member without `auto`. If it is empty, the backup is restored first. */
  async openData(): Promise<DataDir> {
    const { config, logger } = this.#host;
    const data = await openExistingData(config, logger);
    if (data !== undefined) return data;
    await whileStarting(config, logger, async () => {
      if (await this.isTargetEmpty()) return;
      if (backupOnEmptyOf(config) === "wait")
        this.#mayWait(`the data directory is empty, and ${config.backupTo} has a backup or is unreachable`);
      await this.#supervise();
    });
    return openData(config, logger);
  }

  /** Resolves when stale data has been replaced, by this member or by an operator. */
  catchUp({ message, staleness }: StaleDataError, replaced: ReplacedData): Promise<void> {
    const { config, logger } = this.#host;
    logger.at("backup").error("this member does not serve its data", { error: message });
    const refusal = planCatchUp(staleness, config) === "wait" ? message : undefined;
    if (refusal !== undefined) this.#mayWait(refusal);
    return whileStarting(config, logger, () => this.#supervise({ replaced, refusal }));
  }

  /** Makes one attempt to replace corrupt data with a backup that reaches `revision`. @throws Error if it fails. */
  replaceCorrupt(revision: number): Promise<void> {
    const replaced = { revision, isForced: false, hasRemovedMembers: false };
    return whileStarting(this.#host.config, this.#host.logger, () =>
      this.#supervise({ replaced, triesOnce: true }),
    );
  }

  async isTargetEmpty(): Promise<boolean> {
    const { config, logger, signal } = this.#host;
    const target = await this.#open();
    logger.at("bootstrap").info("checking whether the backup target is empty", { target: config.backupTo });
    logger.status?.waiting("waiting for the backup target");
    const listing = this.#isEmpty(target).catch(() => false);
    return (await Promise.race([listing, ...(signal ? [aborted(signal)] : [])])) === true;
  }

  async hasData(): Promise<boolean> {
    // The restore may move the files while they are read. It reports lasting errors itself.
    const found = await takeInventory(this.#dirs).catch(() => undefined);
    if (found === undefined) return false;
    const { storeId, member } = found;
    if (storeId === undefined || storeId === (await this.#before)?.storeId) return false;
    // A restore holds the lock briefly after it has created the directory.
    const lock = await lockDir(member).catch(() => undefined);
    lock?.release();
    return lock !== undefined;
  }

  async restore(control: RestoreControl, replacement?: Replacement): Promise<void> {
    const { config, logger } = this.#host;
    const { name, backupTo, initialClusterToken } = config;
    const peerUrls = config.initialAdvertisePeerUrls.map(({ href }) => href).sort();
    this.#before = takeInventory(this.#dirs);
    const { member, hasWal } = await this.#before;
    if (replacement === undefined) {
      // An operator has supplied data since the directory was found empty.
      if (hasWal) return;
      // `utl restore` can then create the directory while this member waits. If this fails, each attempt reports why.
      const dirs = await setMemberAside(this.#dirs).catch(() => []);
      if (dirs.length > 0)
        logger.at("datadir").warn("moved files aside", { reason: "a restore replaces the directory", dirs });
    }
    const options = {
      ...replacement,
      openTarget: (wait?: OutageWait) => this.#open(wait),
      member: { ...this.#dirs, name, initialCluster: new Map([[name, peerUrls]]), initialClusterToken },
      timeline: timelineSettingsOf(config),
      backupDelayMs: config.backupDelayMs,
      enablesAuth: config.enableAuthorization,
      action: actionOf(config, peerUrls, replacement && member),
      isNeeded: (target: BackupTarget) => this.#isNeeded(target, replacement),
    };
    const result = await (await loadRestore()).restoreAutomatically(options, control);
    if (result === undefined) return;
    if (config.forceNewCluster) await recordForcedStart(member, "forced");
    const details = {
      target: backupTo,
      timeline: result.plan.history.tip.id,
      "recovery-point": timeText(result.point),
      "backup-revision": result.point.revision,
      "bumped-to": result.revision,
    };
    this.restored = { monotonicMs: systemClock.monotonicMs(), details };
    logger.at("backup").warn("restored the backup; writes after its recovery point are lost", details);
  }

  async #isNeeded(target: BackupTarget, replacement: Replacement | undefined): Promise<boolean> {
    if (replacement?.refusal !== undefined) throw new Error(replacement.refusal);
    // No file is open, so the disk may have been unmounted since the start.
    await requireDisks(mountableDirsOf(this.#dirs));
    if (replacement === undefined && (await this.#isEmpty(target))) return false;
    await checkReplaceable(await takeInventory(this.#dirs), this.#dirs);
    if (backupOnEmptyOf(this.#host.config) === "restore") return true;
    throw new Error(
      "the data directory is empty and the target has a backup: to restore it, set backup-on-empty to restore",
    );
  }

  #open(wait?: OutageWait) {
    return openTarget(this.#host.config.backupTo, this.#host.config.backupKeyFile, false, wait);
  }

  async #isEmpty(target: BackupTarget): Promise<boolean> {
    const { backupOnEmpty, backupTo } = this.#host.config;
    const isDirectory = !backupTo.includes("://");
    if (isDirectory) await requireDisks([backupTo]);
    if (backupOnEmpty !== "default" && isDirectory && !(await exists(backupTo)))
      throw new Error(`${backupTo} does not exist: mount its file system, or create it for a new cluster`);
    return (await loadRestore()).isTargetEmpty(target);
  }

  /** @throws Error in an application, which could neither cancel a wait nor see its reason. */
  #mayWait(reason: string): void {
    if (this.#host.signal === undefined)
      throw new Error(`${reason}: set backupOnEmpty to "restore" or "ignore"`);
  }

  async #supervise(replacement?: Replacement): Promise<void> {
    const { logger, signal } = this.#host;
    await superviseRestore(
      { restore: (control) => this.restore(control, replacement), hasData: () => this.hasData() },
      { clock: systemClock, logger: logger.at("bootstrap"), isStopped: () => signal?.aborted === true },
    );
    signal?.throwIfAborted();
  }
}

/** The command restores a single member, as the automatic restore does, so that the peers can join it. */
function actionOf(
  { name, backupTo, backupKeyFile, dataDir, walDir }: Config,
  peerUrls: readonly string[],
  oldData: string | undefined,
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
  const move =
    oldData === undefined
      ? ""
      : `move ${oldData}${walDir && ` and the contents of ${resolve(walDir)}`} aside and `;
  return (
    `a restart retries at once; to restore by hand, ${move}run \`etclite utl restore ${args.join(" ")}\` with any flag that the error names; ` +
    `to ${oldData === undefined ? "start empty" : "keep this data instead"}, set --backup-on-empty=ignore once`
  );
}
