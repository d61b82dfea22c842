/** Permissions as the Users view shows them, and as a user types them. */
import type { Permission } from "../codec/gen/plain.ts";
import { Permission_Type } from "../codec/gen/services.ts";
import { fromBinaryKey, toBinaryKey } from "../lib/binary-key.ts";
import { parseKey, prefixEnd, rangeStart } from "./bytes.ts";
import { keyText } from "./key-texts.ts";

/** In the order of their numbers. */
export const permissionTypes = Object.keys(Permission_Type);

export type PermissionRange = Pick<Permission, "key" | "range_end">;

export const permissionText = (permission: Permission): string =>
  `${permissionTypes[permission.permType]!.toLowerCase()} ${rangeText(permission)}`;

export function rangeText(range: PermissionRange): string {
  const [key, end] = [toBinaryKey(range.key), toBinaryKey(range.range_end)];
  // A final star marks a prefix, so one that belongs to the key is escaped.
  const text = keyText(key).replace(/\*$/, "\\x2a");
  if (end === "") return text;
  if (end === "\0") return key === "\0" ? "all keys" : `${text} and later keys`;
  return end === prefixEnd(key) ? `${text}*` : `${text} to ${keyText(end)}`;
}

/** A prefix may end with the star that `rangeText` appends. */
export function parseRange(typed: string, isPrefix: boolean): PermissionRange {
  if (!isPrefix) return { key: fromBinaryKey(parseKey(typed)), range_end: new Uint8Array() };

  const prefix = parseKey(typed.replace(/\*$/, ""));
  return { key: rangeStart(prefix), range_end: fromBinaryKey(prefixEnd(prefix)) };
}

export const isSameRange = (a: PermissionRange, b: PermissionRange): boolean =>
  toBinaryKey(a.key) === toBinaryKey(b.key) && toBinaryKey(a.range_end) === toBinaryKey(b.range_end);
