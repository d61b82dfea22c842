/** The flags of `etclite run` and `etclite dev`. */
import { ConfigError } from "../../config/config.ts";
import { localMembersMax } from "../../embed/local-cluster.ts";
import { type Flag, FlagError, type FlagValues } from "../../lib/command-line/flags.ts";
import { createLogger, type Logger, logLevels, parseLogLevel } from "../../lib/logger.ts";
import { localZone, preciseWallMs } from "../../runtime/wall-clock.ts";

export const localFlags: readonly Flag[] = [
  {
    name: "members",
    kind: "int",
    default: 1n,
    usage: `number of cluster members (at most ${localMembersMax})`,
  },
  {
    name: "log-level",
    kind: "string",
    default: "error",
    usage: "minimum level of server log messages to print, such as info",
    choices: logLevels,
  },
];

export const dataDirFlag: Flag = {
  name: "data-dir",
  kind: "string",
  default: "",
  usage: "persist data in this directory; a later run can increase --members",
};

export interface LocalSettings {
  readonly members: number;
  readonly logger: Logger;
}

/**
 * Validates the flags and creates a logger that passes each line to `write`.
 * @throws ConfigError if a flag value is invalid.
 */
export function localSettings(flags: FlagValues, write: (line: string) => void): LocalSettings {
  const members = Number(flags.int("members"));
  if (members < 1 || members > localMembersMax)
    throw new ConfigError(`--members is ${members}, but must be between 1 and ${localMembersMax}`);
  const level = parseLogLevel(flags.string("log-level"));
  if (level === undefined) {
    const known = logLevels.join(", ");
    throw new ConfigError(
      `--log-level is ${JSON.stringify(flags.string("log-level"))}, but must be one of ${known}`,
    );
  }
  const sink = { write: (line: string) => write(line) };
  const logger = createLogger({
    sink,
    wallMs: preciseWallMs,
    zone: localZone,
    level,
    format: "console",
    caller: "server",
  });
  return { members, logger };
}

/** Returns the message of a configuration or system error, and the stack trace of any other error. */
export const describeError = (error: unknown): string =>
  error instanceof ConfigError ||
  error instanceof FlagError ||
  (error as { code?: string }).code !== undefined
    ? (error as Error).message
    : String((error as Error).stack ?? error);
