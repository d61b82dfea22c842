/**
 * Loads a `Config` from arguments, environment and configuration file. Flags take precedence over the
 * environment, and a file replaces both. This module neither reads a clock nor prints: messages are returned
 * as notices.
 */

import { errnoMessage } from "../lib/errno-message.ts";
import { type AssembleOptions, assembleConfig } from "./assemble.ts";
import { bitnamiVariables } from "./bitnami.ts";
import { UnsetAdvertiseClientUrls } from "./check.ts";
import {
  adviceOn,
  type CommandLine,
  configFileAdvice,
  looksLikeConfigFile,
  put,
  readCommandLine,
} from "./command-line.ts";
import {
  type Config,
  ConfigError,
  entries,
  type FieldName,
  type LoggingSettings,
  type Notice,
  options,
  withLocation,
} from "./config.ts";
import { displacedSettings } from "./displaced-settings.ts";
import {
  configFileVariable,
  type Environment,
  type FromEnvironment,
  misspelledVariables,
  readEnvironment,
  ShadowedVariable,
  variablesInUse,
} from "./environment.ts";
import { UsageError } from "./go-flags.ts";
import {
  ignoredNotice,
  invalidValueMessage,
  mayIgnoreValue,
  removedMessage,
  unappliedValue,
  unusedSetting,
} from "./ignored-settings.ts";
import { type HasData, keepLiteralDirs } from "./literal-dirs.ts";
import { variableOf } from "./option.ts";
import type { Plain } from "./parse-value.ts";
import { redactArgs, redactMessage } from "./redact.ts";
import { currentFlagName, type LegacySetting, replacedFlags, replacedMessage } from "./removed-flags.ts";

export interface ConfigSources {
  /** The command-line arguments, without the executable's name. */
  readonly args: readonly string[];
  readonly env: Environment;
  /** Reads a file as text. Fails as `readText` does. */
  readonly readFile: (path: string) => string | Promise<string>;
  readonly defaultHost?: () => string | undefined;
  readonly hasData?: HasData;
  /** The variables for the references in a configuration file, if they are not those of `env`. */
  readonly fileVariables?: Environment;
  /**
   * If set, only these settings of a configuration file need their variables. An operator's shell lacks those
   * of the service.
   */
  readonly uses?: readonly FieldName[] | undefined;
  /** By default, as in etcd, it is an error to set both a flag and its variable. */
  readonly flagsOverrideVariables?: boolean;
  /** If set, the flags and variables of all other settings are parsed, and then ignored. */
  readonly only?: readonly FieldName[] | undefined;
}

export type Loaded =
  | { readonly kind: "help" }
  | { readonly kind: "version" }
  /** The command line is invalid: print the message and the usage to stderr, and exit with status 2. */
  | { readonly kind: "usage"; readonly message: string; readonly advice: string | undefined }
  /** The configuration is invalid: log the notices and exit. */
  | {
      readonly kind: "invalid";
      readonly exitStatus: number;
      readonly notices: readonly Notice[];
      readonly logging: LoggingSettings | undefined;
    }
  | { readonly kind: "config"; readonly config: Config; readonly notices: readonly Notice[] };

/**
 * Loads the configuration. Usage errors and invalid settings are returned as a `Loaded` variant, not thrown.
 */
export async function loadConfig(sources: ConfigSources): Promise<Loaded> {
  let line: CommandLine;
  try {
    line = readCommandLine(sources.args);
  } catch (cause) {
    if (!(cause instanceof UsageError)) throw cause;
    return {
      kind: "usage",
      message: redactMessage(cause.message, sources.args),
      advice: adviceOn(cause, sources.args),
    };
  }
  if (line.help) return { kind: "help" };
  const notices: Notice[] = [];
  let logging: LoggingSettings | undefined;
  try {
    if (line.rest.length > 0) {
      const stray = redactArgs(sources.args).at(-line.rest.length);
      const isFile = line.given.has("config") || looksLikeConfigFile(line.rest[0]!);
      throw new ConfigError(
        `${JSON.stringify(stray)} is not a valid flag${isFile ? `; ${configFileAdvice}` : ""}`,
      );
    }
    if (line.version) return { kind: "version" };
    const config = await fromSources(sources, line, notices, (resolved) => {
      logging = resolved;
    });
    return { kind: "config", config, notices };
  } catch (cause) {
    if (!(cause instanceof ConfigError)) throw cause;
    return {
      kind: "invalid",
      exitStatus: cause.exitStatus,
      notices: failureNotices(cause, notices),
      logging,
    };
  }
}

