/** Makes the unusable data of a single member usable without an operator. Loaded only if `planRecovery` selects that. */

import type { Config } from "../config/config.ts";
import { messageOf } from "../lib/caught.ts";
import type { Logger } from "../lib/logger.ts";
import { DirInUseError } from "../lib/runtime/dir-lock.ts";
import { systemClock } from "../lib/runtime/system-clock.ts";
import { whileWorking } from "../lib/service-status.ts";
import { CopyTooLargeError } from "../server/datadir/copy-space.ts";
import { takeInventory } from "../server/datadir/inventory.ts";
import { dirsOf } from "../server/datadir/layout.ts";
import { lockStopped } from "../server/datadir/open-stopped.ts";
import { ClusterMemberError, keepsEveryKey, repairDataDir } from "../server/datadir/repair.ts";
import type { EtcdServer } from "../server/etcd-server.ts";
import type { MemberRestorer } from "./restore-on-empty.ts";
import { whileStarting } from "./startup-probes.ts";

interface HealHost {
  readonly config: Config;
  readonly logger: Logger;
}

const pollIntervalMs = 1_000;
/** Each attempt may copy or download all data, so the delay between attempts grows from the first value to the second. */
const [retryMsMin, retryMsMax] = [5_000, 86_400_000];

export class Healer {
  readonly #host: HealHost;
  readonly #restorer: MemberRestorer;
  #delayMs = retryMsMin;
  /** On the monotonic clock. */
  #dueMs = 0;
  /** The last revision of a member that stopped only to be healed; otherwise 0. */
  #servedRevision = 0;

  constructor(host: HealHost, restorer: MemberRestorer) {
    this.#host = host;
    this.#restorer = restorer;
  }

  /** `due` resolves when a member that serves around lasting corruption should stop. Call `stop` after it has stopped for any reason. */
  watch(server: Pick<EtcdServer, "corruption" | "store">): { due: Promise<Error>; stop(): void } {
    const { promise: due, resolve } = Promise.withResolvers<Error>();
    let isDue = false;
    const timer = setInterval(() => {
      const { lasting, isSingleMember } = server.corruption;
      if (lasting === undefined || !isSingleMember || systemClock.monotonicMs() < this.#dueMs) return;
      isDue = true;
      resolve(lasting);
    }, pollIntervalMs);
    const stop = () => {
      clearInterval(timer);
      if (isDue) this.#servedRevision = server.store.revision;
    };
    return { due, stop };
  }

  /** Resolves with whether the member should start again now. Never rejects. */
  async heal(cause: Error): Promise<boolean> {
    const [log, servedRevision] = [this.#host.logger.at("corruption"), this.#servedRevision];
    const overdueMs = systemClock.monotonicMs() - this.#dueMs;
    if (overdueMs < 0) return false;
    if (overdueMs > retryMsMax) this.#delayMs = retryMsMin;
    log.error("this member cannot use its data, and tries to repair or restore it", { error: cause.message });
    try {
      await repairOrRestore(this.#host, this.#restorer, servedRevision);
      return true;
    } catch (error) {
      log.error("failed to repair or restore the data", {
        error: messageOf(error),
        "retry-after-seconds": this.#delayMs / 1000,
      });
      return servedRevision > 0;
    } finally {
      this.#servedRevision = 0;
      this.#dueMs = systemClock.monotonicMs() + this.#delayMs;
      this.#delayMs = Math.min(3 * this.#delayMs, retryMsMax);
    }
  }
}

/**
 * Repairs the data if that keeps every key, and otherwise restores the backup. The old data is kept either way. If the repaired data
 * lacks its last writes, the comparison at the next start selects the later copy.
 * @param servedRevision If the member can still serve, the revision that the backup must have; otherwise 0.
 * @throws Error if neither is possible now. The data is then unchanged.
 */
async function repairOrRestore(
  { config, logger }: HealHost,
  restorer: MemberRestorer,
  servedRevision: number,
): Promise<void> {
  const dirs = dirsOf(config);
  const log = logger.at("corruption");
  const found = await takeInventory(dirs);
  if (!found.isWalInside && !found.isBound)
    throw new Error(`the disk of ${found.log} or ${found.stores} may not be mounted`);
  try {
    const locked = await lockStopped(dirs.dataDir, dirs.walDir, undefined);
    const options = { accepts: keepsEveryKey, acceptsMissingWal: true };
    const repair = () => whileWorking(logger, "repairing the database", () => repairDataDir(locked, options));
    const { quarantine, revision, walLoss } = await whileStarting(config, logger, repair).finally(
      locked.release,
    );
    if (quarantine === undefined) throw new Error("a repair would lose data");
    log.warn("repaired the database", { revision, "old-database": quarantine, "wal-loss": walLoss });
  } catch (error) {
    // These do not show that the backup is the better copy.
    if ([ClusterMemberError, DirInUseError, CopyTooLargeError].some((kind) => error instanceof kind))
      throw error;
    log.warn("cannot repair the database; restoring the backup", { error: messageOf(error) });
    await restorer.replaceCorrupt(servedRevision);
  }
}
