/**
 * `etclite check-config`: validates the server's flags, variables and configuration file without starting a
 * server.
 */

import { checkFirstStart } from "../config/bootstrap.ts";
import { type Config, entries, type Notice, withLocation } from "../config/config.ts";
import { hostSources } from "../config/host-sources.ts";
import { type ConfigSources, loadConfig } from "../config/load.ts";
import { messageOf } from "../lib/caught.ts";
import { type Logger, silentLogger } from "../lib/logger.ts";
import { checkStart } from "../member/start-checks.ts";
import type { CommandOutput } from "./flags/command.ts";

const help = `Check a server configuration without starting a server.

Usage:
  etclite check-config --config-file FILE
  etclite check-config [server flags]

Reads ETCD_* variables as the server does. Exits with status 1 if a setting is invalid, unknown, removed or
ignored. Warns about what prevents only a member's first start.
Reads the files of --seed-file, but opens no other file, directory or port that the settings name.
`;

/** Resolves to the exit status: 1 if a setting is invalid or ignored, 2 for an invalid command line. */
export async function checkConfig(
  args: readonly string[],
  env: ConfigSources["env"],
  { out, err }: CommandOutput,
): Promise<number> {
  // Whoever checks a file may not know its secret.
  const uses = entries.map(([field]) => field).filter((field) => field !== "authToken");
  const loaded = await loadConfig({ ...hostSources, args, env, uses });
  if (loaded.kind === "help" || loaded.kind === "version") {
    out(help);
    return 0;
  }

  if (loaded.kind === "usage") {
    err(`${loaded.message}\n${loaded.advice === undefined ? "" : `${loaded.advice}\n`}`);
    return 2;
  }

  const warn = (text: string): void => err(`Warning: ${text}\n`);
  const problems = new Set(loaded.kind === "config" ? await problemsAtStart(loaded.config, env, warn) : []);
  for (const notice of loaded.notices) {
    const problem = problemOf(notice);
    if (problem !== undefined) problems.add(problem);
    else if (notice.level === "warn") warn(textOf(notice));
  }

  if (loaded.kind === "config") {
    const { config } = loaded;
    await checkFirstStart(config).catch((error: unknown) =>
      warn(`a member without data does not start: ${describe(error, config)}`),
    );
  }

  for (const problem of problems) err(`Error: ${problem}\n`);
  if (loaded.kind === "invalid" || problems.size > 0) return 1;

  out("The configuration is valid.\n");
  return 0;
}

/**
 * Returns why no member could start, or why the seed is invalid. The cause of some errors is only in the
 * lines that a start logs.
 */
async function problemsAtStart(
  config: Config,
  env: ConfigSources["env"],
  warn: (text: string) => void,
): Promise<string[]> {
  const problems: string[] = [];
  const logger: Logger = {
    ...silentLogger,
    at: () => logger,
    error: (message, fields = {}) => problems.push(`${message} (${Object.values(fields).join(", ")})`),
  };

  const report = (error: unknown) => problems.push(describe(error, config));
  await checkStart(config, env, logger).catch(report);

  if (config.seedFile.length > 0) {
    const { readSeed } = await import("../member/seed/read-seed.ts");
    await readSeed(config, env).then(({ warnings }) => warnings.forEach(warn), report);
  }
  return problems;
}

const describe = (error: unknown, { locations }: Config): string => messageOf(withLocation(error, locations));

/** Returns the text of a notice about an ignored or invalid setting. */
function problemOf(notice: Notice): string | undefined {
  if (notice.ignored !== undefined) return notice.ignored.text;

  const error = notice.fields?.["error"];
  if (error !== undefined) return String(error);

  return notice.level === "fatal" ? textOf(notice) : undefined;
}

function textOf({ message, fields = {} }: Notice): string {
  const details = Object.values(fields).flat();
  return details.length === 0 ? message : `${message} (${details.join(", ")})`;
}
