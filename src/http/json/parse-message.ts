/**
 * Transcodes JSON to protobuf bytes according to the protobuf JSON mapping: both .proto and camelCase names
 * are accepted, unknown fields are ignored, and 64-bit integers keep full precision whether quoted or not.
 * Errors use the texts of Go's protojson, with line and column. `ValueSplitter` has already validated the
 * JSON syntax.
 */

import { FieldWriter } from "../../codec/field-writer.ts";
import { layoutOf, type MessageTable, type TableField } from "../../codec/message-table.ts";
import { encodeUtf8 } from "../../codec/protowire-write.ts";
import type { ScalarName } from "../../codec/scalars.ts";
import { EtcdError, GrpcCode } from "../../errors/etcd-error.ts";
import { goQuote } from "../../lib/go-quote.ts";
import type { Steps } from "../../lib/steps.ts";
import { ValueSplitter } from "./value-splitter.ts";

/** Decodes the JSON string of a `bytes` field (base64 or plain text). Returns undefined if it is invalid. */
export type BytesOf = (text: string, field: TableField) => Uint8Array | undefined;

const charactersPerStep = 4096;

/**
 * Maximum size in bytes of a JSON request, given the limit for its protobuf form. The margin covers base64
 * and field names.
 */
export const jsonBytesMax = (maxReceiveBytes: number): number => 2 * maxReceiveBytes + 64 * 1024;

/**
 * Like `parseMessage`, for unvalidated bytes that must hold exactly one JSON value.
 * @throws EtcdError InvalidArgument.
 */
export function* parseDocument(desc: MessageTable, json: Uint8Array): Steps<Uint8Array> {
  const splitter = new ValueSplitter(json.length);
  let document: Uint8Array | undefined;
  for (const value of splitter.pushInSteps(json)) {
    if (value === undefined) yield;
    else if (document === undefined) document = value;
    else throw invalidArgument("expected one JSON value, got several");
  }
  if (splitter.end() !== undefined || document === undefined)
    throw invalidArgument("expected one JSON object");
  return yield* parseMessage(desc, document);
}

/**
 * Transcodes one syntactically valid JSON value to protobuf.
 * @throws EtcdError InvalidArgument, with protojson's text.
 */
export function* parseMessage(
  desc: MessageTable,
  json: Uint8Array,
  bytesOf: BytesOf = fromBase64,
): Steps<Uint8Array> {
  let text: string;
  try {
    text = utf8.decode(json);
  } catch {
    throw invalidArgument("proto: syntax error: invalid UTF-8 in string");
  }
  const writer = new FieldWriter();
  try {
    yield* new MessageParser(text, bytesOf).message(desc, writer);
  } catch (error) {
    if (error instanceof RangeError) throw invalidArgument("proto: exceeded max recursion depth");
    throw error;
  }
  return yield* writer.finish();
}

const utf8 = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

interface Names {
  readonly fields: ReadonlyMap<string, TableField>;
}
const namesOf = new WeakMap<MessageTable, Names>();

function fieldNamed(desc: MessageTable, name: string): TableField | undefined {
  let names = namesOf.get(desc);
  if (!names) {
    names = {
      fields: new Map(
        layoutOf(desc).fields.flatMap((f) => [[f.name, f] as const, [f.localName, f] as const]),
      ),
    };
    namesOf.set(desc, names);
  }
  return names.fields.get(name);
}

const integerRanges: Readonly<Partial<Record<ScalarName, readonly [bigint, bigint]>>> = {
  int64: [-(1n << 63n), (1n << 63n) - 1n],
  uint64: [0n, (1n << 64n) - 1n],
  uint32: [0n, (1n << 32n) - 1n],
};

const spaces = /[ \n\r\t]*/y;
const literal = /[^,\]} \n\r\t]*/y;

class MessageParser {
  readonly #text: string;
  readonly #bytesOf: BytesOf;
  #at = 0;
  #stepEnd = charactersPerStep;

  constructor(text: string, bytesOf: BytesOf) {
    this.#text = text;
    this.#bytesOf = bytesOf;
  }

