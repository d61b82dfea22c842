/**
 * Transcodes protobuf bytes to JSON as protojson does for etcd: .proto field names, 64-bit integers as
 * strings, bytes in base64, default values omitted. It converts the wire format directly to UTF-8 in chunks,
 * without building message objects or strings, so a response of any size needs little memory and does not block the
 * event loop.
 */
import { layoutOf, type MessageTable, type TableField } from "../../codec/message-table.ts";
import { noBytes, Reader } from "../../codec/protowire-read.ts";
import { assert } from "../../lib/assert.ts";
import { concatBytes } from "../../lib/bytes.ts";
import { sizeOf } from "../../transport/local/local-call.ts";

/** Approximate size of an output chunk. */
const chunkBytes = 32 * 1024;
/** Transcoding a message of up to this size takes less than a millisecond. */
export const singleStepBytesMax = 64 * 1024;
/** Longer values are encoded by the runtime, whose speed then outweighs the cost of the call. */
const loopedBase64BytesMax = 1024;

/** Converts a `bytes` field to text, replacing the default base64. */
export type TextOf = (bytes: Uint8Array, field: TableField) => string;

export interface WriteOptions {
  /** Escape `<`, `>` and `&` as Go's encoding/json does. Used for streaming responses. */
  readonly escapeHtml?: boolean;
  readonly textOf?: TextOf;
  /** Use protobuf's JSON names (`rangeEnd`), as Connect does, instead of the names in the .proto files. */
  readonly camelCase?: boolean;
}

/** Yields the JSON of the message that is the concatenation of `parts`. */
export function* writeMessage(
  desc: MessageTable,
  parts: readonly Uint8Array[],
  options: WriteOptions = {},
): Generator<Buffer, void, undefined> {
  const writer = new MessageWriter(options);
  yield* writer.messageInChunks(fieldsOf(desc), parts);
  yield writer.take();
}

/** Like `writeMessage`, in one step. For messages of up to `singleStepBytesMax`. */
export function messageJson(desc: MessageTable, parts: readonly Uint8Array[], options: WriteOptions): Buffer {
  const writer = new MessageWriter(options);
  writer.message(fieldsOf(desc), new Reader(concatBytes(parts)));
  return writer.take();
}

/** A field with its JSON syntax prepared. */
interface JsonField {
  readonly field: TableField;
  /** What precedes the first value, such as `"kvs":[`, with the .proto name and with the camelCase name. */
  readonly opener: Uint8Array;
  readonly camelCaseOpener: Uint8Array;
  /** The bracket that follows the last value, or 0. */
  readonly closer: number;
  readonly bit: number;
  /** The fields of a nested message, once they have been needed. */
  nested: JsonFields | undefined;
}

/** Indexed by field number. */
type JsonFields = readonly (JsonField | undefined)[];

const jsonFields = new Map<MessageTable, JsonFields>();

function fieldsOf(desc: MessageTable): JsonFields {
  const known = jsonFields.get(desc);
  if (known !== undefined) return known;
  const { fields, maps } = layoutOf(desc);
  const byNumber: (JsonField | undefined)[] = [];
  for (const [index, field] of [...fields, ...maps.values()].entries()) {
    assert(index < 32, "a response has at most 32 fields");
    const [open = "", close = "\0"] = field.isRepeated ? (field.isMap ? "{}" : "[]") : "";
    byNumber[field.number] = {
      field,
      opener: Buffer.from(`"${field.name}":${open}`),
      camelCaseOpener: Buffer.from(`"${field.localName}":${open}`),
      closer: close.charCodeAt(0),
      bit: 1 << index,
      nested: undefined,
    };
  }
  jsonFields.set(desc, byNumber);
  return byNumber;
}

function nestedOf(json: JsonField): JsonFields {
  json.nested ??= fieldsOf(json.field.message!);
  return json.nested;
}

