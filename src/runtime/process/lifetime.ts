/**
 * Decides how long a server keeps its process alive. The clock's timers are unreferenced, so whatever waits
 * for a server must hold the process.
 */
import { timerMsMax } from "../../lib/sleep.ts";

/** The application's tests may replace the globals later, with timers that hold nothing. */
const startInterval = setInterval;
const stopInterval = clearInterval;

const endListeners = new Set<() => void>();
/** Exists only to be referenced. */
let timer: NodeJS.Timeout | undefined;
let holdCount = 0;
/** Whether the process has been held since the last `beforeExit` event. */
let wasHeld = true;

/** Keeps the process, or this worker thread, alive. Call the returned function once to release the hold. */
export function holdProcess(): () => void {
  wasHeld = true;
  holdCount++;
  updateTimer();
  return releaseHold;
}

function releaseHold(): void {
  holdCount--;
  updateTimer();
}

/** While a server is open, its calls reuse the timer. A new one for each would cost 7 us on Deno. */
function updateTimer(): void {
  if (holdCount > 0) {
    timer ??= startInterval(() => {}, timerMsMax);
    timer.ref();
  } else if (endListeners.size > 0) {
    timer?.unref();
  } else {
    stopInterval(timer);
    timer = undefined;
  }
}

/**
 * Calls `listener` when the process is about to end by itself, after the application's `beforeExit` handlers
 * have finished their work. The listener may hold the process, and must remove itself by calling the
 * returned function once. It is not called after `process.exit`, a signal or an uncaught error, nor in a
 * worker thread on Deno, which has no such event.
 */
export function beforeProcessEnds(listener: () => void): () => void {
  // `bun --hot` emits the event whenever the process is idle, and then keeps it for the next reload.
  if (process.execArgv.includes("--hot")) return holdProcess();

  // All share one handler, because runtimes warn about more than ten.
  if (endListeners.size === 0) process.on("beforeExit", onBeforeExit);
  endListeners.add(listener);

  return () => {
    endListeners.delete(listener);
    if (endListeners.size === 0) process.off("beforeExit", onBeforeExit);
    updateTimer();
  };
}

/**
 * Another handler of this event may call a server, at once or later, so one event does not show that the
 * process ends. The immediate makes the runtime emit it again, until no hold has followed the previous one.
 */
function onBeforeExit(): void {
  const wasIdle = !wasHeld;
  wasHeld = false;

  setImmediate(() => {
    // The handlers after this one have run by now.
    const isEnding = wasIdle && !wasHeld;
    if (!isEnding) return;

    for (const listener of [...endListeners]) listener();
  });
}
