/** Merges the contents of several files. No file overrides another, so their order has no effect. */
import { displayKey } from "../../lib/binary-text.ts";
import { printable } from "../../lib/printable.ts";
import type { Absent, Accounts, Content, Role, User } from "./content.ts";
import type { FileKey } from "./key-list.ts";
import { describeLocation, FileError, type SourceLocation } from "./node.ts";

/** @throws FileError if two files define a key, a role or a user differently. */
export function merge(contents: readonly Content[]): Content {
  const merged = contents.length === 1 ? contents[0]! : mergeSeveral(contents);
  checkAbsent(merged);
  return merged;
}

/** @throws FileError if a role or a user that is absent is also defined, or such a role is granted. */
export function checkAbsent({ roles, users, absent }: Accounts): void {
  const contradiction = (location: SourceLocation, problem: string, absentAt: SourceLocation): Error =>
    new FileError(location, `${printable(problem)}, but it is absent at ${describeLocation(absentAt)}`);

  for (const [name, role] of roles) {
    const absentAt = absent?.roles.get(name);
    if (absentAt) throw contradiction(role, `the role ${name} is defined`, absentAt);
  }

  for (const [name, user] of users) {
    const absentAt = absent?.users.get(name);
    if (absentAt) throw contradiction(user, `the user ${name} is defined`, absentAt);

    const role = user.roles?.find((granted) => absent?.roles.has(granted));
    if (role) throw contradiction(user, `the user ${name} has the role ${role}`, absent!.roles.get(role)!);
  }
}

function mergeSeveral(contents: readonly Content[]): Content {
  const keys = new Map<string, FileKey>();
  const roles = new Map<string, Role>();
  const users = new Map<string, User>();
  for (const content of contents) {
    for (const key of content.keys) keys.set(key.key, mergeKey(keys.get(key.key) ?? key, key));
    for (const [name, role] of content.roles) roles.set(name, mergeRole(name, roles.get(name) ?? role, role));
    for (const [name, user] of content.users) users.set(name, mergeUser(name, users.get(name) ?? user, user));
  }

  const warnings = contents.flatMap((content) => content.warnings);
  return { keys: [...keys.values()], roles, users, absent: mergeAbsent(contents), warnings };
}

function mergeAbsent(contents: readonly Content[]): Absent | undefined {
  const all = contents.flatMap(({ absent }) => absent ?? []);
  if (all.length === 0) return undefined;

  return {
    roles: new Map(all.flatMap(({ roles }) => [...roles])),
    users: new Map(all.flatMap(({ users }) => [...users])),
  };
}

const conflict = (what: string, first: SourceLocation, second: SourceLocation): Error =>
  new FileError(
    second,
    `${printable(what)} differs from that at ${describeLocation(first)}, expected the same`,
  );

function mergeKey(first: FileKey, second: FileKey): FileKey {
  if (first.value === second.value && first.lease === second.lease) return first;
  throw conflict(`the key ${displayKey(first.key)}`, first, second);
}

function mergeRole(name: string, first: Role, second: Role): Role {
  const isSame =
    first.permissions.size === second.permissions.size &&
    [...first.permissions].every(([range, { access }]) => second.permissions.get(range)?.access === access);
  if (isSame) return first;
  throw conflict(`the role ${name}`, first, second);
}

/** One file may have the password, and another the roles. */
function mergeUser(name: string, first: User, second: User): User {
  const either = <T>(what: string, one: T | undefined, other: T | undefined): T | undefined => {
    const differs = one !== undefined && other !== undefined && JSON.stringify(one) !== JSON.stringify(other);
    if (differs) throw conflict(`${what} of the user ${name}`, first, second);
    return one ?? other;
  };
  return {
    ...(first.roles === undefined ? second : first),
    password: either("the password", first.password, second.password),
    roles: either("the list of roles", first.roles, second.roles),
  };
}
