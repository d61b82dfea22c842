/**
 * Converts JSON requests to protobuf with `@bufbuild/protobuf`. Where the library and Go's protojson differ,
 * this module follows protojson: 64-bit integers keep their precision without quotes and may have an
 * exponent, and other integer notations and irregular base64 are rejected.
 */
import {
  type DescField,
  type DescMessage,
  fromJson,
  type JsonValue,
  ScalarType,
  toBinary,
} from "@bufbuild/protobuf";
import { reflect } from "@bufbuild/protobuf/reflect";
import { FieldWriter } from "../../../codec/field-writer.ts";
import { messageDepthLimit } from "../../../codec/protowire-read.ts";
import { finish, type Steps } from "../../../lib/steps.ts";
import { parseInSteps } from "./parse-in-steps.ts";
import { type ElementCheck, invalidJson, type JsonText, ValueSplitter } from "./value-splitter.ts";

/**
 * Decodes the JSON value of the `bytes` field that the .proto file calls `field`. For an invalid value, it
 * returns undefined, or throws an error that explains it.
 */
export type BytesOf = (json: unknown, field: string) => Uint8Array | undefined;

export const bytesOfBase64: BytesOf = (json) => (typeof json === "string" ? fromBase64(json) : undefined);

/** Converting a request within both limits takes less than a millisecond. */
const small = { bytes: 8 * 1024, values: 64 };
const messagesPerStep = 64;
const valuesPerStep = 2048;
/** Above this size, a text or a string is processed one pass per step. */
const passBytesMax = 256 * 1024;

/**
 * Maximum size in bytes of a JSON request, given the limit for its protobuf form. The margin covers base64
 * and field names.
 */
export const jsonBytesMax = (maxReceiveBytes: number): number => 2 * maxReceiveBytes + 64 * 1024;

/**
 * Whether `json` is cheap to convert. The time depends on the number of values, each of which follows `,`,
 * `[` or `{`.
 */
export function isSmall(json: Uint8Array): boolean {
  if (json.length > small.bytes) return false;

  let values = 0;
  for (let at = 0; at < json.length; at++) {
    const code = json[at]!;
    const isComma = code === 0x2c;
    // `[` and `{` differ only in this bit.
    const isOpeningBracket = (code | 0x20) === 0x7b;
    if (isComma || isOpeningBracket) values++;
  }
  return values <= small.values;
}

/** Like `parseDocument`, in one step. Returns undefined if `json` is too large for that, or invalid. */
export function parseIfSmall(desc: DescMessage, json: Uint8Array, bytesOf?: BytesOf): Uint8Array | undefined {
  if (!isSmall(json)) return undefined;
  try {
    return finish(parseDocument(desc, json, jsonBytesMax(0), { bytesOf }));
  } catch {
    return undefined;
  }
}

/**
 * Like `parseMessage`, for bytes that must hold exactly one JSON object.
 * @throws EtcdError InvalidArgument, or ResourceExhausted if the object exceeds the limits that follow from
 * `bytesMax`.
 */
export function* parseDocument(
  desc: DescMessage,
  json: Uint8Array,
  bytesMax: number,
  { bytesOf, checkElements }: { bytesOf?: BytesOf | undefined; checkElements?: ElementCheck } = {},
): Steps<Uint8Array> {
  const splitter = new ValueSplitter(bytesMax, checkElements);
  let document: JsonText | undefined;
  for (const text of splitter.push(json)) {
    if (text === undefined) yield;
    else if (document === undefined) document = text;
    else throw invalidJson("expected one object, got several");
  }
  splitter.end();

  if (document === undefined) throw invalidJson("expected an object, got nothing");
  return yield* parseMessage(desc, document, bytesOf);
}

const utf8 = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/**
 * Converts a JSON object to protobuf. Both .proto and camelCase names are accepted, and unknown fields are
 * ignored.
 * @throws EtcdError InvalidArgument.
 */
