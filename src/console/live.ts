/** Keeps what the page shows up to date. */
import { childController, pause, remainingMs, repeat } from "../client/waiting.ts";
import { loginRequired, requiresLogin } from "./api.ts";
import { type KeyRange, watch } from "./store.ts";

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
    if (!requiresLogin(error)) return;
    loop.abort();
    loginRequired.handle();
  });
}

/** A watch delivers values too. After this many bytes it pauses for the rest of the interval, to spare a slow or metered link. */
const budget = { bytes: 200_000, intervalMs: 10_000 } as const;
/** Without WebSockets, each watch needs a connection. More ranges than this are polled. */
const watchesMax = 3;

/**
 * Calls `onChange` with each key that is created or deleted in `ranges`, or without a key when any key may have been. Runs until
 * `signal` aborts.
 */
export function followKeys(
  ranges: readonly KeyRange[],
  signal: AbortSignal,
  onChange: (key?: string) => void,
  onError: (error: unknown) => void,
): void {
  const follow = async (range: KeyRange, visible: AbortSignal) => {
    let [bytes, endMs] = [0, 0];
    for await (const { events } of watch(range, 0, visible)) {
      // The first batch has no events. What happened before it is unknown.
      if (endMs === 0) onChange();
      if (performance.now() > endMs) [bytes, endMs] = [0, performance.now() + budget.intervalMs];
      for (const { key, value, version } of events) {
        if (version <= 1) onChange(key);
        bytes += key.length + value.length;
      }
      if (bytes > budget.bytes) break;
    }
    await pause(remainingMs(endMs), visible);
  };
  const poll = (visible: AbortSignal) => pause(budget.intervalMs, visible).then(() => onChange());
  if (ranges.length > watchesMax) void whileVisible(signal, poll, onError);
  else for (const range of ranges) void whileVisible(signal, (visible) => follow(range, visible), onError);
}
