/**
 * Transcodes protobuf bytes to JSON as protojson does for etcd: .proto field names, 64-bit integers as
 * strings, bytes in base64, default values omitted. It converts the wire format directly to text in chunks,
 * without building message objects, so a response of any size needs little memory and does not block the
 * event loop.
 */
import { type EnumTable, layoutOf, type MessageTable, type TableField } from "../../codec/message-table.ts";
import { assert } from "../../lib/assert.ts";
import { WireReader } from "./wire-reader.ts";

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
  yield* writer.message(desc, new WireReader(parts));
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

  *message(desc: MessageTable, reader: WireReader): Generator<string, void, undefined> {
    const { byNumber, maps } = layoutOf(desc);
    const written: TableField[] = [];
    this.#text += "{";
    while (reader.next()) {
      const field = byNumber.get(reader.fieldNumber) ?? maps.get(reader.fieldNumber);
      if (field === undefined || !this.#begin(field, reader, written)) continue;
      if (field.message === undefined) this.#value(field, reader);
      else if (field.isMap) yield* this.#mapEntry(field.message, new WireReader(reader.parts));
      else if (layoutOf(field.message).isFlat) this.#flat(field.message, new WireReader(reader.parts));
      else yield* this.message(field.message, new WireReader(reader.parts));
      if (this.#text.length >= chunkCharacters) yield this.take();
    }
    this.#text += `${closerOf(written.at(-1))}}`;
  }

  /** Writes a message without nested messages, such as a key-value pair, without the cost of a generator. */
  #flat(desc: MessageTable, reader: WireReader): void {
    const { byNumber } = layoutOf(desc);
    const written: TableField[] = [];
    this.#text += "{";
    while (reader.next()) {
      const field = byNumber.get(reader.fieldNumber);
      if (field !== undefined && this.#begin(field, reader, written)) this.#value(field, reader);
    }
    this.#text += `${closerOf(written.at(-1))}}`;
  }

  /** An entry of a map is encoded as a message with the key in field 1 and the value in field 2. */
  *#mapEntry(valueDesc: MessageTable, entry: WireReader): Generator<string, void, undefined> {
    let key = "";
    let value: readonly Uint8Array[] = [];
    while (entry.next()) {
      if (entry.fieldNumber === 1) key = decoder.decode(entry.bytes);
      else value = entry.parts;
    }
    this.#text += `${this.#quoted(key)}:`;
    yield* this.message(valueDesc, new WireReader(value));
  }

  /** Writes what precedes a value: a comma or the field's name. Returns false for a default value, which is omitted. */
  #begin(field: TableField, reader: WireReader, written: TableField[]): boolean {
    const previous = written.at(-1);
    if (previous === field && field.isRepeated) {
      this.#text += ",";
      return true;
    }
    if (!field.isRepeated && !field.message && !field.oneof && reader.isZero) return false;
    assert(!written.includes(field), "a field occurs twice in a response");
    if (previous !== undefined) this.#text += `${closerOf(previous)},`;
    this.#text += `"${this.#camelCase ? field.localName : field.name}":`;
    if (field.isRepeated) this.#text += field.isMap ? "{" : "[";
    written.push(field);
    return true;
  }

  #value(field: TableField, reader: WireReader): void {
    if (field.enum) {
      const number = Number(BigInt.asIntN(32, reader.varint));
      const name = nameOf(field.enum, number);
      this.#text += name === undefined ? String(number) : `"${name}"`;
      return;
    }
    switch (field.scalar) {
      case "bytes":
        this.#text += this.#textOf
          ? this.#quoted(this.#textOf(reader.bytes, field))
          : `"${toBase64(reader.bytes)}"`;
        break;
      case "string":
        this.#text += this.#quoted(decoder.decode(reader.bytes));
        break;
      case "bool":
        this.#text += reader.isZero ? "false" : "true";
        break;
      case "int64":
        this.#text += `"${reader.signedText}"`;
        break;
      case "uint64":
        this.#text += `"${reader.varint}"`;
        break;
      default:
        this.#text += String(reader.varint);
    }
  }

  #quoted(text: string): string {
    const quoted = JSON.stringify(text);
    return this.#escapeHtml ? escapeHtml(quoted) : quoted;
  }
}

function closerOf(field: TableField | undefined): string {
  if (field?.isRepeated !== true) return "";
  return field.isMap ? "}" : "]";
}

function nameOf({ numbers }: EnumTable, number: number): string | undefined {
  for (const name in numbers) if (numbers[name] === number) return name;
  return undefined;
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