  *message(desc: MessageTable, writer: FieldWriter): Steps<void> {
    this.#skipSpace();
    if (this.#text[this.#at] !== "{") throw this.#unexpectedToken();
    this.#at++;
    const seenFields = new Set<TableField>();
    const seenOneofs = new Set<string>();
    for (;;) {
      if (this.#isStepOver()) yield;
      this.#skipSpace();
      if (this.#consume("}")) return;
      this.#consume(",");
      this.#skipSpace();
      const at = this.#at;
      const name = this.#string();
      this.#skipSpace();
      this.#consume(":");
      this.#skipSpace();
      const field = fieldNamed(desc, name);
      if (field === undefined) {
        yield* this.#skipValue();
        continue;
      }
      if (seenFields.has(field)) throw this.#error(at, `duplicate field ${goQuote(name)}`);
      seenFields.add(field);
      if (this.#text[this.#at] === "n") {
        this.#at += "null".length;
        continue;
      }
      const { oneof } = field;
      if (oneof !== undefined) {
        const conflict = `oneof ${desc.typeName}.${oneof.name} is already set`;
        if (seenOneofs.has(oneof.name)) throw this.#error(at, `error parsing ${goQuote(name)}, ${conflict}`);
        seenOneofs.add(oneof.name);
      }
      yield* field.isRepeated ? this.#list(field, writer) : this.#element(field, writer);
    }
  }

  *#list(field: TableField, writer: FieldWriter): Steps<void> {
    if (this.#text[this.#at] !== "[") throw this.#unexpectedToken();
    this.#at++;
    for (;;) {
      if (this.#isStepOver()) yield;
      this.#skipSpace();
      if (this.#consume("]")) return;
      this.#consume(",");
      this.#skipSpace();
      yield* this.#element(field, writer);
    }
  }

  *#element(field: TableField, writer: FieldWriter): Steps<void> {
    if (field.message) {
      writer.begin(field.number);
      yield* this.message(field.message, writer);
      writer.end();
    } else if (field.enum) this.#enum(field, writer);
    else this.#scalar(field, writer);
  }

  #enum(field: TableField, writer: FieldWriter): void {
    const at = this.#at;
    if (this.#text[at] === '"') {
      const name = this.#string();
      const { numbers } = field.enum!;
      // A name from a newer version is ignored like an unknown field.
      if (Object.hasOwn(numbers, name)) writer.varint(field.number, BigInt(numbers[name]!));
      return;
    }
    const raw = this.#raw();
    const value = integerOf(raw, [-(1n << 31n), (1n << 31n) - 1n]);
    if (value === undefined) throw this.#invalidValue(at, "enum", field, raw);
    writer.varint(field.number, value);
  }

  #scalar(field: TableField, writer: FieldWriter): void {
    const type = field.scalar!;
    const at = this.#at;
    const isString = this.#text[at] === '"';
    const raw = this.#raw();
    const invalid = () => this.#invalidValue(at, type, field, raw);
    const range = integerRanges[type];
    if (range !== undefined) {
      const value = integerOf(isString ? unquoted(raw) : raw, range);
      if (value === undefined) throw invalid();
      if (value !== 0n || field.oneof || field.isRepeated) writer.varint(field.number, value);
    } else if (type === "bool") {
      if (raw !== "true" && raw !== "false") throw invalid();
      if (raw === "true" || field.oneof) writer.varint(field.number, raw === "true" ? 1n : 0n);
    } else if (type === "string") {
      if (!isString) throw invalid();
      writer.bytes(field.number, encodeUtf8(unquoted(raw)));
    } else {
      const bytes = isString ? this.#bytesOf(unquoted(raw), field) : undefined;
      if (bytes === undefined) throw invalid();
      writer.bytes(field.number, bytes);
    }
  }

  // ---- tokens ----

  #isStepOver(): boolean {
    if (this.#at < this.#stepEnd) return false;
    this.#stepEnd = this.#at + charactersPerStep;
    return true;
  }

  #skipSpace(): void {
    if (this.#text.charCodeAt(this.#at) <= 0x20) this.#skipRun(spaces);
  }

  #skipRun(run: RegExp): void {
    run.lastIndex = this.#at;
    run.test(this.#text);
    this.#at = run.lastIndex;
  }

  #consume(character: string): boolean {
    if (this.#text[this.#at] !== character) return false;
    this.#at++;
    return true;
  }

  #string(): string {
    const start = this.#at;
    this.#skipString();
    return unquoted(this.#text.slice(start, this.#at));
  }

  #skipString(): void {
    let end = this.#at + 1;
    for (;;) {
      end = this.#text.indexOf('"', end);
      let backslashes = 0;
      while (this.#text[end - 1 - backslashes] === "\\") backslashes++;
      end++;
      if (backslashes % 2 === 0) break;
    }
    this.#at = end;
  }

  /**
   * Consumes the next token and returns its source text. For an object or array, that is only the opening
   * bracket.
   */
  #raw(): string {
    const start = this.#at;
    if (this.#text[start] === '"') this.#skipString();
    else if ("[{".includes(this.#text[start]!)) this.#at++;
    else this.#skipRun(literal);
    return this.#text.slice(start, this.#at);
  }

  *#skipValue(): Steps<void> {
    let depth = 0;
    do {
      if (this.#isStepOver()) yield;
      this.#skipSpace();
      const character = this.#text[this.#at]!;
      if ("{[".includes(character)) {
        depth++;
        this.#at++;
      } else if ("}]".includes(character)) {
        depth--;
        this.#at++;
      } else if (",:".includes(character)) this.#at++;
      else this.#raw();
    } while (depth > 0);
  }

  // ---- errors ----

  #unexpectedToken(): EtcdError {
    const at = this.#at;
    return invalidArgument(
      `proto: syntax error ${this.#position(at)}: unexpected token ${excerpt(this.#raw())}`,
    );
  }

  #invalidValue(at: number, kind: string, field: TableField, raw: string): EtcdError {
    return this.#error(at, `invalid value for ${kind} field ${field.localName}: ${excerpt(raw)}`);
  }

  #error(at: number, message: string): EtcdError {
    return invalidArgument(`proto: ${this.#position(at)}: ${message}`);
  }

  /** Formats an offset as line and column. Columns count code points, starting at 1. */
  #position(at: number): string {
    let line = 1;
    let column = 1;
    for (let index = 0; index < at; index++) {
      const unit = this.#text.charCodeAt(index);
      if (unit === 0x0a) {
        line++;
        column = 1;
      } else if (unit < 0xdc00 || unit > 0xdfff) column++; // a low surrogate continues a character
    }
    return `(line ${line}:${column})`;
  }
}

