/** Parses the command line into settings. */
import { nearMiss } from "../lib/near-miss.ts";
import { entries, type FieldName, fieldOfFlag, options } from "./config.ts";
import { type GoFlag, readGoFlags, type UsageError } from "./go-flags.ts";
import type { Kind } from "./option.ts";
import { expectationOf, type Plain, parseValue } from "./parse-value.ts";
import {
  adviceFor,
  ignoredFlags,
  type LegacySetting,
  removedSwitches,
  replacementOf,
} from "./removed-flags.ts";

export interface CommandLine {
  readonly values: ReadonlyMap<FieldName, Plain>;
  /** Flags from older etcd versions that map to a replacement, keyed by `--name`. */
  readonly old: ReadonlyMap<string, LegacySetting>;
  /** The values of removed flags that have no replacement, by flag name. */
  readonly removed: ReadonlyMap<string, string>;
  /** Names of all flags on the command line, including those that are not settings. */
  readonly given: ReadonlySet<string>;
  readonly configFile: string;
  readonly version: boolean;
  readonly help: boolean;
  /** The arguments after the flags. */
  readonly rest: readonly string[];
}

const fileKind: Kind = { type: "text" };
const switchKind: Kind = { type: "bool" };

/**
 * Parses the arguments.
 * @throws UsageError if a flag is unknown or has an invalid value. `adviceOn` may provide a hint.
 */
export function readCommandLine(args: readonly string[]): CommandLine {
  const values = new Map<FieldName, Plain>();
  const old = new Map<string, LegacySetting>();
  const removed = new Map<string, string>();
  const given = new Set<string>();
  const own = { "config-file": "", version: false };
  const find = (name: string): GoFlag | undefined => {
    const field = fieldOfFlag(name);
    if (field) return flag(name, options[field].kind, (value) => putFlag(values, field, value));
    const replacement = replacementOf(name);
    if (replacement) {
      return flag(name, replacement.kind, (value) => old.set(`--${name}`, { replacement, value }));
    }
    if (name === "config-file") return flag(name, fileKind, (value) => (own[name] = value as string));
    if (name === "version") return flag(name, switchKind, (value) => (own[name] = value as boolean));
    if (ignoredFlags.includes(name)) return { name, isBool: true, set: () => given.add(name) };
    if (adviceFor(name))
      return { name, isBool: removedSwitches.includes(name), set: (text) => removed.set(name, text) };
    return undefined;
  };
  const flag = (name: string, kind: Kind, keep: (value: Plain) => void): GoFlag => ({
    name,
    isBool: kind.type === "bool",
    set(text) {
      const value = parseValue(kind, text);
      given.add(name);
      if (value !== undefined) keep(value);
    },
  });
  const { rest, help } = readGoFlags(args, find);
  return { values, old, removed, given, configFile: own["config-file"], version: own.version, help, rest };
}

/** etclite's own list flags accumulate. Their keys in a file do not, because etcd reads some of those too. */
function putFlag(values: Map<FieldName, Plain>, field: FieldName, value: Plain): void {
  const before = values.get(field);
  const accumulates = options[field].isExtension && Array.isArray(before);
  put(values, field, accumulates ? before.concat(value) : value);
}

/** Stores a value. The last value wins, except that feature gates accumulate. */
export function put(values: Map<FieldName, Plain>, field: FieldName, value: Plain): void {
  const before = values.get(field);
  const accumulates = options[field].kind.type === "gates" && typeof before === "string";
  values.set(field, accumulates ? `${before},${value}` : value);
}

/** Returns a hint to print after Go's error message, if there is one. */
export function adviceOn(error: UsageError, args: readonly string[]): string | undefined {
  if (error.flag === undefined) return undefined;
  if (error.unknown) {
    const near = nearMiss(error.flag, [
      ...entries.map(([, option]) => option.flag),
      "config-file",
      "version",
    ]);
    return near && `did you mean --${near}?`;
  }
  if (error.flag === "initial-cluster-state" && args.some((arg) => /(^|=)standby$/.test(arg))) return standby;
  const field = fieldOfFlag(error.flag);
  return expectationOf(field ? options[field].kind : replacementOf(error.flag)?.kind);
}

export const configFileAdvice = "to read a configuration file, pass --config-file FILE";

export const looksLikeConfigFile = (arg: string): boolean => /\.(?:ya?ml|json|conf)$/i.test(arg);

/** "standby" was a cluster state in etcd 0.4. Its modern equivalent is a learner. */
export const standby =
  "for a non-voting member, use a learner: add it with 'etcdctl member add --learner' " +
  "and start it with --initial-cluster-state=existing";
