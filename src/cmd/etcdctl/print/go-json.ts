/** Produces the same JSON as Go's encoding/json. */
import type { DescMessage } from "@bufbuild/protobuf";
import type { PlainMessages } from "../../../codec/gen/plain.ts";
import { schemaOf } from "../../../codec/messages.ts";
import type { PlainName } from "../../../codec/services.ts";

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
export function goJson(value: Json): string {
  if (value === null) return "null";
  if (typeof value === "string") return goJsonString(value);
  if (value instanceof Uint8Array) return `"${Buffer.from(value).toString("base64")}"`;
  if (Array.isArray(value)) return `[${value.map(goJson).join(",")}]`;
  if (typeof value !== "object") return String(value);
  const members = Object.entries(value).filter(([, member]) => member !== undefined);
  return `{${members.map(([name, member]) => `${goJsonString(name)}:${goJson(member as Json)}`).join(",")}}`;
}

/** Go also escapes characters that are unsafe inside an HTML script element. */
function goJsonString(text: string): string {
  return JSON.stringify(text).replaceAll(/[<>&\u2028\u2029\u007f]/g, (character) =>
    character === "\u007f" ? character : `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );
}

/** Converts a message as Go marshals its struct, omitting zero values. */
export const messageJson = <Name extends PlainName>(type: Name, value: PlainMessages[Name]): Json =>
  structJson(schemaOf(type), value);

function structJson(desc: DescMessage, value: unknown): Json {
  const json: Record<string, Json | undefined> = {};
  for (const { name, message, fieldKind } of desc.fields.toSorted((a, b) => a.number - b.number)) {
    const member = (value as Record<string, unknown>)[name];
    if (isEmpty(member)) continue;
    if (message === undefined) json[name] = member as Json;
    else if (fieldKind === "list") json[name] = (member as unknown[]).map((one) => structJson(message, one));
    else json[name] = structJson(message, member);
  }
  return json;
}

function isEmpty(member: unknown): boolean {
  if (Array.isArray(member) || member instanceof Uint8Array) return member.length === 0;
  return !member;
}