/** An error quotes only the start of a token, which can be megabytes long. */
const excerpt = (token: string): string => (token.length > 1024 ? `${token.slice(0, 1024)}...` : token);

function invalidArgument(message: string): EtcdError {
  return new EtcdError(GrpcCode.invalidArgument, message);
}

const unquoted = (raw: string): string =>
  raw.includes("\\") ? (JSON.parse(raw) as string) : raw.slice(1, -1);

/**
 * Parses a JSON number that is an integer in any notation (`1e3`, `5.0`). Returns undefined if it is not an
 * integer or is out of range.
 */
function integerOf(raw: string, [min, max]: readonly [bigint, bigint]): bigint | undefined {
  const match = /^(-?)(0|[1-9]\d*)(?:\.(\d+))?(?:[eE]([+-]?\d{1,4}))?$/.exec(raw);
  if (!match) return undefined;
  const [, sign, integerPart, fraction = "", exponentText = "0"] = match;
  const digits = `${integerPart}${fraction}`.replace(/^0+/, "");
  if (digits === "") return 0n;
  const zeros = countTrailingZeros(digits);
  const exponent = Number(exponentText) - fraction.length;
  if (exponent < -zeros || digits.length + exponent > 20) return undefined;
  const scaled = exponent < 0 ? digits.slice(0, exponent) : digits + "0".repeat(exponent);
  const value = BigInt(`${sign}${scaled}`);
  return value < min || value > max ? undefined : value;
}

/**
 * Uses a loop because a regular expression ending in `$` would take quadratic time, and a request may contain
 * a million zeros.
 */
function countTrailingZeros(digits: string): number {
  let at = digits.length;
  while (digits[at - 1] === "0") at--;
  return digits.length - at;
}

/**
 * Decodes standard or URL-safe base64. Padding is expected only if the length is a multiple of 4. Returns
 * undefined for invalid input.
 */
export function fromBase64(text: string): Uint8Array | undefined {
  // Fast path: almost all input is canonical base64, and re-encoding verifies that much faster than the
  // patterns below.
  const bytes = Buffer.from(text, "base64");
  if (bytes.toString("base64") === text) return bytes;
  const encoded = /[\r\n]/.test(text) ? text.replaceAll(/[\r\n]/g, "") : text;
  const isPadded = text.length % 4 === 0;
  const isUrl = /[-_]/.test(encoded);
  const digits = encoded.replace(/={1,2}$/, "");
  if (!(isUrl ? /^[\w-]*$/ : /^[A-Za-z0-9+/]*$/).test(digits)) return undefined;
  if (digits.length % 4 === 1 || (isPadded ? encoded.length % 4 !== 0 : digits !== encoded)) return undefined;
  return Buffer.from(encoded, isUrl ? "base64url" : "base64");
}
