/** Produces the same JSON as Go's encoding/json. */
import type { PlainMessages } from "../../../codec/gen/plain.ts";
import { messageType } from "../../../codec/message-fields.ts";
import type { PlainName } from "../../../codec/services.ts";
import { escapeHtml } from "../../../lib/escape-html.ts";
import { printableJson } from "../../../lib/printable.ts";

export type Json =
  | string
  | number
  | bigint
  | boolean
  | null
  | Uint8Array
  | readonly Json[]
  | { readonly [name: string]: Json | undefined };

/** Bytes are encoded as base64, and undefined members are omitted. */
export const goJson = (value: Json): string => escapeHtml(JSON.stringify(nativeOf(value)));

/** One line of an etclite extension's output, which cannot act on a terminal. */
export const jsonLine = (value: Json): string => `${printableJson(goJson(value))}\n`;

/** Each item may have a large value, of which a slice makes several copies. */
const sliceItems = 16;

/** Like `goJson`, in pieces, so that the text of a long list is never in memory as a whole. */
export function* goJsonChunks(value: Json): Generator<string> {
  if (Array.isArray(value)) {
    yield "[";
    for (let at = 0; at < value.length; at += sliceItems) {
      if (at > 0) yield ",";
      yield goJson(value.slice(at, at + sliceItems)).slice(1, -1);
    }
    yield "]";
  } else if (value?.constructor === Object) {
    yield "{";
    const members = Object.entries(value).filter(([, member]) => member !== undefined);
    for (const [at, [name, member]] of members.entries()) {
      yield `${at > 0 ? "," : ""}${goJson(name)}:`;
      yield* goJsonChunks(member);
    }
    yield "}";
  } else {
    yield goJson(value);
  }
}

/** Every runtime has it, but the type declarations that etclite targets do not. */
const { rawJSON } = JSON as unknown as { rawJSON(text: string): unknown };

/** Replaces the values that `JSON.stringify` does not know. */
function nativeOf(value: Json | undefined): unknown {
  if (typeof value === "bigint") {
    const number = Number(value);
    return Number.isSafeInteger(number) ? number : rawJSON(String(value));
  }
  if (typeof value !== "object" || value === null) return value;
  if (value instanceof Uint8Array) {
    return Buffer.from(value.buffer, value.byteOffset, value.length).toString("base64");
  }
  if (Array.isArray(value)) return value.map(nativeOf);

  const members: Record<string, unknown> = {};
  for (const name in value) members[name] = nativeOf((value as Record<string, Json>)[name]);
  return members;
}

/** Converts a message as Go marshals its struct, omitting zero values. */
export const messageJson = <Name extends PlainName>(type: Name, value: PlainMessages[Name]): Json =>
  structJson(type, value);

function structJson(messageName: string, value: unknown): Json {
  const json: Record<string, Json | undefined> = {};
  for (const { name, type, label, isMessage } of messageType(messageName).fields) {
    const member = (value as Record<string, unknown>)[name];
    if (isEmpty(member)) continue;
    if (!isMessage) json[name] = member as Json;
    else if (label === "list") json[name] = (member as unknown[]).map((one) => structJson(type, one));
    else json[name] = structJson(type, member);
  }
  return json;
}

function isEmpty(member: unknown): boolean {
  if (Array.isArray(member) || member instanceof Uint8Array) return member.length === 0;
  return !member;
}
