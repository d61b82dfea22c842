/** The polling function of all tests. It has no imports, so that it also runs in a browser. */

export interface PollOptions {
  /** Default: 60 s, which is enough on a loaded host. */
  readonly timeoutMs?: number;
  /** The pause between attempts. By default it grows from 1 ms to 10 ms, or to 150 ms with `retryOnError`. */
  readonly intervalMs?: number;
  /** Treats an exception like `false`. By default an exception, such as a failed assertion, ends the wait. */
  readonly retryOnError?: boolean;
}

/** For a condition that calls servers while they start, restart or elect a leader. */
export const despiteErrors = { retryOnError: true, timeoutMs: 90_000 } as const;

// Captured on import, so that polling continues while a test replaces the timers.
const { setTimeout: setRealTimeout } = globalThis;
const realNowMs = performance.now.bind(performance);

/**
 * Polls until `condition` is true.
 * @throws Error after the timeout, with `what` and the last exception that was retried.
 */
export function eventually(
  what: string,
  condition: () => boolean | Promise<boolean>,
  options?: PollOptions,
): Promise<void>;
/** Repeats `attempt` until it neither throws nor returns `false`, and returns its result. */
export function eventually<T>(
  what: string,
  attempt: () => Promise<T>,
  options: PollOptions & { readonly retryOnError: true },
): Promise<T>;
export async function eventually(
  what: string,
  attempt: () => unknown,
  { timeoutMs = 60_000, intervalMs, retryOnError = false }: PollOptions = {},
): Promise<unknown> {
  const deadlineMs = realNowMs() + timeoutMs;
  // Attempts that can fail usually call a server or start a process, which takes CPU time from the servers.
  const backoffMsMax = retryOnError ? 150 : 10;
  let lastError = "";

  for (let backoffMs = 1; ; backoffMs = Math.min(2 * backoffMs, backoffMsMax)) {
    try {
      const result = await attempt();
      if (result !== false) return result;
    } catch (error) {
      if (!retryOnError) throw error;
      lastError = `: ${error}`;
    }

    if (realNowMs() > deadlineMs) throw new Error(`timed out waiting: ${what}${lastError}`);
    await new Promise((resolve) => setRealTimeout(resolve, intervalMs ?? backoffMs));
  }
}
