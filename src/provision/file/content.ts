import { quotedName } from "../../lib/user-files.ts";
import { rootName } from "../../state/auth/caller.ts";
import { JsonNode } from "./json-node.ts";
import { type KeyList, keysOfDump, keysOfList } from "./key-list.ts";
import {
  bytesOfText,
  describeKind,
  FileError,
  type FileNode,
  isScalar,
  itemsOf,
  membersOf,
  type Source,
  type SourceLocation,
  unknownMember,
} from "./node.ts";
import { byRange, type Permissions, permissionIn } from "./permissions.ts";

export interface Role extends SourceLocation {
  readonly permissions: Permissions;
}

export interface User extends SourceLocation {
  /** False for `no-password: true`. Undefined keeps the current password. */
  readonly password: string | false | undefined;
  /** Undefined keeps the current roles. */
  readonly roles: readonly string[] | undefined;
}

/** The entries with `absent: true`, by name. */
export interface Absent {
  readonly roles: ReadonlyMap<string, SourceLocation>;
  readonly users: ReadonlyMap<string, SourceLocation>;
}

export interface Accounts {
  readonly roles: ReadonlyMap<string, Role>;
  readonly users: ReadonlyMap<string, User>;
  /** What must not exist. Undefined if no file has the section `roles` or `users`, not even an empty one. */
  readonly absent?: Absent | undefined;
}

export interface Content extends Accounts, KeyList {}

/** Turns a password as it was written into the real one. */
export type PasswordReader = (node: FileNode) => string;

const sections = ["keys", "roles", "users"];
const expected =
  'expected the sections keys, roles or users, a list like [{"key": "/a", "value": "b"}], ' +
  "or the output of etcdctl get -w json";
const useUnder = "To store each value of any file as a key, use `etclite ctl import --under PREFIX`";

/**
 * Parses JSON. Without `readPassword`, passwords stay as they were written.
 * @throws FileError
 */
export const parseJson = (source: Source, json: string, readPassword?: PasswordReader): Content =>
  readJson(source, json, (root) => contentOf(root, readPassword));

/**
 * Returns what `read` makes of the root.
 * @throws FileError
 */
export function readJson(source: Source, json: string, read: (root: FileNode) => Content): Content {
  const root = new JsonNode(source, json);
  if (root.at === json.length) throw new FileError(root, `the file is empty: ${expected}`);

  try {
    return read(root);
  } finally {
    // A mistake in the syntax takes precedence, since it may be the cause of any other.
    root.checkIsWholeText();
  }
}

export const withoutAccounts = (list: KeyList): Content => ({ ...list, roles: new Map(), users: new Map() });

/** @throws FileError */
export function contentOf(root: FileNode, readPassword: PasswordReader = (node) => node.text()): Content {
  if (root.kind === "list") return withoutAccounts(keysOfList(root.items()));

  const members = root.kind === "map" ? root.members() : new Map<string, FileNode>();
  if (members.size === 0) {
    throw new FileError(root, root.kind === "null" ? `the file is empty: ${expected}` : expected);
  }

  const hasSection = sections.some((section) => members.has(section));
  const dumped = hasSection ? undefined : keysOfDump(members);
  if (dumped !== undefined) return withoutAccounts(dumped);

  const unknown = unknownMember(members, sections);
  if (unknown) {
    throw new FileError(unknown[1], `unknown section ${quotedName(unknown[0])}: ${expected}. ${useUnder}`);
  }

  const keys = keysIn(members.get("keys"));
  if (!members.has("roles") && !members.has("users")) return withoutAccounts(keys);

  const roles = named(members.get("roles"), "role", roleIn);
  const users = named(members.get("users"), "user", (node) => userIn(node, readPassword));
  const absent = { roles: roles.absent, users: users.absent };
  return { ...keys, roles: roles.present, users: users.present, absent };
}

function keysIn(section: FileNode | undefined): KeyList {
  if (section?.kind === "list") return keysOfList(section.items());

  const keys = Array.from(membersOf(section, "a map of keys to values, or a list"), ([name, node]) => {
    if (name === "") throw new FileError(node, "expected a key that is not empty");
    return {
      key: bytesOfText(name, node),
      value: bytesOfText(node.text(), node),
      source: node.source,
      at: node.at,
    };
  });
  return { keys, warnings: [] };
}

function named<T>(
  section: FileNode | undefined,
  kind: string,
  read: (node: FileNode, name: string) => T,
): { present: Map<string, T>; absent: Map<string, SourceLocation> } {
  const present = new Map<string, T>();
  const absent = new Map<string, SourceLocation>();
  for (const [name, node] of membersOf(section, `a map with the name of each ${kind}`)) {
    if (name === "") throw new FileError(node, `expected a ${kind} whose name is not empty`);

    if (!isAbsent(node)) present.set(name, read(node, name));
    else if (name === rootName) throw new FileError(node, `the ${kind} root cannot be absent`);
    else absent.set(name, { source: node.source, at: node.at });
  }
  return { present, absent };
}

function isAbsent(node: FileNode): boolean {
  const fields = node.kind === "map" ? node.members() : undefined;
  if (fields === undefined || !isTrue(fields.get("absent"))) return false;

  const other = unknownMember(fields, ["absent"]);
  if (other) throw new FileError(other[1], "expected no other field beside absent: true");
  return true;
}

function isTrue(flag: FileNode | undefined): boolean {
  if (flag !== undefined && flag.kind !== "boolean") throw new FileError(flag, "expected true or false");
  return flag?.text().toLowerCase() === "true";
}

function roleIn(node: FileNode, name: string): Role {
  const grants = itemsOf(node, 'a list like ["read:/config/"], or {absent: true}');
  const permissions = byRange(Array.from(grants, permissionIn));
  if (name === rootName && permissions.size > 0) {
    throw new FileError(node, "the role root has every permission, expected an empty list");
  }
  return { permissions, source: node.source, at: node.at };
}

function userIn(node: FileNode, readPassword: PasswordReader): User {
  const fields = membersOf(node, "a map with password and roles");

  // An unknown name is not quoted. After a comma or without a space, it is a part of the password.
  const known = ["password", "no-password", "roles", "absent"];
  const unknown = unknownMember(fields, known);
  if (unknown) throw new FileError(unknown[1], `unknown field, expected only ${known.join(", ")}`);

  const roles = fields.get("roles");
  return {
    password: passwordIn(fields, readPassword),
    roles: roles && [...new Set(Array.from(itemsOf(roles, "a list of roles"), roleNameIn))].sort(),
    source: node.source,
    at: node.at,
  };
}

function passwordIn(fields: ReadonlyMap<string, FileNode>, readPassword: PasswordReader): User["password"] {
  const hasNone = isTrue(fields.get("no-password"));
  const password = fields.get("password");
  if (password === undefined) return hasNone ? false : undefined;

  if (hasNone) throw new FileError(password, "expected either password or no-password, not both");
  if (!isScalar(password) || password.kind === "null") {
    throw new FileError(password, `expected a password, but it is ${describeKind(password)}`);
  }
  return readPassword(password);
}

function roleNameIn(node: FileNode): string {
  if (isScalar(node) && node.text() !== "") return node.text();
  throw new FileError(node, `expected the name of a role, but it is ${describeKind(node)}`);
}