const quote = 0x22;
const comma = 0x2c;
const trueText = Buffer.from("true");
const falseText = Buffer.from("false");
/** Covers a field's name, its punctuation and an integer. */
const fieldBytesMax = 128;

/** All writers share this buffer, because none of them holds output when it returns or yields. */
const scratch = Buffer.allocUnsafeSlow(3 * chunkBytes);

class MessageWriter {
  readonly #options: WriteOptions;
  #out: Buffer = scratch;
  #at = 0;
  /** The last field written in the current message, and the bits of all its fields so far. */
  #previous: JsonField | undefined = undefined;
  #written = 0;

  constructor(options: WriteOptions) {
    this.#options = options;
  }

  /** Removes and returns the output so far. */
  take(): Buffer {
    const out = this.#out;
    const length = this.#at;
    this.#out = scratch;
    this.#at = 0;
    if (out !== scratch) return out.subarray(0, length);
    const chunk = Buffer.allocUnsafe(length);
    scratch.copy(chunk, 0, 0, length);
    return chunk;
  }

  /** Writes the message that extends to `reader.end`. */
  message(fields: JsonFields, reader: Reader): void {
    const previous = this.#previous;
    const written = this.#written;
    const { end } = reader;
    this.#open();
    while (reader.at < end) {
      const tag = reader.tag();
      const json = fields[tag >>> 3];
      if (isVarint(tag)) {
        this.#integer(json, reader);
        continue;
      }
      const length = reader.uint();
      assert(length <= end - reader.at, "a response is truncated");
      reader.end = reader.at + length;
      if (json !== undefined) this.#delimited(json, reader);
      reader.at = reader.end;
      reader.end = end;
    }
    this.#close(previous, written);
  }

  *messageInChunks(fields: JsonFields, parts: readonly Uint8Array[]): Generator<Buffer, void, undefined> {
    const previous = this.#previous;
    const written = this.#written;
    const input = new SplitMessage(parts);
    this.#open();
    while (input.more()) {
      const tag = input.reader.tag();
      const json = fields[tag >>> 3];
      if (isVarint(tag)) this.#integer(json, input.reader);
      else {
        const body = input.body();
        if (json?.field.message !== undefined && !json.field.isMap && sizeOf(body) > chunkBytes) {
          this.#begin(json, false);
          yield* this.messageInChunks(nestedOf(json), body);
        } else if (json !== undefined) this.#delimited(json, new Reader(concatBytes(body)));
      }
      if (this.#at >= chunkBytes) yield this.take();
    }
    this.#close(previous, written);
  }

  #open(): void {
    this.#reserve(1);
    this.#out[this.#at++] = 0x7b;
    this.#previous = undefined;
    this.#written = 0;
  }

  /** Ends a message and restores the state of the enclosing one. */
  #close(previous: JsonField | undefined, written: number): void {
    this.#reserve(2);
    if (this.#previous?.closer) this.#out[this.#at++] = this.#previous.closer;
    this.#out[this.#at++] = 0x7d;
    this.#previous = previous;
    this.#written = written;
  }

