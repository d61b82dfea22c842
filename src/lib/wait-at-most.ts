import type { Clock } from "./clock.ts";

/**
 * Waits for `work`, but for at most `timeoutMs`. The work continues after that. Rejects if it fails first.
 */
export async function waitAtMost(
  clock: Pick<Clock, "after">,
  timeoutMs: number,
  work: Promise<unknown>,
): Promise<void> {
  const { promise, resolve } = Promise.withResolvers<void>();
  const timer = clock.after(timeoutMs, resolve);
  await Promise.race([work, promise]).finally(() => timer.cancel());
}
