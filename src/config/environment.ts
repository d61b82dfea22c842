/** Parses `ETCD_*` environment variables into settings. */
import { goQuote } from "../lib/go-quote.ts";
import { put } from "./command-line.ts";
import { ConfigError, entries, type FieldName, fieldOfFlag, type Notice, options } from "./config.ts";
import {
  ignoredNotice,
  intendedFlag,
  invalidValueMessage,
  mayIgnoreValue,
  misspelledField,
  unappliedValue,
  unusedSetting,
} from "./ignored-settings.ts";
import { type Kind, variableOf } from "./option.ts";
import { expectationOf, type Plain, parseValue } from "./parse-value.ts";
import { redacted, redactValue } from "./redact.ts";
import {
  adviceFor,
  ignoredFlags,
  type LegacySetting,
  replacedFlags,
  settingReplacementOf,
} from "./removed-flags.ts";

export type Environment = Readonly<Record<string, string | undefined>>;

export interface FromEnvironment {
  readonly values: ReadonlyMap<FieldName, Plain>;
  /** Variables from older etcd versions that map to a replacement, by name. */
  readonly old: ReadonlyMap<string, LegacySetting>;
  /** Names of the flags set through variables. */
  readonly given: readonly string[];
  readonly notices: readonly Notice[];
}

const prefix = "ETCD_";
export const configFileVariable = variableOf("config-file");
const versionVariable = variableOf("version");

/**
 * Reads the variables. As in etcd, setting both a flag and its variable is an error, because the intent is
 * ambiguous.
 * @throws ConfigError if a value is invalid, or a variable is shadowed by a flag.
 */
export function readEnvironment(env: Environment, onCommandLine: ReadonlySet<string>): FromEnvironment {
  const values = new Map<FieldName, Plain>();
  const old = new Map<string, LegacySetting>();
  const notices = specialVariableNotices(env);
  const given: string[] = [];
  const errors: string[] = [];
  const hasBackup = onCommandLine.has("backup-to") || Boolean(env[variableOf("backup-to")]);

  const keep = (flag: string, value: Plain) => {
    const replacement = settingReplacementOf(flag);
    if (replacement === undefined) put(values, fieldOfFlag(flag)!, value);
    else old.set(variableOf(flag), { replacement, value });
  };

  for (const { flag, variable, text, value, problem } of parseVariables(env)) {
    if (problem !== undefined && mayIgnoreVariable(flag, text, hasBackup)) {
      const field = fieldOfFlag(flag);
      const own = field && unappliedValue(field, text);
      notices.push(ignoredNotice(invalidValueMessage(variable, problem), { own }));
      continue;
    }

    if (onCommandLine.has(flag)) throw new ShadowedVariable(variable, notices);
    if (text === "") continue;

    const displayed = redactValue(flag, text);
    if (problem !== undefined) {
      errors.push(`invalid value ${goQuote(displayed)} for ${variable}: ${problem}`);
      continue;
    }

    given.push(flag);
    const fields = { "variable-name": variable, "variable-value": displayed };
    notices.push({ level: "info", message: "recognized and used environment variable", fields });
    if (value !== undefined) keep(flag, value);
  }

  notices.push(...unknownVariables(env));
  if (errors.length > 0) throw new ConfigError(errors.join("; "));
  return { values, old, given, notices };
}

function specialVariableNotices(env: Environment): Notice[] {
  const value = env[versionVariable];
  if (!value) return [];

  const fields = { key: versionVariable, value };
  return [{ level: "warn", message: "cannot set special environment variable", fields }];
}

/**
 * Returns the variables that are set and correspond to a flag, with the parsed value or the reason why there
 * is none.
 */
function parseVariables(env: Environment) {
  return flagNames().flatMap((flag) => {
    const variable = variableOf(flag);
    const text = env[variable];
    if (text === undefined) return [];

    const field = fieldOfFlag(flag);
    const kind = field ? options[field].kind : settingReplacementOf(flag)?.kind;
    return [{ flag, variable, text, ...parseVariable(kind, text) }];
  });
}