  /** Writes what precedes a value: a comma or the field's name. Returns false for a default value, which is omitted. */
  #begin(json: JsonField, isZero: boolean): boolean {
    const { field } = json;
    if (isZero && !field.isRepeated && !field.oneof) return false;
    this.#reserve(fieldBytesMax);
    const previous = this.#previous;
    if (previous === json && field.isRepeated) {
      this.#out[this.#at++] = comma;
      return true;
    }
    assert((this.#written & json.bit) === 0, "a field occurs twice in a response");
    if (previous?.closer) this.#out[this.#at++] = previous.closer;
    if (previous !== undefined) this.#out[this.#at++] = comma;
    this.#at = put(this.#out, this.#at, this.#options.camelCase ? json.camelCaseOpener : json.opener);
    this.#previous = json;
    this.#written |= json.bit;
    return true;
  }

  /** Reads and writes a varint field. `json` is undefined for an unknown field, which is skipped. */
  #integer(json: JsonField | undefined, reader: Reader): void {
    const low = reader.enum();
    const { high } = reader;
    const isZero = (low | high) === 0;
    if (json === undefined || !this.#begin(json, isZero)) return;
    const { scalar, enum: values } = json.field;
    const out = this.#out;
    if (values !== undefined) {
      const name = Object.keys(values.numbers).find((key) => values.numbers[key] === low);
      this.#text(name === undefined ? String(low) : `"${name}"`);
    } else if (scalar === "bool") this.#at = put(out, this.#at, isZero ? falseText : trueText);
    else if (scalar === "uint32") this.#at = putUint64(out, this.#at, low >>> 0, 0);
    else {
      let at = this.#at;
      out[at++] = quote;
      if (high < 0 && scalar === "int64") {
        out[at++] = 0x2d;
        at = putUint64(out, at, -low >>> 0, (low === 0 ? -high : ~high) >>> 0);
      } else at = putUint64(out, at, low >>> 0, high >>> 0);
      out[at] = quote;
      this.#at = at + 1;
    }
  }

  /** Writes a length-delimited field whose value extends to `reader.end`. */
  #delimited(json: JsonField, reader: Reader): void {
    const { field } = json;
    if (!this.#begin(json, field.message === undefined && !reader.more())) return;
    const { textOf } = this.#options;
    if (field.isMap) this.#mapEntry(nestedOf(json), reader);
    else if (field.message !== undefined) this.message(nestedOf(json), reader);
    else if (field.scalar === "string") this.#text(this.#quoted(decoder.decode(reader.rest())));
    else if (textOf !== undefined) this.#text(this.#quoted(textOf(reader.rest(), field)));
    else this.#base64(reader);
  }

  /** An entry of a map is encoded as a message with the key in field 1 and the value in field 2. */
  #mapEntry(valueFields: JsonFields, entry: Reader): void {
    let key = "";
    let value = noBytes;
    while (entry.more()) {
      if (entry.tag() >>> 3 === 1) key = entry.string();
      else value = entry.bytesField();
    }
    this.#text(`${this.#quoted(key)}:`);
    this.message(valueFields, new Reader(value));
  }

  #base64({ bytes, at, end }: Reader): void {
    const length = end - at;
    this.#reserve(Math.ceil(length / 3) * 4 + 2);
    const out = this.#out;
    out[this.#at++] = quote;
    if (length <= loopedBase64BytesMax) this.#at = putBase64(out, this.#at, bytes, at, end);
    else {
      const text = Buffer.from(bytes.buffer, bytes.byteOffset + at, length).toString("base64");
      this.#at += out.write(text, this.#at, "latin1");
    }
    out[this.#at++] = quote;
  }

  #quoted(text: string): string {
    const quoted = JSON.stringify(text);
    return this.#options.escapeHtml ? escapeHtml(quoted) : quoted;
  }

  #text(text: string): void {
    this.#reserve(Buffer.byteLength(text));
    this.#at += this.#out.write(text, this.#at);
  }

  #reserve(count: number): void {
    if (this.#at + count <= this.#out.length) return;
    const larger = Buffer.allocUnsafeSlow(2 * this.#at + count + 8 * fieldBytesMax);
    this.#out.copy(larger, 0, 0, this.#at);
    this.#out = larger;
  }
}

// The following functions write into `out` at `at`, and return the end offset.

function put(out: Uint8Array, at: number, text: Uint8Array): number {
  for (let index = 0; index < text.length; index++) out[at + index] = text[index]!;
  return at + text.length;
}

