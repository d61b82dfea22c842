import { messageOf } from "../lib/caught.ts";
import { createLogger, type Logger, type LogLevel, type LogSink, silentLogger } from "../lib/logger.ts";
import type { Problem, ProblemKind } from "../lib/problems.ts";
import { preciseWallMs } from "../runtime/wall-clock.ts";

/** The logger of an embedded server, which passes each line to the application's `onLog`, if there is one. */
export function callbackLogger(onLog: ((line: string) => void) | undefined, level: LogLevel): Logger {
  if (!onLog) return silentLogger;
  return createLogger({
    sink: callbackSink(onLog),
    wallMs: preciseWallMs,
    level,
    caller: "server",
  });
}

/**
 * The server logs while it applies entries, where an error is fatal. So an error of `onLog` only loses the
 * line, and the first is printed.
 */
function callbackSink(onLog: (line: string) => void): LogSink {
  let hasFailed = false;

  return {
    write(line) {
      try {
        onLog(line);
      } catch (error) {
        if (hasFailed) return;
        hasFailed = true;
        // biome-ignore lint/suspicious/noConsole: the application's own destination has failed.
        console.error(`etclite: onLog has thrown, so log lines are lost: ${messageOf(error)}`);
      }
    },
  };
}

/**
 * Returns a function that prints the first loss or repair of the store in `dataDir`, or undefined if `logger`
 * passes those to an `onLog`.
 */
export function recoveryPrinter(logger: Logger, dataDir: string): ((text: string) => void) | undefined {
  if (logger !== silentLogger) return undefined;

  let hasPrinted = false;
  return (text) => {
    if (hasPrinted) return;
    hasPrinted = true;
    // biome-ignore lint/suspicious/noConsole: the application has given no other destination.
    console.error(`etclite: the store in ${dataDir} ${text}`);
  };
}

/** The kinds of problem with which a requested protection is not in effect. */
const printedKinds: ReadonlySet<string> = new Set<ProblemKind>([
  "configuration",
  "backup",
  "audit-log",
  "witness",
]);

/**
 * Returns a function that prints each mistaken setting of the store, and its first problem of each other kind
 * in `printedKinds`. If `logger` has an `onLog`, they go there.
 */
export function problemPrinter(logger: Logger, dataDir: string): (problems: readonly Problem[]) => void {
  const printed = new Set<string>();

  return (problems) => {
    for (const { kind, text, remedy } of problems) {
      const key = kind === "configuration" ? text : kind;
      if (!printedKinds.has(kind) || printed.has(key)) continue;
      printed.add(key);

      if (logger !== silentLogger)
        logger.warn("a requested setting is not in effect", { problem: text, remedy });
      // biome-ignore lint/suspicious/noConsole: the application has given no other destination.
      else console.error(`etclite: the store in ${dataDir} has a problem: ${text} (${remedy})`);
    }
  };
}

/**
 * The default of `onFatal`. It does not depend on `onLog`, so that no server stops silently. It prints only
 * the message, because the properties of an S3 library's error can hold credentials.
 */
export function printFatal(error: Error): void {
  // biome-ignore lint/suspicious/noConsole: the application has given no other destination.
  console.error(`etclite: an embedded server has stopped: ${error.message}`);
}
