/** authpb.User and authpb.Role: the rows of etcd's buckets "authUsers" and "authRoles". */

import { noBytes } from "../lib/bytes.ts";
import { encodeUtf8, tryDecodeUtf8 } from "../lib/utf8.ts";
import { Reader } from "./protowire-read.ts";
import {
  boolFieldSize,
  bytesFieldSize,
  checkFilled,
  lengthFieldSize,
  numberFieldSize,
  writeBoolField,
  writeBytes,
  writeBytesField,
  writeLength,
  writeNumberField,
} from "./protowire-write.ts";

/** The access that a permission grants. Stored rows may contain other values, which grant nothing. */
export const PermissionType = { read: 0, write: 1, readWrite: 2 } as const;

/** Permission to read or write the keys in [key, rangeEnd). */
export interface KeyPermission {
  readonly type: number;
  readonly key: Uint8Array;
  /** Empty for a single key. A single zero byte means all keys >= `key`. */
  readonly rangeEnd: Uint8Array;
}

export interface RoleRow {
  readonly name: string;
  /** Sorted by key. */
  readonly permissions: readonly KeyPermission[];
}

export interface UserRow {
  readonly name: string;
  /** The bcrypt hash of the password, or empty if the user has no password. */
  readonly password: Uint8Array;
  /** Sorted bytewise. */
  readonly roles: readonly string[];
  /** Undefined in rows written by old etcd versions. */
  readonly options: { readonly noPassword: boolean } | undefined;
}

/** Added to a byte above 0x7f, this gives a lone surrogate, which no UTF-8 decodes to. */
const escapeOffset = 0xdc00;
const escapedName = /^\p{ASCII}*[\udc80-\udcff][\p{ASCII}\udc80-\udcff]*$/u;

/**
 * Old versions of etcd accept a user or role whose name is not UTF-8. Its bytes are escaped, so that the row
 * can be written again unchanged, and no name in a request matches it.
 */
function decodeName(bytes: Uint8Array): string {
  const characterOf = (byte: number) => String.fromCharCode(byte < 0x80 ? byte : byte + escapeOffset);
  return tryDecodeUtf8(bytes) ?? Array.from(bytes, characterOf).join("");
}

/** Returns the bytes of a user's or role's name, also of one that was not UTF-8 in its row. */
export function encodeName(name: string): Uint8Array {
  if (!escapedName.test(name)) return encodeUtf8(name);
  return Uint8Array.from(name, (character) => character.charCodeAt(0) % escapeOffset);
}

export function encodeUserRow({ name, password, roles, options }: UserRow): Uint8Array {
  const nameBytes = encodeName(name);
  const roleBytes = roles.map(encodeName);
  const noPassword = options?.noPassword ?? false;
  let size = bytesFieldSize(nameBytes) + bytesFieldSize(password);
  for (const role of roleBytes) size += lengthFieldSize(role.length);
  if (options) size += lengthFieldSize(boolFieldSize(noPassword));
  const buffer = new Uint8Array(size);
  let at = writeBytesField(buffer, 0, 0x0a, nameBytes);
  at = writeBytesField(buffer, at, 0x12, password);
  for (const role of roleBytes) at = writeBytes(buffer, writeLength(buffer, at, 0x1a, role.length), role);
  if (options) {
    at = writeLength(buffer, at, 0x22, boolFieldSize(noPassword));
    at = writeBoolField(buffer, at, 0x08, noPassword);
  }
  return checkFilled(buffer, at);
}

export function decodeUserRow(bytes: Uint8Array): UserRow {
  const reader = new Reader(bytes);
  let name = "";
  let password: Uint8Array = noBytes;
  const roles: string[] = [];
  let options: UserRow["options"];
  while (reader.more()) {
    const tag = reader.tag();
    if (tag === 0x0a) name = decodeName(reader.bytesField());
    else if (tag === 0x12) password = reader.bytesField();
    else if (tag === 0x1a) roles.push(decodeName(reader.bytesField()));
    else if (tag === 0x22) options = readOptions(reader);
    else reader.skip(tag);
  }
  return { name, password, roles, options };
}

function readOptions(reader: Reader): { noPassword: boolean } {
  const outer = reader.enter();
  let noPassword = false;
  while (reader.more()) {
    const tag = reader.tag();
    if (tag === 0x08) noPassword = reader.bool();
    else reader.skip(tag);
  }
  reader.leave(outer);
  return { noPassword };
}

export function roleRowSize({ name, permissions }: RoleRow): number {
  let size = bytesFieldSize(encodeName(name));
  for (const permission of permissions) size += permissionFieldSize(permission);
  return size;
}

/** The bytes that a permission adds to its role's row. */
export const permissionFieldSize = (permission: KeyPermission): number =>
  lengthFieldSize(permissionSize(permission));

export function encodeRoleRow(role: RoleRow): Uint8Array {
  const buffer = new Uint8Array(roleRowSize(role));
  let at = writeBytesField(buffer, 0, 0x0a, encodeName(role.name));
  for (const permission of role.permissions) {
    at = writeLength(buffer, at, 0x12, permissionSize(permission));
    at = writeNumberField(buffer, at, 0x08, permission.type);
    at = writeBytesField(buffer, at, 0x12, permission.key);
    at = writeBytesField(buffer, at, 0x1a, permission.rangeEnd);
  }
  return checkFilled(buffer, at);
}

const permissionSize = ({ type, key, rangeEnd }: KeyPermission): number =>
  numberFieldSize(type) + bytesFieldSize(key) + bytesFieldSize(rangeEnd);

export function decodeRoleRow(bytes: Uint8Array): RoleRow {
  const reader = new Reader(bytes);
  let name = "";
  const permissions: KeyPermission[] = [];
  while (reader.more()) {
    const tag = reader.tag();
    if (tag === 0x0a) name = decodeName(reader.bytesField());
    else if (tag === 0x12) permissions.push(readPermission(reader));
    else reader.skip(tag);
  }
  return { name, permissions };
}

function readPermission(reader: Reader): KeyPermission {
  const outer = reader.enter();
  let type = 0;
  let key: Uint8Array = noBytes;
  let rangeEnd: Uint8Array = noBytes;
  while (reader.more()) {
    const tag = reader.tag();
    if (tag === 0x08) type = reader.enum();
    else if (tag === 0x12) key = reader.bytesField();
    else if (tag === 0x1a) rangeEnd = reader.bytesField();
    else reader.skip(tag);
  }
  reader.leave(outer);
  return { type, key, rangeEnd };
}