async function fromSources(
  sources: ConfigSources,
  line: CommandLine,
  notices: Notice[],
  onLogging: (logging: LoggingSettings) => void,
): Promise<Config> {
  const { env, defaultHost } = sources;
  const shared = {
    notices,
    onLogging,
    bitnamiVariables: bitnamiVariables.filter((name) => env[name]),
    ...(defaultHost && { defaultHost }),
  };
  const configFile = line.configFile === "" ? (env[configFileVariable] ?? "") : line.configFile;
  if (configFile !== "") return fromFile(configFile, sources, line, shared);

  // etcd accepts this flag of its early versions, and does not mention it.
  if (line.given.has("config")) notices.push(ignoredNotice(`--config has no effect: ${configFileAdvice}`));

  const variables = sources.flagsOverrideVariables ? withoutVariablesOf(line, env) : env;
  const fromEnv = readEnvironment(variables, line.given);
  notices.push(...fromEnv.notices);
  const old = new Map([...fromEnv.old, ...line.old]);
  for (const [name, setting] of old) {
    notices.push({ level: "warn", message: replacedMessage(name, setting) });
  }
  for (const [name, value] of line.removed)
    notices.push(ignoredNotice(removedMessage(`--${name}`, name), { setting: unusedSetting(name, value) }));

  const values = await finishAll(withLegacy(old.values(), [...fromEnv.values, ...line.values]));
  const explicit = new Set([...line.given, ...fromEnv.given].map(currentFlagName));
  for (const [field, { flag }] of entries) {
    if (sources.only === undefined || sources.only.includes(field)) continue;
    values.delete(field);
    explicit.delete(flag);
  }
  return assembleLeniently({ ...shared, values, explicit }, variablesByField(fromEnv, line));
}

async function fromFile(
  configFile: string,
  sources: ConfigSources,
  line: CommandLine,
  shared: Omit<AssembleOptions, "values" | "explicit">,
): Promise<Config> {
  const { env, fileVariables: variables = env, uses, hasData } = sources;
  const { notices } = shared;

  // Imported lazily: most members run without a file, and the YAML parser is slow to load.
  const { readYamlSettings } = await import("./yaml-file.ts");
  const file = readYamlSettings(await readConfigFile(sources, configFile), configFile, { variables, uses });
  const unused = Object.fromEntries(Object.entries(env).filter(([name]) => !file.usedVariables.has(name)));
  notices.push(
    ...configFileNotices(configFile, line, unused),
    ...misspelledVariables(unused),
    ...file.notices,
  );

  const { given, locations, isPartial } = file;
  const displaced = displacedSettings(line, unused);
  const values = hasData ? await keepLiteralDirs(file, hasData, notices) : file.values;
  const assemble = (chosen: ReadonlyMap<FieldName, unknown>): Config =>
    assembleLeniently(
      { ...shared, values: chosen, explicit: new Set(given), configFile, locations, displaced },
      locations,
    );
  try {
    return assemble(values);
  } catch (cause) {
    if (!isPartial || !(cause instanceof ConfigError)) throw withLocation(cause, locations);
  }

  // Another setting may need one that was left out.
  try {
    return assemble(new Map([...values].filter(([field]) => uses!.includes(field))));
  } catch (cause) {
    throw withLocation(cause, locations);
  }
}

function withoutVariablesOf({ given }: CommandLine, env: Environment): Environment {
  const overridden = new Set([...given].map(variableOf));
  return Object.fromEntries(Object.entries(env).filter(([name]) => !overridden.has(name)));
}

/**
 * The variable or key that gave each setting its value. Flags are absent, because no etcd ignores an invalid
 * flag.
 */
type ValueSources = Readonly<Partial<Record<FieldName, string>>>;

/**
 * Assembles the configuration, without the variables and keys whose values are well-formed but out of range,
 * if `mayIgnoreValue` allows that.
 */
