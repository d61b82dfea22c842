/**
 * Parses `--config-file` (YAML or JSON) into settings. All errors are reported together, each with its
 * location.
 */

import { messageOf } from "../lib/caught.ts";
import { nanosToMs, parseGoDuration } from "../lib/go-duration.ts";
import { nearMiss } from "../lib/near-miss.ts";
import { parseQuantity } from "../lib/units.ts";
import { put, standby } from "./command-line.ts";
import {
  ConfigError,
  entries,
  type FieldName,
  fieldOfFlag,
  type Notice,
  options,
  type SettingLocations,
} from "./config.ts";
import { hasCredentials } from "./credentials.ts";
import type { Environment } from "./environment.ts";
import { SettingExpander } from "./expand-setting.ts";
import {
  intendedFlag,
  invalidValueMessage,
  losesProtection,
  mayIgnoreValue,
  removedMessage,
  unappliedValue,
  unusedSetting,
} from "./ignored-settings.ts";
import { expectation } from "./kind-descriptions.ts";
import type { Kind } from "./option.ts";
import { type Plain, toSafe } from "./parse-value.ts";
import { mayHoldSecret, redacted } from "./redact.ts";
import {
  adviceFor,
  ignoredKeys,
  type Replacement,
  removedTlsKeys,
  replacedMessage,
  settingReplacementOf as replacementOf,
} from "./removed-flags.ts";
import { finishValue } from "./schema.ts";
import { hasReference, UnsetVariable } from "./variables.ts";
import { type Position, parseYaml, YamlError, type YamlNode, type YamlPair } from "./yaml-document.ts";
import { canonical, fields, sections } from "./yaml-keys.ts";
import { anchorProblem, hasForeignTag, hasStrayAnchor, tagProblem } from "./yaml-punctuation.ts";
import { scalarValue } from "./yaml-scalar.ts";

export interface FromFile {
  /** Final values (see `finishValue`). */
  readonly values: ReadonlyMap<FieldName, unknown>;
  /** The same values as flags would give them. */
  readonly plain: ReadonlyMap<FieldName, Plain>;
  /** The keys that `only` excludes. */
  readonly skipped: readonly string[];
  /** Names of the flags whose keys are present. */
  readonly given: readonly string[];
  readonly notices: readonly Notice[];
  readonly locations: SettingLocations;
  /** The unexpanded text of each scalar that has a reference. */
  readonly literals: ReadonlyMap<FieldName, string>;
  /** The names of the variables that the values contain. */
  readonly usedVariables: ReadonlySet<string>;
  /** Whether a setting was left out, because its variable is unset and the caller does not use it. */
  readonly isPartial: boolean;
}

export interface FileVariables {
  readonly variables: Environment;
  /** The settings whose variables must be set. By default, all. */
  readonly uses?: readonly FieldName[] | undefined;
  /** If set, all other settings are skipped: they are neither expanded nor validated. */
  readonly only?: readonly FieldName[] | undefined;
}

const errorsMax = 10;

const secretKeys = entries.flatMap(([, { yaml, flag }]) =>
  mayHoldSecret(flag) && yaml !== undefined ? [yaml] : [],
);

/**
 * Parses the contents of the file `name`.
 * @throws ConfigError with messages of the form `name:line:column: ...`.
 */
export function readYamlSettings(
  text: string,
  name: string,
  from: FileVariables = { variables: {} },
): FromFile {
  const reader = new SettingsReader(name, from);
  try {
    const { root, warnings } = parseYaml(text);
    for (const { at, message } of warnings) reader.addWarning(at, message);
    if (root) reader.root(root);
  } catch (cause) {
    if (!(cause instanceof YamlError)) throw cause;
    reader.addError(cause.at, describeSyntaxError(cause, text));
  }
  return reader.result();
}

