/**
 * Transcodes protobuf bytes to JSON as protojson does for etcd: .proto field names, 64-bit integers as
 * strings, bytes in base64, default values omitted. It converts the wire format directly to text in chunks,
 * without building message objects, so a response of any size needs little memory and does not block the
 * event loop.
 */
import { type EnumTable, layoutOf, type MessageTable, type TableField } from "../../codec/message-table.ts";
import { noBytes, Reader } from "../../codec/protowire-read.ts";
import { assert } from "../../lib/assert.ts";
import { concatBytes } from "../../lib/bytes.ts";

/** Approximate size of an output chunk, in characters. */
export const chunkCharacters = 32 * 1024;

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
): Generator<string, void, undefined> {
  const writer = new MessageWriter(options);
  yield* writer.message(desc, parts);
  yield writer.take();
}

class MessageWriter {
  #text = "";
  readonly #escapeHtml: boolean;
  readonly #textOf: TextOf | undefined;
  readonly #camelCase: boolean;

  constructor({ escapeHtml = false, textOf, camelCase = false }: WriteOptions) {
    this.#escapeHtml = escapeHtml;
    this.#textOf = textOf;
    this.#camelCase = camelCase;
  }

  take(): string {
    const text = this.#text;
    this.#text = "";
    return text;
  }

  *message(desc: MessageTable, parts: readonly Uint8Array[]): Generator<string, void, undefined> {
    const { byNumber, maps } = layoutOf(desc);
    const input = new SplitMessage(parts);
    const written: TableField[] = [];
    this.#text += "{";
    while (input.more()) {
      const tag = input.reader.tag();
      const field = byNumber.get(tag >>> 3) ?? maps.get(tag >>> 3);
      if (isVarint(tag)) this.#integer(field, input.reader, written);
      else {
        const body = input.body();
        if (field?.message === undefined) this.#bytes(field, concatBytes(body), written);
        else {
          this.#begin(field, false, written);
          if (field.isMap) yield* this.#mapEntry(field.message, new Reader(concatBytes(body)));
          else if (layoutOf(field.message).isFlat) this.#flat(field.message, new Reader(concatBytes(body)));
          else yield* this.message(field.message, body);
        }
      }
      if (this.#text.length >= chunkCharacters) yield this.take();
    }
    this.#text += `${closerOf(written.at(-1))}}`;
  }

  /** Writes a message without nested messages, such as a key-value pair, without the cost of a generator. */
  #flat(desc: MessageTable, reader: Reader): void {
    const { byNumber } = layoutOf(desc);
    const written: TableField[] = [];
    this.#text += "{";
    while (reader.more()) {
      const tag = reader.tag();
      const field = byNumber.get(tag >>> 3);
      if (isVarint(tag)) this.#integer(field, reader, written);
      else this.#bytes(field, reader.bytesField(), written);
    }
    this.#text += `${closerOf(written.at(-1))}}`;
  }

  /** An entry of a map is encoded as a message with the key in field 1 and the value in field 2. */
  *#mapEntry(valueDesc: MessageTable, entry: Reader): Generator<string, void, undefined> {
    let key = "";
    let value = noBytes;
    while (entry.more()) {
      if (entry.tag() >>> 3 === 1) key = entry.string();
      else value = entry.bytesField();
    }
    this.#text += `${this.#quoted(key)}:`;
    yield* this.message(valueDesc, [value]);
  }

  /** Writes what precedes a value: a comma or the field's name. Returns false for a default value, which is omitted. */
  #begin(field: TableField, isZero: boolean, written: TableField[]): boolean {
    const previous = written.at(-1);
    if (previous === field && field.isRepeated) {
      this.#text += ",";
      return true;
    }
    if (!field.isRepeated && !field.oneof && isZero) return false;
    assert(!written.includes(field), "a field occurs twice in a response");
    if (previous !== undefined) this.#text += `${closerOf(previous)},`;
    this.#text += `"${this.#camelCase ? field.localName : field.name}":`;
    if (field.isRepeated) this.#text += field.isMap ? "{" : "[";
    written.push(field);
    return true;
  }

  /** Reads and writes a varint field. `field` is undefined for an unknown field, which is skipped. */
  #integer(field: TableField | undefined, reader: Reader, written: TableField[]): void {
    const start = reader.at;
    let value: number | bigint = field?.scalar === "uint64" ? reader.uint() : reader.int();
    if (field === undefined || !this.#begin(field, value === 0, written)) return;
    // Creating a bigint is slow, so only a value that was rounded is read again.
    if (!Number.isSafeInteger(value)) {
      reader.at = start;
      value = field.scalar === "uint64" ? reader.bigUint() : reader.bigInt();
    }
    if (field.enum) this.#text += enumText(field.enum, Number(value));
    else if (field.scalar === "bool") this.#text += value === 0 ? "false" : "true";
    else this.#text += field.scalar === "uint32" ? value : `"${value}"`;
  }

  /** Writes a `bytes` or `string` field, unless it is unknown. */
  #bytes(field: TableField | undefined, bytes: Uint8Array, written: TableField[]): void {
    if (field === undefined || !this.#begin(field, bytes.length === 0, written)) return;
    if (field.scalar === "string") this.#text += this.#quoted(decoder.decode(bytes));
    else this.#text += this.#textOf ? this.#quoted(this.#textOf(bytes, field)) : `"${toBase64(bytes)}"`;
  }

  #quoted(text: string): string {
    const quoted = JSON.stringify(text);
    return this.#escapeHtml ? escapeHtml(quoted) : quoted;
  }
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

function closerOf(field: TableField | undefined): string {
  if (field?.isRepeated !== true) return "";
  return field.isMap ? "}" : "]";
}

function enumText({ numbers }: EnumTable, number: number): string {
  for (const name in numbers) if (numbers[name] === number) return `"${name}"`;
  return String(number);
}

const decoder = new TextDecoder();

/** Adds the escapes that Go's encoding/json uses to make its output safe to embed in HTML and JavaScript. */
export function escapeHtml(json: string): string {
  return json.replaceAll(
    /[<>&\u2028\u2029]/g,
    (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );
}

function toBase64(bytes: Uint8Array): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString("base64");
}