function assembleLeniently(input: AssembleOptions, sources: ValueSources): Config {
  const { notices } = input;
  const earlierNoticeCount = notices.length;
  try {
    return assembleConfig(input);
  } catch (cause) {
    // If two settings conflict, each value is valid, and only the operator can choose between them.
    if (!(cause instanceof ConfigError) || cause.settings.length !== 1) throw cause;

    const field = cause.settings[0]!;
    const source = sources[field];
    if (source === undefined || !input.values.has(field)) throw cause;

    const hasBackup = Boolean(input.values.get("backupTo"));
    const text = String(input.values.get(field));
    const isBitnamis = bitnamiVariables.includes(source);
    if (!mayIgnoreValue(field, text, hasBackup) && !isBitnamis) throw cause;

    notices.splice(earlierNoticeCount);
    const own = isBitnamis ? undefined : unappliedValue(field, text);
    notices.push(ignoredNotice(invalidValueMessage(source, cause.message), { own }));

    const values = new Map(input.values);
    values.delete(field);
    const explicit = new Set(input.explicit);
    explicit.delete(options[field].flag);
    return assembleLeniently({ ...input, values, explicit }, sources);
  }
}

/** Follows the precedence of `withLegacy`. */
function variablesByField(fromEnv: FromEnvironment, line: CommandLine): ValueSources {
  const variables: Partial<Record<FieldName, string>> = {};
  for (const [variable, { replacement }] of fromEnv.old) variables[replacement.field] = variable;
  for (const { replacement } of line.old.values()) delete variables[replacement.field];
  for (const field of fromEnv.values.keys()) variables[field] = variableOf(options[field].flag);
  for (const field of line.values.keys()) delete variables[field];
  return variables;
}

/**
 * Legacy flags are applied first, so that a current flag overrides the one it replaces. Feature gates
 * accumulate.
 */
function withLegacy(
  old: Iterable<LegacySetting>,
  current: readonly (readonly [FieldName, Plain])[],
): Map<FieldName, Plain> {
  const values = new Map<FieldName, Plain>();
  for (const { replacement, value } of old) put(values, replacement.field, replacement.translate(value));
  for (const [field, value] of current) put(values, field, value);
  return values;
}

async function finishAll(plain: ReadonlyMap<FieldName, Plain>): Promise<Map<FieldName, unknown>> {
  const { finishValue } = await import("./schema.ts");
  return new Map([...plain].map(([field, value]) => [field, finishValue(options[field].kind, value)]));
}

async function readConfigFile({ readFile }: ConfigSources, path: string): Promise<string> {
  try {
    return await readFile(path);
  } catch (cause) {
    throw new ConfigError(`open ${path}: ${errnoMessage(cause)}`);
  }
}

/**
 * Returns the notices about the configuration file, with a warning that lists the flags and variables that
 * are now ignored, because that is easy to overlook.
 */
function configFileNotices(path: string, line: CommandLine, env: Environment): Notice[] {
  const message =
    "loaded server configuration, other configuration command line flags and environment variables " +
    "will be ignored if provided";
  const loaded: Notice = { level: "info", message, fields: { path } };
  const settings = [...entries.map(([, { flag }]) => flag), ...replacedFlags];
  const flags = [...settings.filter((flag) => line.given.has(flag)), ...line.removed.keys()];
  const variables = variablesInUse(env);
  if (flags.length === 0 && variables.length === 0) return [loaded];
  const ignored: Notice = {
    level: "warn",
    message: "flags and environment variables are ignored because there is a configuration file",
    fields: { path, flags: flags.map((flag) => `--${flag}`), "environment-variables": variables },
  };
  return [loaded, ignored];
}

function failureNotices(cause: ConfigError, notices: readonly Notice[]): Notice[] {
  if (cause instanceof ShadowedVariable) return [...cause.notices];
  const fields = { error: redactMessage(cause.message, []) };
  const words: Notice[] = [{ level: "warn", message: "failed to verify flags", fields }];
  if (cause instanceof UnsetAdvertiseClientUrls) {
    words.push({ level: "warn", message: "advertise client URLs are not set", fields });
  }
  return [...notices, ...words];
}
