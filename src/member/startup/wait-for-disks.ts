/** Delays a start until the disks of the data directory and the WAL are mounted. */

import { setTimeout as sleep } from "node:timers/promises";
import type { Config } from "../../config/config.ts";
import { dirsOf, mountableDirsOf } from "../../datadir/layout.ts";
import { messageOf } from "../../lib/caught.ts";
import type { Logger } from "../../lib/logger.ts";
import { findMissingDisk, recordMounts } from "../../runtime/files/mounts.ts";

const pollIntervalMs = 1_000;

/** Also resolves when `signal` is aborted. */
export async function waitForDisks(config: Config, logger: Logger, signal: AbortSignal): Promise<void> {
  if (config.storageBackend === "memory") return;
  const dirs = mountableDirsOf(dirsOf(config));
  const log = logger.at("datadir");

  let awaited: string | undefined;
  for (;;) {
    const missing = await findMissingDisk(dirs);
    if (!missing) break;

    if (missing.mountPoint !== awaited) log.warn("waiting for a disk", { error: missing.message });
    awaited = missing.mountPoint;
    logger.status?.waiting(`waiting for a disk: ${missing.message}`);

    await sleep(pollIntervalMs, undefined, { signal }).catch(() => {});
    if (signal.aborted) return;
  }

  // The working directory may be the bare mount point, and relative paths would then bypass the disk.
  if (awaited !== undefined) process.chdir(process.cwd());
  logger.status?.waiting("starting");

  await recordMounts(dirs).catch((error: unknown) =>
    log.warn("failed to record the mount points of the data directory", { error: messageOf(error) }),
  );
}
