/** What a member shows to others while it checks its database. */
import type { Config } from "../../config/config.ts";
import type { StartingCheck } from "../../datadir/watch-check.ts";
import type { Logger } from "../../lib/logger.ts";
import { whileStarting } from "./startup-probes.ts";

export interface CheckingMember {
  readonly config: Config;
  readonly logger: Logger;
  /** @see MemberOptions.peers */
  readonly peers: boolean;
  /** @see MemberOptions.startId */
  readonly startId?: string | undefined;
}

/**
 * Runs a check of the database with the probes open, and tells the peers. It is called only if a check is
 * due, with the data directory locked and none of the member's ports open. A member on a shared log does not
 * call it.
 * @throws the error of the check, or the system's error if a port cannot be bound.
 */
export async function whileChecking(
  { config, logger, peers, startId }: CheckingMember,
  check: StartingCheck,
): Promise<void> {
  const announcer = peers ? await import("./announce-check.ts") : undefined;
  const announcement = await announcer?.announceCheck(config, logger, check.progress, startId);

  try {
    await whileStarting(config, logger, check.run);
  } finally {
    await announcement?.close();
  }
}
