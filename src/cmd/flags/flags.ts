/**
 * Flag parsing modelled on Go's pflag, which etcdctl and etcdutl use. Supports `--name=value`, `--name
 * value`, `-n value`, `-nvalue`, combined shorthands, flags interspersed with arguments, and `--` as a
 * terminator. Error messages match pflag's.
 */

import { formatGoDuration, parseGoDuration } from "../../lib/go-duration.ts";
import { goInt64, goUint64, parseGoBool, parseGoInteger } from "../../lib/go-number.ts";
import { goQuote } from "../../lib/go-quote.ts";
import { nearMiss } from "../../lib/near-miss.ts";
import { integerExpectation, type Unit } from "../../lib/units.ts";
import { newPathMistake } from "../../runtime/files/new-path.ts";

interface FlagBase {
  readonly name: string;
  /** One-letter shorthand. */
  readonly short?: string;
  readonly usage: string;
  /** Omits the flag from help output. */
  readonly isHidden?: boolean;
  /** The command fails if the flag is missing. */
  readonly isRequired?: boolean;
  /** The value is a credential, and diagnostic output omits it. */
  readonly isSecret?: boolean;
  /** The value names something to create, and is rejected if it looks mistaken. */
  readonly isNewPath?: boolean;
  /** Values offered by shell completion. */
  readonly choices?: readonly string[];
  /** What an integer flag counts. Its value may then be written as a size or a duration. */
  readonly unit?: Unit;
}

export type Flag = FlagBase &
  (
    | { readonly kind: "string"; readonly default: string }
    | { readonly kind: "bool"; readonly default: boolean }
    | { readonly kind: "uint"; readonly default: bigint }
    | { readonly kind: "int"; readonly default: bigint }
    /** The flag may be repeated. Each value is split at commas, unless `keepsCommas` is set. */
    | { readonly kind: "strings"; readonly default: readonly string[]; readonly keepsCommas?: boolean }
    /** In milliseconds. */
    | { readonly kind: "duration"; readonly default: number }
  );

/** An invalid command line. The message matches pflag's. */
export class FlagError extends Error {
  /** What was expected instead, which pflag does not report. */
  readonly hint: string | undefined;

  constructor(message: string, hint?: string) {
    super(message);
    this.hint = hint;
  }
}

type FlagValue = string | boolean | bigint | number | readonly string[];

/** Parsed flag values, with defaults for flags that were not set. */
export class FlagValues {
  readonly #values = new Map<string, FlagValue>();
  readonly #given = new Set<string>();

  constructor(flags: readonly Flag[]) {
    for (const flag of flags) this.#values.set(flag.name, flag.default);
  }

  set(flag: Flag, text: string): void {
    const value = valueFrom(flag, text);
    const more = Array.isArray(value) && this.#given.has(flag.name) ? this.strings(flag.name) : undefined;
    this.#values.set(flag.name, more === undefined ? value : [...more, ...(value as string[])]);
    this.#given.add(flag.name);
  }

  /** Whether the flag was set explicitly, on the command line or by `set`, even if to its default value. */
  isGiven(name: string): boolean {
    return this.#given.has(name);
  }

  /** Formats the value like Go's %v. */
  text(name: string): string {
    const value = this.#values.get(name);
    if (Array.isArray(value)) return `[${value.join(",")}]`;
    return typeof value === "number" ? formatGoDuration(value) : String(value);
  }

  string(name: string): string {
    return this.#get(name, "string");
  }

  bool(name: string): boolean {
    return this.#get(name, "boolean");
  }

  uint(name: string): bigint {
    return this.#get(name, "bigint");
  }

  int(name: string): bigint {
    return this.#get(name, "bigint");
  }

  strings(name: string): readonly string[] {
    return this.#get(name, "object");
  }

  durationMs(name: string): number {
    return this.#get(name, "number");
  }

  #get<T>(name: string, type: string): T {
    const value = this.#values.get(name);
    if (typeof value !== type) throw new Error(`the command has no flag --${name} of type ${type}`);
    return value as T;
  }
}

export interface ParsedArgs {
  readonly values: FlagValues;
  /** Positional arguments. */
  readonly args: readonly string[];
}

/**
 * @param keepsUnknown Returns an unknown flag among the arguments, for another parser.
 * @throws FlagError if a flag is unknown, lacks a value or has an invalid value.
 */
export function parseArgv(argv: readonly string[], flags: readonly Flag[], keepsUnknown = false): ParsedArgs {
  const values = new FlagValues(flags);
  const args: string[] = [];
  const rest = [...argv];
  for (let arg = rest.shift(); arg !== undefined; arg = rest.shift()) {
    if (arg === "--") {
      args.push(...rest);
      break;
    }
    if (keepsUnknown && !namesFlag(arg, flags)) args.push(arg);
    else if (arg.startsWith("--")) parseLong(arg, rest, flags, values);
    else if (arg.startsWith("-") && arg.length > 1) parseShort(arg, rest, flags, values);
    else args.push(arg);
  }
  return { values, args };
}

function namesFlag(arg: string, flags: readonly Flag[]): boolean {
  const [spelling] = arg.split("=", 1);
  const isShorthand = (short: string | undefined) => short !== undefined && arg.startsWith(`-${short}`);
  return flags.some(({ name, short }) => spelling === `--${name}` || isShorthand(short));
}

