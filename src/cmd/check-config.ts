/**
 * `etclite check-config`: validates the server's flags, variables and configuration file without starting a
 * server.
 */

import { targetKindOf } from "../backup/open-target.ts";
import { type Config, entries, type Notice } from "../config/config.ts";
import { hostSources } from "../config/host-sources.ts";
import { type ConfigSources, loadConfig } from "../config/load.ts";
import { messageOf } from "../lib/caught.ts";
import { literalSecretOf, variableIn } from "../server/auth/preshared-token.ts";
import type { CommandOutput } from "./flags/command.ts";

const help = `Check a server configuration without starting a server.

Usage:
  etclite check-config --config-file FILE
  etclite check-config [server flags]

Reads ETCD_* variables as the server does. Exits with status 1 if a setting is invalid, unknown or removed.
Does not open the files, directories or ports that the settings name.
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

  const problems = new Set(loaded.kind === "config" ? problemsAtStart(loaded.config, env) : []);
  for (const notice of loaded.notices) {
    const problem = problemOf(notice);
    if (problem !== undefined) problems.add(problem);
    else if (notice.level === "warn") err(`Warning: ${textOf(notice)}\n`);
  }

  for (const problem of problems) err(`Error: ${problem}\n`);
  if (loaded.kind === "invalid" || problems.size > 0) return 1;

  out("The configuration is valid.\n");
  return 0;
}

/** Repeats the checks of a start that open nothing, and that the loader leaves to the user of a setting. */
function problemsAtStart({ authToken, backupTo }: Config, env: ConfigSources["env"]): string[] {
  const variable = variableIn(authToken);
  const isLiteral = !/^$|^(simple|jwt)(,|$)|^file:./.test(authToken);
  const isKnown = variable === undefined || Boolean(env[variable]);
  const checks = [
    () => isLiteral && isKnown && literalSecretOf(authToken, env),
    () => backupTo !== "" && targetKindOf(backupTo),
  ];

  return checks.flatMap((check) => {
    try {
      check();
      return [];
    } catch (error) {
      return [messageOf(error)];
    }
  });
}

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
