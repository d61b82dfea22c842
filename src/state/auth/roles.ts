/** Role operations. Each returns the rows to store, or throws etcd's error without changing anything. */

import {
  type KeyPermission,
  PermissionType,
  permissionFieldSize,
  type RoleRow,
} from "../../codec/auth-row.ts";
import { errors } from "../../codec/errors/table.ts";
import { toBinaryKey } from "../../lib/binary-key.ts";
import { compareBytes, concatBytes, sameBytes } from "../../lib/bytes.ts";
import type { MetaChange } from "../../storage/backend/backend.ts";
import { addSorted } from "./add-sorted.ts";
import type { AuthState } from "./auth-state.ts";
import { rootName } from "./caller.ts";
import { firstFrom } from "./grants.ts";

/** The permission that is reported for the root role, regardless of its stored row. */
const rootPermission: KeyPermission = {
  type: PermissionType.readWrite,
  key: new Uint8Array(0),
  rangeEnd: Uint8Array.of(0),
};

export function addRole(state: AuthState, name: string): MetaChange[] {
  if (name === "") throw errors.roleEmpty();
  if (state.role(name)) throw errors.roleAlreadyExist();
  return state.commit(state.putRole({ name, permissions: [] }));
}

/** Deletes a role and revokes it from all users. */
export function deleteRole(state: AuthState, name: string): MetaChange[] {
  if (state.enabled && name === rootName) throw errors.invalidAuthMgmt();
  roleOf(state, name);

  const changes = [state.deleteRole(name)];
  for (const user of [...state.users()]) {
    if (!user.roles.includes(name)) continue;
    changes.push(state.putUser({ ...user, roles: user.roles.filter((role) => role !== name) }));
  }
  return state.commit(...changes);
}

/**
 * Replaces the first permission with the same start key if it has the same range. Otherwise adds a
 * permission, even if that duplicates a range. This matches etcd, as mixed clusters require.
 */
export function grantPermission(
  state: AuthState,
  name: string,
  permission: KeyPermission | undefined,
): MetaChange[] {
  if (!permission) throw errors.permissionNotGiven();
  const { type, key, rangeEnd } = permission;
  if (!isValidRange(permission)) throw errors.invalidAuthMgmt();
  const role = roleOf(state, name);

  // Copy the keys, which may be views into a request buffer.
  const granted = { type, key: key.slice(), rangeEnd: rangeEnd.slice() };
  const first = firstFrom(role.permissions, key);
  const replaced = role.permissions[first];
  if (replaced !== undefined && isSameRange(replaced, granted)) {
    const addedBytes = permissionFieldSize(granted) - permissionFieldSize(replaced);
    return state.commit(
      state.putRole({ name, permissions: role.permissions.with(first, granted) }, addedBytes),
    );
  }

  const permissions = addSorted(role.permissions, granted, (a, b) => compareBytes(a.key, b.key) < 0);
  const extended = { name, permissions };
  state.grants.extend(role, extended, granted);
  return state.commit(state.putRole(extended, permissionFieldSize(granted)));
}

/** Whether `grantPermission` would only change the type of a permission. */
export function replacesPermission(state: AuthState, name: string, range: KeyRange): boolean {
  const permissions = state.role(name)?.permissions ?? [];
  const first = permissions[firstFrom(permissions, range.key)];
  return first !== undefined && isSameRange(first, range);
}

export function revokePermission(
  state: AuthState,
  name: string,
  range: Pick<KeyPermission, "key" | "rangeEnd">,
): MetaChange[] {
  const { permissions } = roleOf(state, name);
  const from = firstFrom(permissions, range.key);
  const to = firstFrom(permissions, concatBytes([range.key, Uint8Array.of(0)]));
  const withKey = permissions.slice(from, to);
  const removed = withKey.filter((permission) => isSameRange(permission, range));
  if (removed.length === 0) throw errors.permissionNotGranted();

  const kept = withKey.filter((permission) => !isSameRange(permission, range));
  const removedBytes = removed.reduce((bytes, permission) => bytes + permissionFieldSize(permission), 0);
  const remaining = permissions.slice(0, from).concat(kept, permissions.slice(to));
  return state.commit(state.putRole({ name, permissions: remaining }, -removedBytes));
}

/** Returns a role's permissions as reported to clients. */
export function permissionsOf(state: AuthState, name: string): readonly KeyPermission[] {
  const role = roleOf(state, name);
  return name === rootName ? [rootPermission] : role.permissions;
}

function roleOf(state: AuthState, name: string): RoleRow {
  const role = state.role(name);
  if (!role) throw errors.roleNotFound();
  return role;
}

/** Whether etcd accepts a permission for this range. */
export function isValidRange({ key, rangeEnd }: KeyRange): boolean {
  if (key.length === 0) return false;
  const end = toBinaryKey(rangeEnd);
  return end === "" || end === "\0" || toBinaryKey(key) < end;
}

type KeyRange = Pick<KeyPermission, "key" | "rangeEnd">;

function isSameRange(a: KeyRange, b: KeyRange): boolean {
  return sameBytes(a.key, b.key) && sameBytes(a.rangeEnd, b.rangeEnd);
}