/** Writes an integer, given as two unsigned 32-bit halves, in decimal. A bigint would be several times slower. */
function putUint64(out: Uint8Array, at: number, low: number, high: number): number {
  if (high === 0 && low < 1e9) return putDigits(out, at, low, 1);
  // 2^32 is 4294 * 10^6 + 967296. Both sums are below 2^53, and therefore exact.
  const units = high * 967_296 + low;
  const carry = Math.floor(units / 1e6);
  const millions = high * 4294 + carry;
  const leading = Math.floor(millions / 1e6);
  if (leading > 0) at = putDigits(out, at, leading, 1);
  at = putDigits(out, at, millions - leading * 1e6, leading > 0 ? 6 : 1);
  return putDigits(out, at, units - carry * 1e6, 6);
}

/** Writes an integer below 10^9, padded with zeros to `width` digits. */
function putDigits(out: Uint8Array, at: number, value: number, width: number): number {
  let rest = value | 0;
  let count = 1;
  for (let limit = 10; limit <= rest; limit *= 10) count++;
  const end = at + Math.max(count, width);
  for (let index = end - 1; index >= at; index--) {
    const quotient = (rest / 10) | 0;
    out[index] = 0x30 + rest - quotient * 10;
    rest = quotient;
  }
  return end;
}

const base64Digits = Buffer.from("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/");

function putBase64(out: Uint8Array, at: number, bytes: Uint8Array, start: number, end: number): number {
  for (let from = start; from < end; from += 3, at += 4) {
    const second = from + 1 < end ? bytes[from + 1]! : 0;
    const group = (bytes[from]! << 16) | (second << 8) | (from + 2 < end ? bytes[from + 2]! : 0);
    out[at] = base64Digits[group >> 18]!;
    out[at + 1] = base64Digits[(group >> 12) & 63]!;
    out[at + 2] = base64Digits[(group >> 6) & 63]!;
    out[at + 3] = base64Digits[group & 63]!;
  }
  const remainder = (end - start) % 3;
  if (remainder > 0) out[at - 1] = 0x3d;
  if (remainder === 1) out[at - 2] = 0x3d;
  return at;
}

/** etcd's messages have only varint and length-delimited fields. */
function isVarint(tag: number): boolean {
  assert((tag & 5) === 0, "expected a varint or length-delimited field");
  return (tag & 7) === 0;
}

/** Maximum size of a tag and the varint that follows it. */
const fieldHeadBytes = 15;

/** Reads a message that is split over several arrays at arbitrary offsets, without joining them. */
class SplitMessage {
  reader = new Reader(noBytes);
  /** The parts after `reader`, in reverse order. */
  readonly #unread: Uint8Array[];

  constructor(parts: readonly Uint8Array[]) {
    this.#unread = parts.toReversed();
  }

  /** Whether another field follows. If so, `reader` holds its tag and its varint value or length. */
  more(): boolean {
    while (this.#unread.length > 0 && this.reader.end - this.reader.at < fieldHeadBytes) {
      const part = this.#unread.pop()!;
      if (!this.reader.more()) this.reader = new Reader(part);
      else {
        this.reader = new Reader(concatBytes([this.reader.rest(), part.subarray(0, fieldHeadBytes)]));
        if (part.length > fieldHeadBytes) this.#unread.push(part.subarray(fieldHeadBytes));
      }
    }
    return this.reader.more();
  }

  /** Reads the value of a length-delimited field, as views into the parts. */
  body(): Uint8Array[] {
    const views: Uint8Array[] = [];
    for (let left = this.reader.uint(); ; this.reader = new Reader(this.#unread.pop()!)) {
      const view = this.reader.bytes.subarray(this.reader.at, this.reader.at + left);
      views.push(view);
      this.reader.at += view.length;
      left -= view.length;
      if (left === 0) return views;
      assert(this.#unread.length > 0, "a response is truncated");
    }
  }
}

const decoder = new TextDecoder();

/** Adds the escapes that Go's encoding/json uses to make its output safe to embed in HTML and JavaScript. */
export function escapeHtml(json: string): string {
  return json.replaceAll(
    /[<>&\u2028\u2029]/g,
    (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );
}
