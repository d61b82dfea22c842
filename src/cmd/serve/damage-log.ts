/** A client that reads damaged data gets an error. Whoever looks after the server has to hear of the damage too. */
import type { Clock } from "../../lib/clock.ts";
import type { Logger } from "../../lib/logger.ts";

/** Clients try again and again, and their tries must not fill the log. */
const repeatMs = 60_000;

/** Gives a function that logs damage to the store, at most once a minute. */
export function damageLog(logger: Logger, clock: Pick<Clock, "monotonicMs">): (damage: Error) => void {
  let quietUntilMs = Number.NEGATIVE_INFINITY;
  return ({ message }) => {
    const nowMs = clock.monotonicMs();
    if (nowMs < quietUntilMs) return;
    quietUntilMs = nowMs + repeatMs;
    logger.at("cmd/serve/damage-log.ts").error("found damaged data in the store", { error: message });
  };
}
