/** The server log of the binary. Neither a request nor the exit waits for its reader without a limit. */
import type { LoggingSettings } from "../config/config.ts";
import { createLogger, type RootLogger } from "../lib/logger.ts";
import { waitAtMost } from "../lib/wait-at-most.ts";
import { type LogOutput, openLogOutput } from "../runtime/logs/log-output.ts";
import { systemClock } from "../runtime/system-clock.ts";
import { openLocalZone, preciseWallMs } from "../runtime/wall-clock.ts";

/** A write cannot be canceled, so the last lines must not wait behind a large one. This is a pipe's page. */
const slowBatchBytes = 4096;
/** How long the exit waits for all lines. */
const backlogMs = 2_000;
/** How long it then waits for the last ones. */
const lastLinesMs = 3_000;

export interface ServerLog {
  readonly logger: RootLogger;
  readonly output: Pick<LogOutput, "flush" | "flushSync">;
  /**
   * Resolves within 5 s. A slow reader gets the fatal errors and the last lines, and not the earlier ones.
   */
  close(): Promise<void>;
}

/** @throws Error with etcd's message if an output cannot be opened. */
export async function openServerLog({
  level,
  format,
  outputs,
  rotation,
}: LoggingSettings): Promise<ServerLog> {
  const onDropped = (lines: number) => logger.warn("dropped log lines", { lines });
  const output = await openLogOutput(outputs, { onDropped, rotation, slowBatchBytes });
  const logger = createLogger({
    sink: output,
    wallMs: preciseWallMs,
    zone: await openLocalZone(),
    clock: systemClock,
    level,
    format,
    caller: "server",
  });

  const close = async () => {
    await waitAtMost(systemClock, backlogMs, output.flush());
    output.dropBacklog();
    await output.close(lastLinesMs);
  };
  return { logger, output, close };
}
