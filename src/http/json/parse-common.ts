/**
 * Transcodes the JSON that clients commonly send to protobuf, reading each byte once. It has no errors of
 * its own: invalid or unusual input (escapes, non-ASCII text, null, unknown fields, negative or fractional
 * numbers, other base64 variants) is left to `parse-message.ts`, which gives the same bytes for any input that
 * both accept.
 */
import { layoutOf, type MessageTable, type TableField } from "../../codec/message-table.ts";
import { varintSize, writeBigVarint, writeVarint } from "../../codec/protowire-write.ts";

/** The parser cannot yield, and these limits keep it to about a millisecond. */
const inputBytesMax = 256 * 1024;
const valuesMax = 4096;
const depthMax = 16;

const quote = 0x22;
const backslash = 0x5c;
const comma = 0x2c;
const colon = 0x3a;
const equals = 0x3d;
const openObject = 0x7b;
const closeObject = 0x7d;
const openArray = 0x5b;
const closeArray = 0x5d;

/** The value of each base64 digit, and -1 for other bytes. */
const base64Values = new Int8Array(256).fill(-1);
for (const [value, digit] of [
  ..."ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/",
].entries()) {
  base64Values[digit.charCodeAt(0)] = value;
}

const trueText = Buffer.from("true");
const falseText = Buffer.from("false");

/** A field under one of its names. */
interface NamedField {
  /** The name in quotes. */
  readonly text: Uint8Array;
  readonly field: TableField;
  /** Detects duplicates. The members of a oneof share a bit. */
  readonly bit: number;
  /** The fields of a nested message, once they have been needed. */
  nested: readonly NamedField[] | undefined;
  readonly enumValues: readonly { readonly text: Uint8Array; readonly number: number }[];
}

const namedFields = new Map<MessageTable, readonly NamedField[]>();

function namedFieldsOf(desc: MessageTable): readonly NamedField[] {
  let named = namedFields.get(desc);
  if (named === undefined) {
    const { fields } = layoutOf(desc);
    const quoted = (name: string) => Buffer.from(`"${name}"`);
    named = fields.flatMap((field, index) => {
      const { oneof } = field;
      const bit = 1 << (oneof ? fields.findIndex((other) => other.oneof?.name === oneof.name) : index);
      const numbers = Object.entries(field.enum?.numbers ?? {});
      const enumValues = numbers.map(([name, number]) => ({ text: quoted(name), number }));
      const names = new Set([field.name, field.localName]);
      return [...names].map((name) => ({ text: quoted(name), field, bit, nested: undefined, enumValues }));
    });
    namedFields.set(desc, named);
  }
  return named;
}

/** The output is never much longer than the input. */
const scratch = new Uint8Array(inputBytesMax + 4096);

/** Returns the protobuf encoding of `json`, which must be exactly one object, or undefined to decline. */
export function parseCommon(desc: MessageTable, json: Uint8Array): Uint8Array | undefined {
  if (json.length > inputBytesMax) return undefined;
  const parser = new CommonParser(json);
  if (!parser.message(namedFieldsOf(desc), 0) || parser.peek() >= 0) return undefined;
  return parser.length <= scratch.length ? scratch.slice(0, parser.length) : undefined;
}

/** Each method that returns a boolean returns false to decline the input. */
class CommonParser {
  /** Bytes written to `scratch`. */
  length = 0;
  readonly #json: Uint8Array;
  #at = 0;
  #values = 0;

  constructor(json: Uint8Array) {
    this.#json = json;
  }

  /** Skips whitespace and returns the next byte, or -1 at the end. */
  peek(): number {
    const json = this.#json;
    for (; this.#at < json.length; this.#at++) {
      const byte = json[this.#at]!;
      if (byte > 0x20 || (byte !== 0x20 && byte !== 0x0a && byte !== 0x0d && byte !== 0x09)) return byte;
    }
    return -1;
  }

  #consume(byte: number): boolean {
    if (this.peek() !== byte) return false;
    this.#at++;
    return true;
  }

