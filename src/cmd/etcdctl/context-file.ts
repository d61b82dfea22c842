/** The configuration file, which holds named sets of flags (contexts) and the name of the current one. */

import { existsSync } from "node:fs";
import { join } from "node:path";
import type { Flag, FlagValues } from "../flags/flags.ts";
import type { ContextFile } from "./context-document.ts";
import { configVariable, variableOf } from "./environment.ts";
import { badArguments } from "./exit.ts";
import { credentialFlags } from "./global-flags.ts";
import type { CtlIo } from "./io.ts";

/**
 * For each flag, the other flags that override it: a context's value is ignored if one of them was given.
 * This avoids mixing two sets of credentials or two clusters.
 */
const replacedBy: Readonly<Record<string, readonly string[]>> = {
  "auth-jwt-token": ["user"],
  "cluster-secret-file": ["cacert"],
  "discovery-srv": ["endpoints"],
  password: ["user", "auth-jwt-token"],
  user: ["auth-jwt-token"],
};

/** Returns the file's path, whether or not it exists, or undefined if there is no home directory. */
export function contextPath({ env }: CtlIo): string | undefined {
  const named = env[configVariable];
  if (named) return named;
  const dir = env["XDG_CONFIG_HOME"] || (env["HOME"] && join(env["HOME"], ".config"));
  return dir ? join(dir, "etclite", "ctl.yaml") : undefined;
}

/**
 * The one key of a context that is not a flag: the configuration of a member on this host, whose membership
 * replaces `endpoints`.
 */
export const hostConfigKey = "config-file";

/**
 * Sets the flags that neither the command line nor an environment variable has set.
 * Resolves with the context's `config-file`, unless other endpoints were chosen.
 */
export async function applyContext(
  flags: FlagValues,
  known: readonly Flag[],
  io: CtlIo,
): Promise<string | undefined> {
  const requested = flags.string("context");
  const path = contextPath(io);
  if (path === undefined || !existsSync(path)) {
    checkFileIsOptional(path, requested, io);
    return undefined;
  }

  const file = await readContexts(path);
  const name = requested === "" ? file.current : requested;
  if (name === undefined) return undefined;

  const settings = file.contexts.get(name);
  if (settings === undefined) {
    const available = [...file.contexts.keys()].join(", ");
    return badArguments(`unknown context ${name || '""'} in ${path}; available: ${available}`);
  }

  // This must precede `setFlags`, because the flags that it sets also count as given.
  const hasOtherEndpoints = flags.isGiven("endpoints") || flags.isGiven("discovery-srv");
  const hasOwnCa = suppliesCa(settings, flags);

  const where = `context ${name} in ${path}`;
  const only = (isWanted: (key: string) => boolean) =>
    new Map([...settings].filter(([key]) => isWanted(key)));
  const credentials = only((key) => credentialFlags.includes(key));
  const others = only((key) => !credentials.has(key));
  setFlags(flags, known, others, where);

  // A variable outlasts the command for which it was set, as the current context does.
  const isChosen = requested !== "" && !io.env[variableOf("context")];
  const mayLeak = hasOtherEndpoints && !isChosen && suppliesSecret(credentials, flags);
  if (mayLeak && !(await reachesOwnServers(settings, hasOwnCa, { flags, io }))) {
    io.err(
      `not signing in with the context ${name}, which has other endpoints: to use its credentials here, pass --context ${name}\n`,
    );
  } else setFlags(flags, known, credentials, where);

  return hasOtherEndpoints ? undefined : settings.get(hostConfigKey);
}

type Settings = ReadonlyMap<string, string>;

const isOverridden = (name: string, flags: FlagValues): boolean =>
  [name, ...(replacedBy[name] ?? [])].some((one) => flags.isGiven(one));

const supplies = (settings: Settings, name: string, flags: FlagValues): boolean =>
  Boolean(settings.get(name)) && !isOverridden(name, flags);

const suppliesCa = (settings: Settings, flags: FlagValues): boolean =>
  supplies(settings, "cacert", flags) || supplies(settings, "cluster-secret-file", flags);

function suppliesSecret(settings: Settings, flags: FlagValues): boolean {
  if (supplies(settings, "password", flags) || supplies(settings, "auth-jwt-token", flags)) return true;

  const hasPassword = settings.get("user")?.includes(":") === true && !flags.isGiven("password");
  return hasPassword && supplies(settings, "user", flags);
}

async function reachesOwnServers(
  settings: Settings,
  hasOwnCa: boolean,
  call: { readonly flags: FlagValues; readonly io: CtlIo },
): Promise<boolean> {
  const namesServers = ["endpoints", "discovery-srv", hostConfigKey].some((key) => settings.get(key));
  if (!namesServers) return true;

  const { reachesOnly } = await import("./context-servers.ts");
  const { memberEndpoints } = await import("./connect.ts");

  const listed = settings.get("endpoints")?.split(",") ?? [];
  const members = await memberEndpoints({ ...call, hostConfigFile: settings.get(hostConfigKey) });
  const endpoints = [...listed, ...(members ?? [])];
  return reachesOnly({ endpoints, domain: settings.get("discovery-srv") ?? "", hasOwnCa }, call.flags);
}

/** @throws Exit if the user has named the missing file, or a context in it. */
function checkFileIsOptional(path: string | undefined, requested: string, io: CtlIo): void {
  if (io.env[configVariable]) badArguments(`${configVariable}: file not found: ${path}`);
  if (requested !== "") {
    badArguments(`unknown context ${requested}: context file not found: ${path ?? "no home directory"}`);
  }
}

/** `where` names the context in errors. */
function setFlags(
  flags: FlagValues,
  known: readonly Flag[],
  settings: ReadonlyMap<string, string>,
  where: string,
): void {
  // Compute this first, because flags set by the loop below also count as given.
  const overridden = new Set([...settings.keys()].filter((name) => isOverridden(name, flags)));

  for (const [name, value] of settings) {
    if (name === hostConfigKey) continue;

    const flag = known.find((one) => one.name === name && one.name !== "context");
    if (flag === undefined) badArguments(`${where}: unknown flag --${name}`);
    if (overridden.has(name)) continue;

    // --password replaces the password in NAME:PASSWORD.
    const isOnlyName = name === "user" && flags.isGiven("password");
    setFrom(flags, flag, isOnlyName ? value.replace(/:.*/s, "") : value, where);
  }
}

function setFrom(flags: FlagValues, flag: Flag, value: string, where: string): void {
  try {
    flags.set(flag, value);
  } catch (error) {
    badArguments(`${where}: ${(error as Error).message}`);
  }
}

/**
 * Reads and parses the context file.
 * @throws Exit if the file cannot be read or is malformed.
 */
export async function readContexts(path: string): Promise<ContextFile> {
  // Imported lazily, because the YAML parser is slow to load.
  const { readContextFile } = await import("./context-document.ts");
  return readContextFile(path).catch((error: Error) => badArguments(error.message));
}
