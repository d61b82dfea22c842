/** Estimates the memory of users and roles, which every member holds in full. */

import type { KeyPermission, RoleRow, UserRow } from "../../codec/auth-row.ts";

/** The objects of a user, a role or a permission, with its entries in the maps and indexes. */
const itemBytes = 256;
/** The string with which a user names one of its roles. */
const grantedRoleBytes = 48;
/** Names and keys are also held in an index. */
const copies = 2;

export const nameFootprint = (name: string): number => itemBytes + copies * name.length;

export const grantedRoleFootprint = (role: string): number => grantedRoleBytes + copies * role.length;

export const permissionFootprint = ({ key, rangeEnd }: Omit<KeyPermission, "type">): number =>
  itemBytes + copies * (key.length + rangeEnd.length);

export function userFootprint({ name, password, roles }: UserRow): number {
  return roles.reduce(
    (bytes, role) => bytes + grantedRoleFootprint(role),
    nameFootprint(name) + password.length,
  );
}

/** Takes the size of the role's row, so that it need not visit each permission. */
export function roleFootprint({ permissions }: RoleRow, rowBytes: number): number {
  return itemBytes * (1 + permissions.length) + copies * rowBytes;
}
