/** The signals that request the termination of a process. */
import { openLibcSync } from "../libc.ts";
import { readOrEmpty } from "./reservation-limit.ts";
import { consoleSignals, stopSignals } from "./stop-signals.ts";

/** Their numbers are the same on all POSIX systems. */
const numbers = { SIGHUP: 1, SIGINT: 2, SIGQUIT: 3, SIGTERM: 15 } as const;
type PosixSignal = keyof typeof numbers;

/** SIG_IGN in <signal.h>. */
const ignore = 1n;
/** More than any system needs for `struct sigaction`, which starts with the handler. */
const actionBytes = 256;

/**
 * Returns a test for the signals that the parent has ignored, for example with `nohup`. Its result is
 * undefined if the system does not reveal them.
 */
function readIgnored(): (signal: number) => boolean | undefined {
  const mask = /^SigIgn:\s+(\w+)/m.exec(readOrEmpty("/proc/self/status"))?.[1];
  if (mask !== undefined) return (signal) => ((BigInt(`0x${mask}`) >> BigInt(signal - 1)) & 1n) === 1n;

  // Node has given every signal its default action before it runs any script.
  const isNode = !("bun" in process.versions || "deno" in process.versions);
  if (isNode) return () => false;

  // macOS has no /proc.
  const libc = openLibcSync({ sigaction: { parameters: ["i32", "u64", "buffer"], result: "i32" } });
  return (signal) => {
    const action = Buffer.alloc(actionBytes);
    const isRead = libc?.sigaction(signal, 0, action) === 0;
    return isRead ? action.readBigUInt64LE() === ignore : undefined;
  };
}

function fatalPosixSignals(): PosixSignal[] {
  const isIgnored = readIgnored();
  // A Go binary keeps ignoring only these two. If in doubt, `nohup` must keep its effect.
  const staysIgnored: Partial<Record<PosixSignal, boolean>> = {
    SIGHUP: isIgnored(numbers.SIGHUP) ?? true,
    SIGINT: isIgnored(numbers.SIGINT) ?? false,
  };
  return (Object.keys(numbers) as PosixSignal[]).filter((signal) => !staysIgnored[signal]);
}

/** Omits the signals that were ignored at startup, because a listener would make them effective again. */
export const fatalSignals: readonly NodeJS.Signals[] =
  process.platform === "win32" ? stopSignals : fatalPosixSignals();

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
    if (process.listenerCount(signal) > 0) return;
    process.kill(process.pid, consoleSignals.includes(signal) ? "SIGTERM" : signal);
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
      if (!hasOtherListener) process.exit(128 + numbers[signal as PosixSignal]);
    });
  }
}