function describeSyntaxError({ at, message }: YamlError, text: string): string {
  // The parser's message can quote the source, so hide it for a secret key. Search backwards for the key,
  // because a value can start on a later line.
  const lines = text.split("\n").slice(0, at.line);
  const line = lines.findLast((candidate) => /^[^#]*[\w-]:/.test(candidate)) ?? "";
  const secret = hasCredentials(lines.at(-1) ?? "")
    ? /[\w-]*/.exec(line.trim())![0]
    : secretKeys.find((key) => line.includes(`${key.split(".").at(-1)}:`));
  if (secret !== undefined) return `${secret}: invalid YAML; put the value in quotes`;

  return hasReference(lines.at(-1) ?? "")
    ? `${message}; within brackets, put a reference in quotes`
    : message;
}

class SettingsReader {
  readonly #name: string;
  /** Values before `finishValue`, kept because feature gates from several keys accumulate. */
  readonly #plain = new Map<FieldName, Plain>();
  readonly #values = new Map<FieldName, unknown>();
  readonly #given: string[] = [];
  readonly #locations: Partial<Record<FieldName, string>> = {};
  readonly #notices: Notice[] = [];
  readonly #errors: string[] = [];
  /** Checked last, because the verdict depends on the accepted keys. */
  readonly #unknownKeys: (readonly [string, YamlPair])[] = [];
  /**
   * The locations of the keys that were read as settings. An alias repeats the keys of its anchor with their
   * locations.
   */
  readonly #usedKeys = new Set<string>();
  readonly #expander: SettingExpander;
  readonly #uses: readonly FieldName[] | undefined;
  readonly #only: readonly FieldName[] | undefined;
  readonly #skipped: string[] = [];
  readonly #literals = new Map<FieldName, string>();
  #isPartial = false;
  #hasBackup = false;

  constructor(name: string, { variables, uses, only }: FileVariables) {
    this.#name = name;
    this.#expander = new SettingExpander(variables);
    this.#uses = uses;
    this.#only = only;
  }

  addWarning(at: Position, message: string): void {
    const fields = { at: this.#location(at) };
    this.#notices.push({ level: "warn", message, fields });
  }

  addError(at: Position, message: string): void {
    this.#errors.push(`${this.#location(at)}: ${message}`);
  }

  result(): FromFile {
    if (this.#errors.length > 0) {
      const more = this.#errors.length - errorsMax;
      const displayed = this.#errors.slice(0, errorsMax);
      throw new ConfigError([...displayed, ...(more > 0 ? [`and ${more} more`] : [])].join("; "));
    }
    return {
      values: this.#values,
      plain: this.#plain,
      skipped: this.#skipped,
      given: this.#given,
      notices: this.#notices,
      locations: this.#locations,
      literals: this.#literals,
      usedVariables: this.#expander.used,
      isPartial: this.#isPartial,
    };
  }

  root(root: YamlNode): void {
    if (isNull(root)) return;
    if (root.kind !== "map") {
      this.addError(root.at, `expected a map of keys to values, found ${describeValue(root, true)}`);
      return;
    }

    const backupTo = root.pairs.find(({ key }) => canonical(key) === "backup-to");
    this.#hasBackup = backupTo !== undefined && unusedValue(backupTo.value) !== "";

    for (const pair of legacyFirst(root.pairs)) this.#pair(pair, "");
    for (const [key, pair] of this.#unknownKeys) this.#unknown(key, pair);
  }

  #ignore(at: Position, message: string, about: Omit<NonNullable<Notice["ignored"]>, "text"> = {}): void {
    const location = this.#location(at);
    const ignored = { text: `${location}: ${message}`, ...about };
    this.#notices.push({ level: "warn", message, fields: { at: location }, ignored });
  }

  #isSet(flag: string): boolean {
    const value = this.#values.get(fieldOfFlag(flag)!);
    return Array.isArray(value) ? value.length > 0 : Boolean(value);
  }

  #location(at: Position): string {
    return `${this.#name}:${at.line}:${at.column}`;
  }

  #pair(pair: YamlPair, section: string): void {
    const key = canonical(section === "" ? pair.key : `${section}.${pair.key}`);
    const field = fields.get(key);
    const replacement = replacementOf(key);
    if (field) this.#setting(field, key, pair);
    else if (replacement) this.#setting(replacement.field, key, pair, replacement);
    else if (sections.has(key)) this.#section(key, pair);
    else if (Object.hasOwn(ignoredKeys, key)) {
      this.addWarning(pair.at, `${key} has no effect: ${ignoredKeys[key]}`);
    } else this.#unknownKeys.push([key, pair]);
  }

  #section(key: string, { value }: YamlPair): void {
    if (value.kind === "map") {
      const isRemoved = (pair: YamlPair) =>
        key.endsWith("-transport-security") && removedTlsKeys.has(pair.key);
      for (const pair of value.pairs) if (!isRemoved(pair)) this.#pair(pair, key);
      for (const pair of value.pairs.filter(isRemoved)) this.#removedTlsKey(key, pair);
    } else if (!isNull(value)) {
      const isSecret = secretKeys.some((secret) => secret.startsWith(`${key}.`));
      this.addError(
        value.at,
        `${key}: expected a section with nested keys, found ${describeValue(value, isSecret)}`,
      );
    }
  }

  /**
   * Ignores the key, unless TLS would then lack a check that it requests. The rest of the section has been
   * read.
   */
  #removedTlsKey(section: string, { key, at, value }: YamlPair): void {
    const isSet = (name: string) => Boolean(this.#values.get(fields.get(`${section}.${name}`)!));
    const current = removedTlsKeys.get(key)!;
    const scalar = value.kind === "scalar" ? scalarValue(value) : undefined;
    const isOff = isNull(value) || isEmptyText(value) || (scalar?.type === "bool" && !scalar.value);
    const problem = `"${section}.${key}" is not in etcd 3.7`;
    if (isOff || current.some(isSet) || !["cert-file", "auto-tls"].some(isSet))
      this.#ignore(at, `${problem} and has no effect: "${current[0]}" replaces it`);
    else this.addError(at, `${problem}, and no other key takes its place: rename it to "${current[0]}"`);
  }

  #setting(field: FieldName, key: string, { at, value: written }: YamlPair, replacement?: Replacement): void {
    const { flag, kind: currentKind } = options[field];
    const kind = replacement?.kind ?? currentKind;
    this.#usedKeys.add(this.#location(at));
    if (this.#only?.includes(field) === false) {
      this.#skipped.push(key);
      return;
    }

    const value = this.#expand(field, key, kind, written);
    if (value === undefined) return;

    this.#given.push(flag);
    this.#locations[field] = `${this.#location(value.at)}: ${key}`;
    if (!this.#checkPunctuation(field, key, value)) return;

    // A null value keeps the default, as does an empty string for types where it has no meaning.
    if (isNull(value) || (emptyIsDefault(kind) && isEmptyText(value))) return;

    // An error would also stop a member that has data, and that can run safely without the setting.
    if (lacksUnit(field, value)) {
      const why = `${unusedValue(value)} has no unit: write a duration such as 30s, 12h or 30d`;
      this.#ignore(value.at, invalidValueMessage(`"${key}"`, why), { own: { field } });
      return;
    }

    try {
      const plain = plainValue(kind, value);
      if (replacement) this.addWarning(at, replacedMessage(`"${key}"`, { replacement, value: plain }));
      put(this.#plain, field, replacement ? replacement.translate(plain) : plain);
      this.#values.set(field, finishValue(currentKind, this.#plain.get(field)));
    } catch (cause) {
      const why = describeFailure(cause, flag, kind, value);

      // etcd 3.7 does not read a legacy key.
      const mayIgnore =
        replacement !== undefined || mayIgnoreValue(field, unusedValue(value), this.#hasBackup);
      const own = unappliedValue(field, unusedValue(value));
      if (mayIgnore) this.#ignore(value.at, invalidValueMessage(`"${key}"`, why), { own });
      else this.addError(value.at, `${key}: ${why}${hintFor(field, value)}`);
    }
  }

  /** Returns whether the value is used. A mistake stops a new member, and is a problem for any other. */
  #checkPunctuation(field: FieldName, key: string, value: YamlNode): boolean {
    if (hasForeignTag(field, value)) {
      const own = unappliedValue(field, undefined);
      if (own) this.#ignore(value.at, invalidValueMessage(`"${key}"`, tagProblem), { isMistake: true, own });
      else this.addError(value.at, `${key}: ${tagProblem}`);
      return false;
    }

    // The rest may well be the whole value, with which a member has been running.
    if (hasStrayAnchor(field, value)) {
      const own = isNull(value) ? { field } : undefined;
      this.#ignore(value.at, `${key}: ${anchorProblem}`, { isMistake: true, own });
    }
    return true;
  }

  /** Returns undefined if the setting has no usable value. */
  #expand(field: FieldName, key: string, kind: Kind, written: YamlNode): YamlNode | undefined {
    try {
      const value = this.#expander.expand(field, kind, written);
      if (written.kind === "scalar" && value !== written) this.#literals.set(field, written.text);
      return value;
    } catch (cause) {
      const isUnused = cause instanceof UnsetVariable && this.#uses?.includes(field) === false;
      if (isUnused) this.#isPartial = true;
      else this.addError(written.at, `${key}: ${messageOf(cause)}`);
      return undefined;
    }
  }

  #unknown(key: string, { at, value }: YamlPair): void {
    if (value.kind === "map" && value.pairs.length > 0) {
      for (const pair of value.pairs) this.#unknown(`${key}.${pair.key}`, pair);
      return;
    }

    // The key is part of an anchor that a known section uses.
    if (this.#usedKeys.has(this.#location(at))) return;

    // Lines from an environment file are often pasted with their prefix.
    const name = key.toLowerCase().replace(/^etcd[-_]/, "");
    const setting = unusedSetting(name, unusedValue(value));
    if (adviceFor(setting.name)) {
      if (unusedValue(value) !== "") this.#ignore(at, removedMessage(`"${key}"`, setting.name), { setting });
      return;
    }

    const flag = intendedFlag(name);
    const suggestion = (flag && options[fieldOfFlag(flag)!].yaml) ?? nearMiss(key, [...sections]);
    const message = `unknown key "${displayedKey(key)}"${suggestion ? `; did you mean "${suggestion}"?` : ""}`;
    if (this.#only === undefined && losesProtection(setting, (other) => this.#isSet(other)))
      this.addError(
        at,
        `${message} (it requests protection that no other key provides: correct or remove it)`,
      );
    else this.#ignore(at, message, { setting });
  }
}