export function* parseMessage(desc: DescMessage, json: JsonText, bytesOf = bytesOfBase64): Steps<Uint8Array> {
  const conversion = new Conversion(bytesOf);
  const isLarge = json.bytes.length > passBytesMax;
  try {
    if (isLarge) yield;
    const text = utf8.decode(json.bytes);
    if (isLarge) yield;
    const value =
      json.valueCount > valuesPerStep ? yield* parseInSteps(text, parseExactly) : parseExactly(text);
    if (isLarge) yield;
    yield* conversion.message(desc, value, 0);
  } catch (error) {
    throw invalidJson((error as Error).message);
  }

  // protojson allows duplicates among unknown fields, so their presence makes the count inconclusive.
  if (!conversion.hasUnknownFields && conversion.memberCount < json.memberCount)
    throw invalidJson("a field is set multiple times");
  return yield* conversion.writer.finish();
}

/** Matches wherever a number of 16 or more characters may start. */
const longNumberPattern = /[:,[\s]-?[\d.]{16}/;

/**
 * Like `JSON.parse`, but a long integer becomes a bigint. A reviver is slow, so it is used only where needed.
 */
function parseExactly(text: string): unknown {
  const reviver = longNumberPattern.test(text) ? keepPrecision : undefined;
  return JSON.parse(text, reviver);
}

/** A reviver that reads a number from its source text if a double may be too narrow for it. */
function keepPrecision(_name: string, value: unknown, context?: { source: string }): unknown {
  if (typeof value !== "number" || context!.source.length < 16) return value;
  return integerOf(context!.source) ?? Number.NaN;
}

const lenient = { ignoreUnknownFields: true };

/** Passes one message at a time to the library, which cannot pause within a call. */
class Conversion {
  readonly writer = new FieldWriter();
  memberCount = 0;
  hasUnknownFields = false;
  readonly #bytesOf: BytesOf;
  #messageCount = 0;

  constructor(bytesOf: BytesOf) {
    this.#bytesOf = bytesOf;
  }

  // biome-ignore lint/complexity/noExcessiveCognitiveComplexity: every step can pause, so a part split off would be another generator for each message.
  *message(desc: DescMessage, json: unknown, depth: number): Steps<void> {
    if (depth > messageDepthLimit) throw new Error("exceeded maximum recursion depth");
    this.#messageCount++;
    if (this.#messageCount % messagesPerStep === 0) yield;
    if (!isObject(json)) throw new Error(`expected an object for ${desc.typeName}`);

    // Nested messages and lists are left empty in `shallow`, so that the library still checks their shape and
    // oneofs.
    const shallow: Record<string, unknown> = {};
    const nested: [DescField, unknown[]][] = [];
    for (const name of Object.keys(json)) {
      this.memberCount++;
      if (this.memberCount % valuesPerStep === 0) yield;

      const value = json[name];
      const field = desc.fields.find((field) => field.name === name || field.jsonName === name);
      if (field === undefined) {
        this.hasUnknownFields = true;
      } else if (value === null) {
        // Unlike protojson, the library would count null as the oneof's value.
        if (field.oneof === undefined) shallow[name] = null;
      } else if (field.message !== undefined) {
        const isList = Array.isArray(value);
        nested.push([field, isList ? value : [value]]);
        shallow[name] = isList ? [] : {};
      } else if (Array.isArray(value)) {
        shallow[name] = [];
        for (let at = 0; at < value.length; at += valuesPerStep) {
          if (at > 0) yield;
          this.#writeScalars(field, name, value.slice(at, at + valuesPerStep));
        }
      } else {
        shallow[name] = this.#scalar(field, value);
        if (typeof value === "string" && value.length > passBytesMax) yield;
      }
    }

    // Write the scalar fields.
    const message = fromJson(desc, shallow as JsonValue, lenient);
    for (const [field] of nested) reflect(desc, message).clear(field);
    const encoded = toBinary(desc, message);
    if (encoded.length > passBytesMax) yield;
    this.writer.fields(encoded);

    // Write the nested messages.
    for (const [field, items] of nested) {
      for (const item of items) {
        this.writer.begin(field.number);
        yield* this.message(field.message!, item, depth + 1);
        this.writer.end();
      }
    }
  }

  /** Writes items of the repeated field that the JSON calls `name`. */
  #writeScalars(field: DescField, name: string, items: readonly unknown[]): void {
    const json = { [name]: items.map((item) => this.#scalar(field, item)) };
    const message = fromJson(field.parent, json as JsonValue, lenient);
    this.writer.fields(toBinary(field.parent, message));
  }

  /** The library accepts a Uint8Array for a `bytes` field, and a decimal string for any integer. */
  #scalar({ name, scalar }: DescField, json: unknown): unknown {
    if (scalar === undefined || scalar === ScalarType.BOOL || scalar === ScalarType.STRING) return json;

    let value: unknown;
    if (scalar === ScalarType.BYTES) {
      value = this.#bytesOf(json, name);
      if (isObject(json)) this.memberCount++;
    } else if (typeof json !== "object") {
      value = integerOf(String(json))?.toString();
    }
    if (value !== undefined) return value;

    const typeName = ScalarType[scalar].toLowerCase();
    throw new Error(`invalid value for ${typeName} field ${name}: ${describeValue(json)}`);
  }
}

export function isObject(json: unknown): json is Record<string, unknown> {
  return typeof json === "object" && json !== null && !Array.isArray(json);
}

function describeValue(json: unknown): string {
  if (typeof json === "object") return "not a scalar";
  return typeof json === "string" ? `"${json}"` : String(json);
}

/**
 * Parses a JSON number that is an integer in any notation (`1e3`, `5.0`). Returns undefined if it is not an
 * integer or has more than 20 digits.
 */
function integerOf(raw: string): bigint | undefined {
  const match = /^(-?)(0|[1-9]\d*)(?:\.(\d+))?(?:[eE]([+-]?\d{1,4}))?$/.exec(raw);
  if (!match) return undefined;

  const [, sign, integerPart, fraction = "", exponentText = "0"] = match;
  const digits = `${integerPart}${fraction}`.replace(/^0+/, "");
  if (digits === "") return 0n;

  // The number of digits before the decimal point, once the exponent is applied.
  const length = digits.length + Number(exponentText) - fraction.length;
  if (length <= 0 || length > 20) return undefined;

  const hasFraction = /[1-9]/.test(digits.slice(length));
  if (hasFraction) return undefined;
  return BigInt(sign + digits.slice(0, length).padEnd(length, "0"));
}

/**
 * Decodes standard or URL-safe base64. Padding is expected only if the length is a multiple of 4. Returns
 * undefined for invalid input.
 */
function fromBase64(text: string): Uint8Array | undefined {
  // Fast path: almost all input is canonical base64, and re-encoding verifies that much faster than the
  // patterns below.
  const bytes = Buffer.from(text, "base64");
  if (bytes.toString("base64") === text) return bytes;

  const encoded = /[\r\n]/.test(text) ? text.replaceAll(/[\r\n]/g, "") : text;
  const digits = encoded.replace(/={1,2}$/, "");
  const isUrl = /[-_]/.test(encoded);
  const alphabet = isUrl ? /^[\w-]*$/ : /^[A-Za-z0-9+/]*$/;
  if (!alphabet.test(digits)) return undefined;

  // A single digit has too few bits for a byte.
  if (digits.length % 4 === 1) return undefined;

  const expectsPadding = text.length % 4 === 0;
  const hasValidPadding = expectsPadding ? encoded.length % 4 === 0 : digits === encoded;
  if (!hasValidPadding) return undefined;

  return Buffer.from(encoded, isUrl ? "base64url" : "base64");
}
