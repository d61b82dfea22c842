/** Keeps what the page shows up to date. */
import { childController, pause, repeat } from "../client/waiting.ts";
import { requiresLogin } from "./api.ts";

/**
 * Runs `step` whenever the page is visible, until `signal` aborts, and repeats it with backoff when it ends. A hidden page causes no
 * traffic, and holds none of the six connections that a browser allows over HTTP/1.1. An invalid token ends the loop, because
 * the view is recreated after the login.
 */
export async function whileVisible(
  signal: AbortSignal,
  step: (visible: AbortSignal) => Promise<void>,
  onError: (error: unknown) => void,
): Promise<void> {
  const loop = childController(signal);
  const run = async () => {
    const round = childController(loop.signal);
    document.addEventListener("visibilitychange", () => round.abort(), { signal: round.signal });
    try {
      await (document.hidden ? pause(Number.POSITIVE_INFINITY, round.signal) : step(round.signal));
    } catch (error) {
      if (!round.signal.aborted) throw error;
    } finally {
      round.abort();
    }
  };
  await repeat(run, loop.signal, (error) => {
    onError(error);
    if (requiresLogin(error)) loop.abort();
  });
}