  #consumeText(text: Uint8Array): boolean {
    const json = this.#json;
    const at = this.#at;
    if (at + text.length > json.length) return false;
    for (let index = 0; index < text.length; index++) if (json[at + index] !== text[index]) return false;
    this.#at = at + text.length;
    return true;
  }

  /** Consumes the text of one of `choices` and returns that choice. */
  #choose<T extends { readonly text: Uint8Array }>(choices: readonly T[]): T | undefined {
    this.peek();
    for (let index = 0; index < choices.length; index++) {
      if (this.#consumeText(choices[index]!.text)) return choices[index];
    }
    return undefined;
  }

  message(fields: readonly NamedField[], depth: number): boolean {
    if (depth > depthMax || !this.#consume(openObject)) return false;
    if (this.#consume(closeObject)) return true;
    let seen = 0;
    do {
      const named = this.#choose(fields);
      if (named === undefined || (seen & named.bit) !== 0 || !this.#consume(colon)) return false;
      seen |= named.bit;
      if (!(named.field.isRepeated ? this.#list(named, depth) : this.#element(named, depth))) return false;
    } while (this.#consume(comma));
    return this.#consume(closeObject);
  }

  #list(named: NamedField, depth: number): boolean {
    if (!this.#consume(openArray)) return false;
    if (this.#consume(closeArray)) return true;
    do {
      if (!this.#element(named, depth)) return false;
    } while (this.#consume(comma));
    return this.#consume(closeArray);
  }

  #element(named: NamedField, depth: number): boolean {
    const { field } = named;
    if (++this.#values > valuesMax) return false;
    if (field.message !== undefined) return this.#nested(named, depth);
    if (field.scalar === "bytes") return this.#bytes(field);
    if (field.scalar === "string") return this.#string(field);
    const isQuoted = this.peek() === quote;
    if (field.scalar === "bool") {
      const isTrue = this.#consumeText(trueText);
      if (isTrue || field.oneof) this.#writeField(field.number * 8, isTrue ? 1 : 0);
      return isTrue || this.#consumeText(falseText);
    }
    if (!isQuoted) return this.#integer(field);
    if (field.enum === undefined)
      return this.#consume(quote) && this.#integer(field) && this.#json[this.#at++] === quote;
    const value = this.#choose(named.enumValues);
    if (value !== undefined) this.#writeField(field.number * 8, value.number);
    return value !== undefined;
  }

  /** Writes a tag and a varint, which is the value or the length of the field. */
  #writeField(tag: number, value: number): void {
    this.length = writeVarint(scratch, writeVarint(scratch, this.length, tag), value);
  }

  #nested(named: NamedField, depth: number): boolean {
    this.#writeField(named.field.number * 8 + 2, 0);
    const start = this.length;
    named.nested ??= namedFieldsOf(named.field.message!);
    if (!this.message(named.nested, depth + 1)) return false;
    const length = this.length - start;
    const extraBytes = varintSize(length) - 1;
    if (extraBytes > 0) scratch.copyWithin(start + extraBytes, start, this.length);
    writeVarint(scratch, start - 1, length);
    this.length += extraBytes;
    return true;
  }

  #integer(field: TableField): boolean {
    const json = this.#json;
    const start = this.#at;
    let at = start;
    let value = 0;
    for (; at < json.length && json[at]! >= 0x30 && json[at]! <= 0x39; at++)
      value = value * 10 + (json[at]! - 0x30);
    this.#at = at;
    const digits = at - start;
    if (digits === 0 || digits > 20 || (digits > 1 && json[start] === 0x30)) return false;
    const is64Bit = field.scalar === "int64" || field.scalar === "uint64";
    if (digits > 9 && !is64Bit) return false;
    if (digits <= 15) {
      if (value !== 0 || field.enum || field.oneof || field.isRepeated)
        this.#writeField(field.number * 8, value);
      return true;
    }
    const exact = BigInt(String.fromCharCode(...json.subarray(start, at)));
    this.length = writeBigVarint(scratch, writeVarint(scratch, this.length, field.number * 8), exact);
    return exact >> (field.scalar === "int64" ? 63n : 64n) === 0n;
  }

  /** Consumes an opening quote and returns the offset of the next quote, or -1. */
  #openString(): number {
    return this.#consume(quote) ? this.#json.indexOf(quote, this.#at) : -1;
  }

  #string(field: TableField): boolean {
    const end = this.#openString();
    if (end < 0) return false;
    this.#writeField(field.number * 8 + 2, end - this.#at);
    for (let at = this.#at; at < end; at++) {
      const byte = this.#json[at]!;
      if (byte < 0x20 || byte > 0x7e || byte === backslash) return false;
      scratch[this.length++] = byte;
    }
    this.#at = end + 1;
    return true;
  }

  #bytes(field: TableField): boolean {
    const end = this.#openString();
    const json = this.#json;
    const start = this.#at;
    if (end < 0 || (end - start) % 4 !== 0) return false;
    let padding = 0;
    if (json[end - 1] === equals) padding = json[end - 2] === equals ? 2 : 1;
    const length = ((end - start) >> 2) * 3 - padding;
    this.#writeField(field.number * 8 + 2, length);
    const isValid = decodeBase64(json, start, end - padding, this.length);
    this.length += length;
    this.#at = end + 1;
    return isValid;
  }
}

/** Decodes the unpadded digits `json[at, end)` into `scratch` at `to`. Returns false if one is invalid. */
function decodeBase64(json: Uint8Array, at: number, end: number, to: number): boolean {
  // An invalid digit makes its group negative.
  let allGroups = 0;
  for (; at + 4 <= end; at += 4, to += 3) {
    const group =
      (base64Values[json[at]!]! << 18) |
      (base64Values[json[at + 1]!]! << 12) |
      (base64Values[json[at + 2]!]! << 6) |
      base64Values[json[at + 3]!]!;
    allGroups |= group;
    scratch[to] = group >> 16;
    scratch[to + 1] = group >> 8;
    scratch[to + 2] = group;
  }
  let last = 0;
  for (let shift = 18; at < end; shift -= 6) last |= base64Values[json[at++]!]! << shift;
  scratch[to] = last >> 16;
  scratch[to + 1] = last >> 8;
  return (allGroups | last) >= 0;
}