function parseLong(arg: string, rest: string[], flags: readonly Flag[], values: FlagValues): void {
  const equals = arg.indexOf("=");
  const name = equals < 0 ? arg.slice(2) : arg.slice(2, equals);
  if (name === "" || name.startsWith("-") || name.startsWith("="))
    throw new FlagError(`bad flag syntax: ${arg}`);
  const flag = flags.find((known) => known.name === name);
  if (flag === undefined) {
    const near = nearMiss(
      name,
      flags.map((known) => known.name),
    );
    throw new FlagError(`unknown flag: --${name}`, near && `did you mean --${near}?`);
  }
  values.set(
    flag,
    equals < 0 ? nextValue(flag, rest, `flag needs an argument: --${name}`) : arg.slice(equals + 1),
  );
}

function parseShort(arg: string, rest: string[], flags: readonly Flag[], values: FlagValues): void {
  let letters = arg.slice(1);
  while (letters !== "") {
    const [letter = ""] = letters;
    const flag = flags.find((known) => known.short === letter);
    if (flag === undefined)
      throw new FlagError(`unknown shorthand flag: ${goQuoteRune(letter)} in -${letters}`);
    const after = letters.slice(letter.length);
    if (after.startsWith("=")) {
      values.set(flag, after.slice(1));
      return;
    }
    if (flag.kind === "bool") {
      values.set(flag, "true");
      letters = after;
      continue;
    }
    const missing = `flag needs an argument: ${goQuoteRune(letter)} in -${letters}`;
    values.set(flag, after === "" ? nextValue(flag, rest, missing) : after);
    return;
  }
}

/** Consumes the flag's value. A boolean flag never consumes the next argument. */
function nextValue(flag: Flag, rest: string[], missing: string): string {
  if (flag.kind === "bool") return "true";
  const value = rest.shift();
  if (value === undefined) throw new FlagError(missing);
  return value;
}

function goQuoteRune(letter: string): string {
  return `'${letter}'`;
}

function valueFrom(flag: Flag, text: string): FlagValue {
  switch (flag.kind) {
    case "string": {
      const mistake = flag.isNewPath ? newPathMistake(text) : undefined;
      return mistake === undefined ? text : reject(flag, text, mistake);
    }
    case "strings":
      if (flag.keepsCommas) return [text];
      return text === "" ? [] : splitCsv(text);
    case "bool":
      return (
        parseGoBool(text) ?? reject(flag, text, `strconv.ParseBool: parsing ${goQuote(text)}: invalid syntax`)
      );
    case "int":
    case "uint":
      return integerFrom(flag, text);
    case "duration":
      try {
        return parseGoDuration(text);
      } catch (error) {
        return reject(flag, text, (error as Error).message);
      }
  }
}

/** As in pflag, an item may be in double quotes, within which a quote is doubled. */
function splitCsv(text: string): string[] {
  const items = `,${text}`.matchAll(/,(?:"((?:[^"]|"")*)"(?=,|$)|([^,]*))/g);
  return [...items].map(([, quoted, plain]) => plain ?? quoted!.replaceAll('""', '"'));
}

function integerFrom(flag: Flag & { readonly kind: "int" | "uint" }, text: string): bigint {
  const isSigned = flag.kind === "int";
  const value = parseGoInteger(text, isSigned ? goInt64 : goUint64, flag.unit);
  if (typeof value === "bigint") return value;

  const parser = isSigned ? "ParseInt" : "ParseUint";
  const problem = value === "syntax" ? "invalid syntax" : "value out of range";
  const reason = `strconv.${parser}: parsing ${goQuote(text)}: ${problem}`;
  return reject(flag, text, reason, integerExpectation(flag.unit));
}

function reject(flag: Flag, text: string, reason: string, hint?: string): never {
  const name = flag.short === undefined ? `--${flag.name}` : `-${flag.short}, --${flag.name}`;
  throw new FlagError(`invalid argument ${goQuote(text)} for ${goQuote(name)} flag: ${reason}`, hint);
}

/** Formats the flag section of a usage text, sorted by name. */
export function describeFlags(flags: readonly Flag[]): string {
  const lines = flags
    .filter(({ isHidden }) => !isHidden)
    .sort((a, b) => (a.name < b.name ? -1 : 1))
    .map((flag) => {
      const short = flag.short === undefined ? "    " : `-${flag.short}, `;
      const type = flag.kind === "bool" ? "" : ` ${flag.kind}`;
      return { left: `  ${short}--${flag.name}${type}`, right: flag.usage + defaultOf(flag) };
    });
  const width = Math.max(...lines.map(({ left }) => left.length));
  return lines.map(({ left, right }) => `${left.padEnd(width)}   ${right}\n`).join("");
}

/** Returns "" if the default is empty, zero or false. */
function defaultOf(flag: Flag): string {
  if (flag.default === "" || flag.default === false || flag.default === 0n || flag.default === 0) return "";
  if (flag.kind === "duration") return ` (default ${formatGoDuration(flag.default)})`;
  if (flag.kind === "strings")
    return flag.default.length === 0 ? "" : ` (default [${flag.default.join(",")}])`;
  return ` (default ${flag.kind === "string" ? goQuote(flag.default) : flag.default})`;
}
