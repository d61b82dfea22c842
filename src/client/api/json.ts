/** Writes JSON without the silent changes of `JSON.parse` and `JSON.stringify`. */
import { describe } from "./arguments.ts";
import type { KeyValue } from "./key-value.ts";

/** @throws TypeError if JSON cannot represent `value`. */
export function jsonOf(value: unknown): string {
  let text: string | undefined;
  try {
    text = JSON.stringify(value);
  } catch (cause) {
    if (!(cause instanceof TypeError)) throw cause;
    const expected = "serializable as JSON, without cycles or bigints (convert a bigint with String())";
    throw new TypeError(`value must be ${expected}: ${cause.message}`, { cause });
  }

  if (text !== undefined && isPlain(value)) return text;

  const loss = text === undefined ? { value, path: "" } : findLoss(value, "");
  if (loss === undefined) return text!;
  const place = loss.path && ` at value${loss.path}`;
  throw new TypeError(`value must be serializable as JSON, got ${describe(loss.value)}${place}`);
}

/** A quick test that most values pass: they consist only of JSON's own types. */
function isPlain(value: unknown): boolean {
  if (typeof value === "string" || typeof value === "boolean" || value === null) return true;
  if (typeof value !== "object") return Number.isFinite(value);

  if ("toJSON" in value) return false;
  // Unlike `every`, this visits the holes of an array.
  if (Array.isArray(value)) return value.findIndex(isNotPlain) < 0;

  if (Object.getPrototypeOf(value) !== Object.prototype) return false;
  for (const name in value) if (!isPlain((value as Record<string, unknown>)[name])) return false;
  return true;
}

const isNotPlain = (value: unknown): boolean => !isPlain(value);

interface Loss {
  readonly value: unknown;
  readonly path: string;
}

/**
 * Finds a part of `given` that `JSON.stringify` replaces. `name` is its index or field name. A field that is
 * undefined or a method holds no data, and may be omitted.
 */
function findLoss(given: unknown, name: string | number): Loss | undefined {
  // A Buffer is a typed array too. Its `toJSON` would hide that.
  if (ArrayBuffer.isView(given)) return { value: given, path: "" };

  const value = hasToJson(given) ? given.toJSON(String(name)) : given;
  const isInvalidDate = value === null && tagOf(given) === "Date";
  if (isInvalidDate || isReplaced(value, typeof name === "number")) return { value: given, path: "" };
  if (typeof value !== "object" || value === null) return undefined;

  for (const part of Array.isArray(value) ? value.keys() : Object.keys(value)) {
    const loss = findLoss((value as Record<string, unknown>)[part], part);
    if (loss) return { value: loss.value, path: `[${JSON.stringify(part)}]${loss.path}` };
  }
  return undefined;
}

function hasToJson(value: unknown): value is { toJSON(name: string): unknown } {
  return typeof value === "object" && typeof (value as { toJSON?: unknown } | null)?.toJSON === "function";
}

/** Unlike `instanceof`, this also recognizes the objects of another realm, such as Jest's sandbox. */
const tagOf = (value: unknown): string => Object.prototype.toString.call(value).slice(8, -1);

function isReplaced(value: unknown, isElement: boolean): boolean {
  switch (typeof value) {
    case "number":
      return !Number.isFinite(value);
    case "symbol":
      return true;
    case "undefined":
    case "function":
      return isElement;
    case "object":
      return value !== null && !Array.isArray(value) && hasHiddenData(value);
    default:
      return false;
  }
}

/** Whether an object's data is not in its fields, as with a Map, a typed array, a promise or an error. */
function hasHiddenData(value: object): boolean {
  if (Object.getPrototypeOf(value) === Object.prototype) return false;

  const tag = tagOf(value);
  if (tag === "Object" || tag === "String" || tag === "Boolean") return false;
  if (tag === "Number") return !Number.isFinite(Number(value));
  return tag === "Error" || tag === "Promise" || Symbol.iterator in value || Object.keys(value).length === 0;
}

/** @throws TypeError if the JSON of `stored` would lose some of its meaning when parsed and written back. */
export function checkRoundTrip(stored: KeyValue): void {
  const change = hasInvalidText(stored) ? "bytes that are not UTF-8" : findChange(stored.value);
  if (change === undefined) return;

  const problem = `the value of ${JSON.stringify(stored.key)} has ${change}, which updateJson would change`;
  throw new TypeError(`${problem}; nothing was written. Use update() to edit its text`);
}

function hasInvalidText(stored: KeyValue): boolean {
  if (!stored.value.includes("\uFFFD")) return false;
  try {
    new TextDecoder("utf-8", { fatal: true }).decode(stored.valueBytes);
    return false;
  } catch {
    return true;
  }
}

/** Describes the first token of valid `json` that would not survive. It quotes none: they may be secrets. */
function findChange(json: string): string | undefined {
  if (JSON.stringify(JSON.parse(json)) === json) return undefined;

  // One pattern for a whole string would exhaust the stack of the regular expression on a long one.
  const tokens = /[{}":]|-?\d[-+.\deE]*/g;
  const namesOfOpenObjects: Set<string>[] = [];
  let lastString = "";
  for (let match = tokens.exec(json); match !== null; match = tokens.exec(json)) {
    const { 0: token, index } = match;
    if (token === "{") namesOfOpenObjects.push(new Set());
    else if (token === "}") namesOfOpenObjects.pop();
    else if (token === '"') {
      tokens.lastIndex = endOfString(json, index);
      lastString = json.slice(index, tokens.lastIndex);
    } else if (token === ":") {
      const names = namesOfOpenObjects.at(-1)!;
      const name = JSON.parse(lastString) as string;
      if (names.has(name)) return `a repeated field name before position ${index}`;
      names.add(name);
    } else if (!keepsItsValue(token))
      return `a number at position ${index} that JavaScript cannot keep exact`;
  }
  return undefined;
}

function endOfString(json: string, start: number): number {
  let at = start + 1;
  while (json[at] !== '"') at += json[at] === "\\" ? 2 : 1;
  return at + 1;
}

function keepsItsValue(number: string): boolean {
  const written = JSON.stringify(Number(number));
  if (written === number) return true;

  // Other languages would not read an integer that has gained an exponent as an integer.
  const isInteger = !/[.eE]/.test(number);
  return !isInteger && written !== "null" && normalized(written) === normalized(number);
}

/** Returns the same text for all spellings of a decimal number, such as 1.50 and 15e-1. */
function normalized(number: string): string {
  const [, sign, whole, fraction = "", exponent = "0"] = /^(-?)(\d+)(?:\.(\d+))?(?:e(.+))?$/i.exec(number)!;
  const digits = whole + fraction;
  const first = digits.search(/[1-9]/);
  if (first < 0) return `${sign}0`;

  let end = digits.length;
  while (digits[end - 1] === "0") end--;
  return `${sign}0.${digits.slice(first, end)}e${Number(exponent) + whole!.length - first}`;
}
