/** The signals that request the termination of a process. */
import { readOrEmpty } from "./reservation-limit.ts";

/** Their numbers are the same on all POSIX systems. */
const numbers = { SIGHUP: 1, SIGINT: 2, SIGQUIT: 3, SIGTERM: 15 } as const;
type FatalSignal = keyof typeof numbers;

/** Linux's mask of the signals that the parent has ignored, for example with `nohup`. */
const ignoredMask = BigInt(`0x${/^SigIgn:\s+(\w+)/m.exec(readOrEmpty("/proc/self/status"))?.[1] ?? 0}`);

function isFatal(signal: FatalSignal): boolean {
  if (process.platform === "win32") return signal !== "SIGQUIT";

  // A Go binary keeps ignoring only these two.
  const canBeIgnored = signal === "SIGHUP" || signal === "SIGINT";
  const isIgnored = ((ignoredMask >> BigInt(numbers[signal] - 1)) & 1n) === 1n;
  return !(canBeIgnored && isIgnored);
}

/** Omits the signals that were ignored at startup, because a listener would make them effective again. */
export const fatalSignals = (Object.keys(numbers) as FatalSignal[]).filter(isFatal);

/**
 * Gives the fatal signals their default action. That replaces an inherited ignored SIGTERM, and Bun's
 * handlers, which would reset a terminal that another process is using (see `exitProcess` in stdio.ts).
 */
export function resetFatalSignals(): void {
  // Node's handlers also restore the blocking mode of stdin.
  if (!("bun" in process.versions) || process.platform === "win32") return;

  const listener = (): void => {};
  for (const signal of fatalSignals) process.on(signal, listener).off(signal, listener);
}

/**
 * Calls `cleanUp` once: when the returned function is called, when the process exits, or on a fatal signal.
 * The signal then takes its usual effect.
 */
export function cleanUpAtEnd(cleanUp: () => void): () => void {
  let isDone = false;
  const finish = (): void => {
    if (isDone) return;
    isDone = true;
    cleanUp();
    process.off("exit", finish);
    for (const signal of fatalSignals) process.off(signal, interrupt);
  };
  const interrupt = (signal: NodeJS.Signals): void => {
    finish();
    if (process.listenerCount(signal) === 0) process.kill(process.pid, signal);
  };

  process.on("exit", finish);
  // A listener of `once` that ran earlier would no longer be counted.
  for (const signal of fatalSignals) process.prependListener(signal, interrupt);
  return finish;
}

/**
 * Linux discards a signal to process 1, such as a container's command, unless it has a handler. This makes
 * such a process exit instead, as a Go binary does, with the status that a shell reports for the signal. A
 * command that listens for the signal itself is unaffected.
 *
 * Call it before any other listener is added: a listener of `once` that ran earlier would no longer be
 * counted.
 */
export function exitOnSignalsAsProcessOne(): void {
  if (process.pid !== 1) return;

  for (const signal of fatalSignals) {
    process.on(signal, () => {
      const hasOtherListener = process.listenerCount(signal) > 1;
      if (!hasOtherListener) process.exit(128 + numbers[signal]);
    });
  }
}
