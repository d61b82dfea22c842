/**
 * Reports each unmet expectation of an environment for Bitnami's image, as a problem and as an error in the
 * log.
 */
import { existsSync } from "node:fs";
import { defaultMismatches, passwordMismatch } from "../../config/bitnami.ts";
import type { Config } from "../../config/config.ts";
import type { Clock, Timer } from "../../lib/clock.ts";
import type { Logger } from "../../lib/logger.ts";
import type { AuthState } from "../../state/auth/auth-state.ts";

/** An operator who reads only the end of the log must find the error too. */
const repeatIntervalMs = 10 * 60_000;

export interface BitnamiWatchOptions {
  readonly config: Config;
  readonly logger: Logger;
  readonly clock: Pick<Clock, "after">;
  readonly auth: Pick<AuthState, "enabled" | "wasEverEnabled">;
}

export function watchBitnami({ config, logger, clock, auth }: BitnamiWatchOptions): {
  stop(): void;
} {
  const defaults = defaultMismatches(config, existsSync);
  const current = () => {
    const password = auth.enabled ? undefined : passwordMismatch(config, auth.wasEverEnabled);
    return password === undefined ? defaults : [password, ...defaults];
  };
  logger.problems?.observe(() => current().map((mismatch) => ({ kind: "configuration", ...mismatch })));

  let timer: Timer | undefined;
  const log = (): void => {
    for (const { text, remedy } of current()) {
      logger.error("the environment was written for Bitnami's image, whose entry point etclite lacks", {
        problem: text,
        remedy,
      });
    }
    timer = clock.after(repeatIntervalMs, log);
  };

  if (passwordMismatch(config, false) !== undefined || defaults.length > 0) log();
  return { stop: () => timer?.cancel() };
}
