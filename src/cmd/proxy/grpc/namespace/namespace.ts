/**
 * `--namespace`: adds a prefix to the keys in requests and strips it from the keys in responses. Messages are
 * edited in their encoded form, so all other fields are preserved, including those unknown to this version.
 */

import { errors } from "../../../../codec/errors/table.ts";
import { Reader } from "../../../../codec/protowire-read.ts";
import { varintSize, writeVarint } from "../../../../codec/protowire-write.ts";
import { assert } from "../../../../lib/assert.ts";
import { prefixEnd } from "../../../../lib/bytes.ts";
import { finish, type Steps } from "../../../../lib/steps.ts";
import type { KeyEdit, Shape } from "./shapes.ts";

/** Fields edited between two yields. */
const fieldsPerStep = 256;
/** Number of chunks that are concatenated into one buffer. */
const chunksMax = 256;

export class ProxyNamespace {
  readonly #prefix: Buffer;
  readonly #end: Uint8Array;

  constructor(prefix: string) {
    this.#prefix = Buffer.from(prefix);
    this.#end = prefixEnd(this.#prefix);
  }

  /**
   * Rewrites the keys of `message`.
   * @throws EtcdError `emptyKey` if a required key is missing, DecodeError if the message is malformed.
   */
  edit(message: Uint8Array, shape: Shape): Uint8Array {
    const parts = finish(this.editLarge(message, shape));
    return parts.length === 1 ? parts[0]! : Buffer.concat(parts);
  }

  /** Like `edit`, but in steps. The result is the concatenation of the returned parts. */
  *editLarge(message: Uint8Array, shape: Shape): Steps<readonly Uint8Array[]> {
    const builder = new MessageBuilder();
    yield* this.#edit(new Reader(message), shape, builder, { edits: 0 });
    return builder.joined();
  }

  /** `total` counts the edits at all depths, because no single level of a nested transaction has many. */
  *#edit(reader: Reader, shape: Shape, builder: MessageBuilder, total: { edits: number }): Steps<void> {
    let from = reader.at;
    let hasKey = false;
    while (reader.more()) {
      const start = reader.at;
      const tag = reader.tag();
      const field = shape.fields.get(tag);
      if (field === undefined) {
        reader.skip(tag);
        continue;
      }
      builder.push(reader.bytes.subarray(from, start));
      if (typeof field === "string") {
        const value = reader.bytesField();
        if (field === "key") hasKey = value.length > 0;
        const edited = this.#editKey(value, field);
        if (edited !== undefined) builder.pushField(tag, [edited], edited.length);
      } else {
        const outer = reader.enter();
        const inner = new MessageBuilder();
        yield* this.#edit(reader, field, inner, total);
        reader.leave(outer);
        builder.pushField(tag, inner.joined(), inner.length);
      }
      from = reader.at;
      total.edits++;
      if (total.edits % fieldsPerStep === 0) yield;
    }
    builder.push(reader.bytes.subarray(from, reader.end));
    if (shape.needsKey && !hasKey) throw errors.emptyKey();
  }

  #editKey(value: Uint8Array, edit: KeyEdit): Uint8Array | undefined {
    const prefix = this.#prefix;
    if (edit === "key") return Buffer.concat([prefix, value]);
    if (edit === "end") {
      if (value.length === 0) return value;
      return value.length === 1 && value[0] === 0 ? this.#end : Buffer.concat([prefix, value]);
    }
    const hasPrefix = value.length >= prefix.length && prefix.equals(value.subarray(0, prefix.length));
    if (hasPrefix) return value.subarray(prefix.length);
    assert(edit === "stripOrDrop", "response contains a key outside the namespace");
    return undefined;
  }

  /** Maps a client's key range to the upstream range. An empty key means the start of the namespace. */
  range(key: Uint8Array, rangeEnd: Uint8Array): { key: Uint8Array; rangeEnd: Uint8Array } {
    return { key: this.#editKey(key, "key")!, rangeEnd: this.#editKey(rangeEnd, "end")! };
  }
}

/** Accumulates the chunks of an edited message. */
class MessageBuilder {
  #list: Uint8Array[] = [];
  readonly #full: Uint8Array[] = [];
  length = 0;

  push(chunk: Uint8Array): void {
    if (chunk.length === 0) return;
    this.#list.push(chunk);
    this.length += chunk.length;
    if (this.#list.length >= chunksMax) {
      this.#full.push(Buffer.concat(this.#list));
      this.#list = [];
    }
  }

  pushField(tag: number, body: readonly Uint8Array[], length: number): void {
    const head = new Uint8Array(varintSize(tag) + varintSize(length));
    writeVarint(head, writeVarint(head, 0, tag), length);
    this.push(head);
    for (const chunk of body) this.push(chunk);
  }

  /** Returns at least one part, which may be empty. */
  joined(): readonly Uint8Array[] {
    return [...this.#full, Buffer.concat(this.#list)];
  }
}
