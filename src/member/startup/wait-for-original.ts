/** The halt of a member whose data directory is a copy. See replication/raft/duplicate-member.ts. */

import { randomInt } from "node:crypto";
import { resolve } from "node:path";
import { sleep } from "../../lib/sleep.ts";
import { originalProbe } from "../../peer/requests/original.ts";
import type { DuplicateMemberError } from "../../replication/raft/duplicate-member.ts";
import { systemClock } from "../../runtime/system-clock.ts";
import { localAddressOf } from "../ports/local-address.ts";
import { type DialOptions, dialSettingsOf } from "../ports/peer-port.ts";
import { fixturesDirOf } from "../trust/fixtures-dir.ts";
import { openPeerTls } from "../trust/tls.ts";
import { whileStarting } from "./startup-probes.ts";

export interface OriginalWaitOptions extends Pick<DialOptions, "config" | "logger" | "redirect"> {
  readonly signal: AbortSignal;
}

/**
 * Resolves when the original no longer responds, or a shutdown is requested. Only the metrics ports are open
 * meanwhile, and the peers hear nothing, because they would attribute it to the original.
 */
export async function waitForOriginal(
  options: OriginalWaitOptions,
  error: DuplicateMemberError,
): Promise<void> {
  const { config, logger, signal } = options;
  const message = "member halted, because another process runs with its ID";
  logger.at("bootstrap").error(message, { error: error.message, "data-dir": resolve(config.dataDir) });
  logger.status?.waiting(`halted: ${error.message}`);

  const tls = await openPeerTls(config, logger, await fixturesDirOf(config));
  const probe = originalProbe(
    dialSettingsOf({ ...options, tls, localAddress: localAddressOf(config, logger) }),
  );

  await whileStarting(config, logger, async () => {
    do {
      // Behind one service name, two copies can find each other. They must not start again together.
      const delayMs = randomInt(config.electionTimeoutMs, 2 * config.electionTimeoutMs);
      await sleep(systemClock, delayMs, signal).catch(() => {});
    } while (!signal.aborted && (await probe(error.identity, signal)));
  });

  if (!signal.aborted) logger.at("bootstrap").info("the other process no longer responds; starting again");
}
