/** Keeps what the page shows up to date. */
import { childController, pause, remainingMs, repeat } from "../client/waiting.ts";
import { loginRequired, requiresLogin } from "./api.ts";
import { type KeyRange, watch } from "./store.ts";

/**
 * Runs `step` whenever the page is visible, until `signal` aborts, and repeats it with backoff when it ends.
 * A hidden page causes no traffic, and holds none of the six connections that a browser allows over HTTP/1.1.
 * An invalid token ends the loop, because the view is recreated after the login.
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

/**
 * A watch delivers values too. After this many bytes it pauses for the rest of the interval, to spare a slow
 * or metered link.
 */
const budget = { bytes: 200_000, intervalMs: 10_000 } as const;
/** Without WebSockets, each watch needs a connection. More ranges than this are polled. */
const watchesMax = 3;

/**
 * Calls `onChange` with each key that is created or deleted in `ranges`, or without a key when any key may
 * have been. Runs until `signal` aborts.
 */
export function followKeys(
  ranges: readonly KeyRange[],
  signal: AbortSignal,
  onChange: (key?: string) => void,
  onError: (error: unknown) => void,
): void {
  if (ranges.length > watchesMax) {
    const poll = (visible: AbortSignal) => pause(budget.intervalMs, visible).then(() => onChange());
    void whileVisible(signal, poll, onError);
    return;
  }

  for (const range of ranges) {
    void whileVisible(signal, (visible) => watchWithinBudget(range, visible, onChange), onError);
  }
}

/** Watches until the budget of an interval is spent, and resolves when that interval ends. */
async function watchWithinBudget(
  range: KeyRange,
  signal: AbortSignal,
  onChange: (key?: string) => void,
): Promise<void> {
  let spentBytes = 0;
  let intervalEndMs = 0;

  for await (const { events } of watch(range, 0, signal)) {
    // The first batch has no events. What happened before it is unknown.
    const isFirstBatch = intervalEndMs === 0;
    if (isFirstBatch) onChange();

    if (performance.now() > intervalEndMs) {
      spentBytes = 0;
      intervalEndMs = performance.now() + budget.intervalMs;
    }

    for (const { key, value, version } of events) {
      const isCreatedOrDeleted = version <= 1;
      if (isCreatedOrDeleted) onChange(key);
      spentBytes += key.length + value.length;
    }
    if (spentBytes > budget.bytes) break;
  }

  await pause(remainingMs(intervalEndMs), signal);
}