function mayIgnoreVariable(flag: string, text: string, hasBackup: boolean): boolean {
  const field = fieldOfFlag(flag);

  // etcd 3.7 does not read the variable of a legacy flag.
  return field === undefined || mayIgnoreValue(field, text, hasBackup);
}

function parseVariable(
  kind: Kind | undefined,
  text: string,
): { value?: Plain | undefined; problem?: string } {
  if (kind === undefined || text === "") return {};

  try {
    return { value: parseValue(kind, text) };
  } catch (cause) {
    const expected = expectationOf(kind);
    return { problem: `${(cause as Error).message}${expected ? `; ${expected}` : ""}` };
  }
}

/** Both a flag and its environment variable are set. etcd exits immediately with this message. */
export class ShadowedVariable extends ConfigError {
  readonly variable: string;
  readonly notices: readonly Notice[];

  constructor(variable: string, before: readonly Notice[]) {
    const message =
      "conflicting environment variable is shadowed by corresponding command-line flag " +
      "(either unset environment variable or disable flag))";
    super(message);
    this.variable = variable;
    const fields = { "environment-variable": variable };
    this.notices = [...before, { level: "fatal", message, fields }];
  }
}

const flagNames = (): string[] =>
  [
    ...entries.map(([, option]) => option.flag),
    ...replacedFlags.filter(settingReplacementOf),
    ...ignoredFlags,
  ].sort();

/** The variables with which Bitnami's image requests a step of its entry point. */
const foreignAdvice: Readonly<Record<string, string>> = {
  ETCD_ROOT_PASSWORD:
    "no password is set from it: use ETCD_ENABLE_AUTHORIZATION and ETCD_ROOT_PASSWORD_FILE, or `etcdctl user add root` and `etcdctl auth enable`",
  ETCD_INIT_SNAPSHOT_FILENAME:
    "no snapshot is restored: run `etcdutl snapshot restore` before the first start",
};

function unknownVariables(env: Environment): Notice[] {
  const known = new Set([versionVariable, configFileVariable, ...flagNames().map(variableOf)]);
  return Object.keys(env)
    .filter((variable) => variable.startsWith(prefix) && !known.has(variable))
    .map((variable) => {
      const flag = variable.slice(prefix.length).toLowerCase().replaceAll("_", "-");
      const advice = foreignAdvice[variable] ?? adviceFor(flag) ?? suggestionFor(flag);
      // The value of an unknown variable may be a credential under a misspelled name.
      const fields = {
        "environment-variable": `${variable}=${redacted}`,
        ...(advice === undefined ? {} : { advice }),
      };
      const notice: Notice = { level: "warn", message: "unrecognized environment variable", fields };

      // Kubernetes and images define many ETCD_* variables that are no settings, such as ETCD_SERVICE_HOST.
      const value = env[variable];
      if (advice === undefined || !value) return notice;
      return {
        ...notice,
        ignored: { text: `${variable} has no effect: ${advice}`, setting: unusedSetting(flag, value) },
      };
    });
}

/** Reports the variables that misspell a setting of etclite's own. Beside a file, no others matter. */
export function misspelledVariables(env: Environment): Notice[] {
  const isMisspelling = ({ ignored }: Notice): boolean =>
    ignored?.setting !== undefined && misspelledField(ignored.setting, () => false) !== undefined;
  return unknownVariables(env).filter(isMisspelling);
}

function suggestionFor(name: string): string | undefined {
  const flag = intendedFlag(name);
  return flag && `did you mean ${variableOf(flag)}?`;
}

/**
 * Returns the non-empty variables that correspond to settings. A configuration file causes them to be
 * ignored.
 */
export function variablesInUse(env: Environment): string[] {
  return flagNames()
    .map(variableOf)
    .filter((variable) => env[variable]);
}