/** A key can contain its value, which may be a secret, if the space after the colon is missing. */
const displayedKey = (key: string): string =>
  hasCredentials(key) ? redacted : key.replace(/([:=]).+/s, `$1${redacted}`);

/** Returns "" for an empty value, and undefined for a list that has items. */
function unusedValue(node: YamlNode): string | undefined {
  if (node.kind === "map" || isNull(node)) return "";
  if (node.kind === "list") return node.items.length === 0 ? "" : undefined;
  return node.text;
}

/** Orders legacy keys first, so that a current key overrides the one it replaces. */
function legacyFirst(pairs: readonly YamlPair[]): YamlPair[] {
  const isLegacy = ({ key }: YamlPair): boolean => replacementOf(canonical(key)) !== undefined;
  return [...pairs.filter(isLegacy), ...pairs.filter((pair) => !isLegacy(pair))];
}

/** Only in the durations that etcd has does a bare number count nanoseconds. */
function lacksUnit(field: FieldName, node: YamlNode): boolean {
  const { isExtension, kind } = options[field];
  if (!isExtension || kind.type !== "duration" || node.kind !== "scalar") return false;

  // Quotes add no unit.
  const scalar = scalarValue({ text: node.text, plain: true });
  return scalar.type === "float" || (scalar.type === "integer" && scalar.value !== 0n);
}

