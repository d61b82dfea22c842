/** Validates the arguments of the public API, so that a mistake is reported instead of ignored or sent. */
import { type Bytes, toBytes } from "../text.ts";

/** What a value must be: a description for the error message, and its test. */
export type Rule = readonly [expected: string, isValid: (value: unknown) => boolean];
export type Rules = Readonly<Record<string, Rule>>;

/** `instanceof` would reject arrays from another realm, such as Jest's sandbox. */
const isUint8Array = (value: unknown): value is Uint8Array =>
  ArrayBuffer.isView(value) && (value as Uint8Array)[Symbol.toStringTag] === "Uint8Array";

/** A lease ID: hexadecimal text, as in results and in etcdctl, or the bigint of a raw call. */
export type LeaseId = string | bigint;

/** Converts an ID that satisfies `rule.id`. */
export function leaseIdOf(id: LeaseId): bigint {
  if (typeof id === "bigint") return id;
  return id.startsWith("-") ? -BigInt(`0x${id.slice(1)}`) : BigInt(`0x${id}`);
}

export const rule = {
  boolean: ["a boolean", (value) => typeof value === "boolean"],
  bytes: ["a string or Uint8Array", (value) => typeof value === "string" || isUint8Array(value)],
  function: ["a function", (value) => typeof value === "function"],
  id: [
    "a lease ID (up to 16 hexadecimal digits, or a bigint)",
    (value) => {
      const id = typeof value === "string" && /^-?[\da-f]{1,16}$/i.test(value) ? leaseIdOf(value) : value;
      return typeof id === "bigint" && BigInt.asIntN(64, id) === id;
    },
  ],
  milliseconds: ["a positive number of milliseconds", (value) => typeof value === "number" && value > 0],
  natural: [
    "a non-negative integer",
    (value) =>
      (typeof value === "bigint" || Number.isSafeInteger(value)) &&
      Number(value) >= 0 &&
      Number(value) < 2 ** 63,
  ],
  positive: ["a positive integer", (value) => Number.isSafeInteger(value) && Number(value) > 0],
  signal: ["an AbortSignal", (value) => typeof (value as AbortSignal | null)?.aborted === "boolean"],
  string: ["a string", (value) => typeof value === "string"],
} as const satisfies Rules;

export const oneOf = (values: readonly string[]): Rule => [
  `one of ${values.map((value) => `"${value}"`).join(", ")}`,
  (value) => values.includes(value as string),
];

/** Describes a wrong value. Strings are not quoted unless they are short, because they may be secrets. */
export function describe(value: unknown): string {
  if (value === null || value === undefined) return String(value);
  if (typeof value === "string") return value.length <= 16 ? JSON.stringify(value) : "a string";
  if (typeof value === "function") return "a function";
  if (typeof value !== "object") return `the ${typeof value} ${String(value)}`;
  return Array.isArray(value) ? "an array" : `an object (${value.constructor?.name ?? "Object"})`;
}

/** @throws TypeError that names the argument, what was expected and what was given. */
export function check(name: string, value: unknown, [expected, isValid]: Rule): void {
  if (!isValid(value)) throw new TypeError(`${name} must be ${expected}, got ${describe(value)}`);
}

/** @throws TypeError if an option is unknown or invalid. An undefined value counts as absent. */
export function checkOptions(options: object, rules: Rules, name = "options"): void {
  if (typeof options !== "object" || options === null) {
    throw new TypeError(`${name} must be an object, got ${describe(options)}`);
  }
  for (const key in options) {
    const value = (options as Record<string, unknown>)[key];
    if (value === undefined) continue;
    if (!Object.hasOwn(rules, key)) {
      throw new TypeError(`${name}.${key} is unknown; expected one of ${Object.keys(rules).join(", ")}`);
    }
    check(`${name}.${key}`, value, rules[key]!);
  }
}

export function bytesOf(name: string, value: Bytes, kind: Rule = rule.bytes): Uint8Array {
  if (typeof value !== "string") check(name, value, kind);
  return toBytes(value);
}

export function int64Of(name: string, value: number | LeaseId, kind: Rule = rule.natural): bigint {
  check(name, value, kind);
  return typeof value === "number" ? BigInt(value) : leaseIdOf(value);
}

/** Converts a revision for a result. Only a restore with a huge `--bump-revision` can exceed the limit. */
export function numberOf(revision: bigint): number {
  const rounded = Number(revision);
  if (rounded <= Number.MAX_SAFE_INTEGER) return rounded;
  throw new RangeError(`revision ${revision} exceeds 2^53; use client.raw, which returns bigints`);
}
