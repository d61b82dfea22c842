/** User operations. Each returns the rows to store, or throws etcd's error without changing anything. */

import type { UserRow } from "../../codec/auth-row.ts";
import { errors } from "../../codec/errors/table.ts";
import type { MetaChange } from "../../storage/backend/backend.ts";
import { type AuthState, sortedByBytes } from "./auth-state.ts";
import { decodeBase64 } from "./base64.ts";
import { rootName } from "./caller.ts";

const noPassword = new Uint8Array(0);

export interface NewUser {
  readonly name: string;
  /** The bcrypt hash in base64. */
  readonly hashedPassword: string;
  /** True for a user that can authenticate only with a client certificate. */
  readonly noPassword: boolean;
}

export function addUser(state: AuthState, user: NewUser): MetaChange[] {
  if (user.name === "") throw errors.userEmpty();
  if (state.user(user.name)) throw errors.userAlreadyExist();

  const password = user.noPassword ? noPassword : hashOf(user.hashedPassword);
  const options = { noPassword: user.noPassword };
  return state.commit(state.putUser({ name: user.name, password, roles: [], options }));
}

export function deleteUser(state: AuthState, name: string): MetaChange[] {
  if (state.enabled && name === rootName) throw errors.invalidAuthMgmt();
  userOf(state, name);
  return state.commit(state.deleteUser(name), ...state.trust.revokeAllOf(name));
}

export function changePassword(state: AuthState, name: string, hashedPassword: string): MetaChange[] {
  const user = userOf(state, name);
  const password = user.options?.noPassword ? noPassword : hashOf(hashedPassword);
  return state.commit(state.putUser({ ...user, password }));
}

/** Returns no changes if the user already has the role. */
export function grantRole(state: AuthState, name: string, role: string): MetaChange[] {
  const user = userOf(state, name);
  if (role !== rootName && !state.role(role)) throw errors.roleNotFound();
  if (user.roles.includes(role)) return [];

  const roles = sortedByBytes([...user.roles, role]);
  return state.commit(state.putUser({ ...user, roles }));
}

export function revokeRole(state: AuthState, name: string, role: string): MetaChange[] {
  if (state.enabled && name === rootName && role === rootName) throw errors.invalidAuthMgmt();
  const user = userOf(state, name);
  if (!user.roles.includes(role)) throw errors.roleNotGranted();

  const roles = user.roles.filter((other) => other !== role);
  return state.commit(state.putUser({ ...user, roles }));
}

/**
 * Returns the named user.
 * @throws EtcdError `userNotFound`.
 */
export function userOf(state: AuthState, name: string): UserRow {
  const user = state.user(name);
  if (!user) throw errors.userNotFound();
  return user;
}

function hashOf(hashedPassword: string): Uint8Array {
  const hash = decodeBase64(hashedPassword);
  if (!hash) throw errors.noPasswordUser();
  return hash;
}