/** A value does not have the setting's type. */
class Mismatch extends Error {
  readonly node: YamlNode;

  constructor(node: YamlNode) {
    super();
    this.node = node;
  }
}

/** Describes why `value` is invalid for a setting, without quoting a secret. */
function describeFailure(cause: unknown, flag: string, kind: Kind, value: YamlNode): string {
  if (!(cause instanceof Mismatch)) return messageOf(cause);

  const isHidden = mayHoldSecret(flag) || (value.kind === "scalar" && hasCredentials(value.text));
  return `${expectation(kind)}, found ${describeValue(cause.node, isHidden)}`;
}

function plainValue(kind: Kind, node: YamlNode): Plain {
  if (node.kind === "list" && takesList(kind)) return node.items.map(textOf);
  if (node.kind !== "scalar") throw new Mismatch(node);

  const value = plainScalar(kind, scalarValue(node, kind));
  if (value === undefined) throw new Mismatch(node);
  return value;
}

/** Returns undefined if a setting of this kind does not take the scalar. */
function plainScalar(kind: Kind, scalar: ReturnType<typeof scalarValue>): Plain | undefined {
  switch (scalar.type) {
    case "bool":
      return kind.type === "bool" ? scalar.value : undefined;
    case "integer":
      return plainInteger(kind, scalar.value);
    case "text":
      return plainText(kind, scalar.value);
    default:
      return undefined;
  }
}

