/** The permissions of a role, and the forms in which people write them. */
import { displayKey, fromText, prefixEnd, textOf, toBase64, tryFromBase64 } from "../../lib/binary-text.ts";
import { FileError, type FileNode, isScalar, unknownMember } from "./node.ts";

/** In the order of etcd's `Permission.Type`. */
export const accessTypes = ["read", "write", "readwrite"] as const;
export type Access = (typeof accessTypes)[number];

/** The bounds are binary strings. An `end` of "" selects one key, and "\0" all keys from `key` on. */
export interface Permission {
  readonly access: Access;
  readonly key: string;
  readonly end: string;
}

/** Splits `read:TEXT`, `write:TEXT` or `readwrite:TEXT`. Returns undefined for any other form. */
export function splitGrant(grant: string): { readonly access: Access; readonly target: string } | undefined {
  const access = accessTypes.find((type) => grant.startsWith(`${type}:`));
  return access && { access, target: grant.slice(access.length + 1) };
}

/** `prefix` is a binary string. An empty one selects all keys. */
export const prefixPermission = (access: Access, prefix: string): Permission => ({
  access,
  key: prefix === "" ? "\0" : prefix,
  end: prefixEnd(prefix),
});

/** The permissions of a role, by their range. */
export type Permissions = ReadonlyMap<string, Permission>;

export const rangeIdOf = ({ key, end }: Permission): string => JSON.stringify([key, end]);

/** Joins the permissions for the same range, because a second grant would replace the first. */
export function byRange(permissions: Iterable<Permission>): Permissions {
  const joined = new Map<string, Permission>();
  for (const permission of permissions) {
    const id = rangeIdOf(permission);
    const earlier = joined.get(id) ?? permission;
    joined.set(
      id,
      earlier.access === permission.access ? permission : { ...permission, access: "readwrite" },
    );
  }
  return joined;
}

const fields = ["access", "key", "range-end", "encoding"];
const expected =
  "expected a grant like read:PREFIX, write:PREFIX or readwrite:PREFIX, or like {access: read, key: KEY}";

/** @throws FileError */
export function permissionIn(node: FileNode): Permission {
  if (node.kind === "map") return rangePermissionIn(node);

  const grant = isScalar(node) ? splitGrant(node.text()) : undefined;
  if (grant === undefined) throw new FileError(node, expected);
  if (/^\s/.test(grant.target))
    throw new FileError(node, "expected no space between the colon and the prefix");
  if (grant.target.endsWith("*")) {
    throw new FileError(
      node,
      'a grant is a prefix, not a pattern: remove the "*", or give key and range-end',
    );
  }
  return prefixPermission(grant.access, fromText(grant.target));
}

function rangePermissionIn(node: FileNode): Permission {
  const members = node.members();
  const unknown = unknownMember(members, fields);
  if (unknown) throw new FileError(unknown[1], `${expected}, optionally with range-end and encoding`);

  const [type, keyText = "", endText = "", encoding] = fields.map((field) => {
    const value = members.get(field);
    if (value !== undefined && !isScalar(value)) throw new FileError(value, `expected a scalar as ${field}`);
    return value?.text();
  });
  if (encoding !== undefined && encoding !== "base64") {
    throw new FileError(members.get("encoding")!, "expected the encoding base64 or none");
  }

  const [key, end] = [keyText, endText].map(encoding ? tryFromBase64 : fromText);
  if (key === undefined || end === undefined)
    throw new FileError(node, "expected base64 in key and range-end");

  const access = accessTypes.find((known) => known === type);
  if (access === undefined || key === "") throw new FileError(node, expected);

  const isRange = end === "" || end === "\0" || key < end;
  if (!isRange) throw new FileError(node, "expected a range-end that sorts after the key");
  return { access, key, end };
}

/** Returns the prefix that `permission` selects, or undefined if it is for a key or another range. */
function prefixOf({ key, end }: Permission): string | undefined {
  if (key === "\0" && end === "\0") return "";
  return end === prefixEnd(key) ? key : undefined;
}

/** Returns the value that `permissionIn` reads. */
export function writtenPermission(permission: Permission): unknown {
  const { access, key, end } = permission;
  const prefix = prefixOf(permission);
  const prefixText = prefix && textOf(prefix);
  if (prefixText !== undefined && !/^\s|\*$/.test(prefixText)) return `${access}:${prefixText}`;

  const [keyText, endText] = [textOf(key), textOf(end)];
  return keyText === undefined || endText === undefined
    ? { access, key: toBase64(key), "range-end": toBase64(end) || undefined, encoding: "base64" }
    : { access, key: keyText, "range-end": endText || undefined };
}

/** Returns one printable line. */
export function describePermission(permission: Permission): string {
  const { access, key, end } = permission;
  const prefix = prefixOf(permission);
  if (prefix !== undefined) return `${access}:${displayKey(prefix)}`;
  if (end === "") return `${access} the key ${displayKey(key)}`;
  return `${access} from ${displayKey(key)}${end === "\0" ? "" : ` until ${displayKey(end)}`}`;
}
