import { createLogger, type Logger, type LogLevel } from "../../lib/logger.ts";
import { localZone } from "../../runtime/wall-clock.ts";
import type { CommandOutput } from "../flags/command.ts";

/** Creates a logger in etcdutl's format: human-readable, with timestamps in whole seconds. */
export function loggerTo(output: CommandOutput, level: LogLevel = "info"): Logger {
  const sink = { write: (line: string) => output.err(line.replace(/^(\S+?)\.\d+/, "$1")) };
  return createLogger({
    sink,
    level,
    wallMs: () => Date.now(),
    zone: localZone,
    format: "console",
    caller: "etcdutl",
  });
}