function plainInteger(kind: Kind, value: bigint): Plain | undefined {
  switch (kind.type) {
    case "integer":
      return isExact(value) ? toSafe(value) : undefined;
    case "duration":
      return nanosToMs(value);
    case "size":
    case "retention":
      return value >= 0n ? String(value) : undefined;
    default:
      return undefined;
  }
}

function plainText(kind: Kind, text: string): Plain | undefined {
  switch (kind.type) {
    case "bool":
      return undefined;
    case "integer": {
      const quantity = parseQuantity(text, kind.unit);
      return typeof quantity === "bigint" ? plainInteger(kind, quantity) : undefined;
    }
    case "duration":
      return parseGoDuration(text);
    default:
      return text;
  }
}

const takesList = ({ type }: Kind): boolean =>
  type === "list" || type === "set" || type === "urls" || type === "origins" || type === "choices";

function textOf(node: YamlNode): string {
  const scalar = node.kind === "scalar" ? scalarValue(node) : undefined;
  if (scalar?.type !== "text") throw new Mismatch(node);
  return scalar.value;
}

/**
 * Whether the value fits in 64 bits. Larger values must be rejected here, because clamping would let them
 * pass the schema's range check.
 */
const isExact = (value: bigint): boolean => value < 2n ** 64n && value >= -(2n ** 63n);

const isNull = (node: YamlNode): boolean => node.kind === "scalar" && scalarValue(node).type === "nothing";
const isEmptyText = (node: YamlNode): boolean => node.kind === "scalar" && node.text === "";

/** Types for which etcd's configuration file treats "" as unset. */
const emptyIsDefault = ({ type }: Kind): boolean =>
  type === "urls" || type === "origins" || type === "set" || type === "choice" || type === "gates";

/** Describes a value for an error message. A secret value is described only by its type. */
function describeValue(node: YamlNode, isSecret: boolean): string {
  if (node.kind !== "scalar") return `a ${node.kind}`;
  const scalar = scalarValue(node);
  if (isSecret && scalar.type === "text") return "a string";
  if (isSecret && (scalar.type === "integer" || scalar.type === "float")) return "a number";
  switch (scalar.type) {
    case "nothing":
      return "nothing";
    case "bool":
      return `the boolean ${node.text}`;
    case "integer":
    case "float":
      return `the number ${node.text}`;
    case "text":
      return `the string ${JSON.stringify(node.text)}`;
  }
}

function hintFor(field: FieldName, node: YamlNode): string {
  if (node.kind !== "scalar") return "";
  if (field === "initialClusterState" && node.text === "standby") return `; ${standby}`;
  const { type } = options[field].kind;
  const unquoted = type === "text" && node.plain && scalarValue(node).type !== "text";
  if (!unquoted) return "";
  return options[field].secret ? "; put it in quotes" : `; put it in quotes: '${node.text}'`;
}
