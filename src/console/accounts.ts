/** Users and roles. No change made here leaves a cluster with authentication that nobody can log in to. */
import * as auth from "../client/methods/auth.ts";
import { hasReason } from "../codec/errors/etcd-error.ts";
import type { Permission } from "../codec/gen/plain.ts";
import { call } from "./api.ts";
import { logIn } from "./login.ts";
import { writeAndVerify } from "./outcome.ts";

export const root = "root";

export interface Role {
  readonly name: string;
  readonly permissions: readonly Permission[];
}

export interface User {
  readonly name: string;
  readonly roles: readonly string[];
}

export interface Accounts {
  readonly isEnabled: boolean;
  readonly users: readonly User[];
  readonly roles: readonly Role[];
}

export async function readAccounts(): Promise<Accounts> {
  const { enabled } = await call(auth.authStatus, {});
  const [{ users }, { roles }] = await Promise.all([call(auth.userList, {}), call(auth.roleList, {})]);
  const [details, permissions] = await Promise.all([
    Promise.all(users.map((name) => call(auth.userGet, { name }))),
    Promise.all(roles.map((role) => call(auth.roleGet, { role }))),
  ]);
  return {
    isEnabled: enabled,
    users: users.map((name, i) => ({ name, roles: details[i]!.roles })),
    roles: roles.map((name, i) => ({ name, permissions: permissions[i]!.perm })),
  };
}

/** Runs `write`. If its response is lost, the revision of the accounts shows whether it was applied. */
export async function changeAccounts(write: () => Promise<unknown>): Promise<void> {
  const before = await call(auth.authStatus, {});
  await writeAndVerify(write, async () => {
    const now = await call(auth.authStatus, {});
    if (now.enabled !== before.enabled) return true;

    // With further changes, this one cannot be told from those of other clients.
    const changes = now.authRevision - before.authRevision;
    if (changes > 1n) throw new Error("the accounts have changed concurrently");
    return changes === 1n;
  });
}

/** @throws Error if `name` would be mistaken for another name, or for none. */
export function checkName(name: string): string {
  if (name !== name.trim()) throw new Error("a name cannot start or end with a space");
  return name;
}

/**
 * No call returns a user's option `no_password`, and a new password for such a user is accepted and ignored.
 * A malformed hash is ignored in the same way, while it is rejected for any other user, without an effect.
 * @see etcd's `authStore.UserChangePassword`.
 */
async function canHavePassword(name: string): Promise<boolean> {
  try {
    await call(auth.userChangePassword, { name, hashedPassword: "!" });
    return false;
  } catch (error) {
    if (hasReason(error, "noPasswordUser")) return true;
    throw error;
  }
}

/** @throws Error if the user was added without a password, because the server would ignore this one. */
export async function setPassword(name: string, password: string): Promise<void> {
  if (!(await canHavePassword(name))) {
    throw new Error(
      `${name} was added without a password, and cannot get one. Delete the user, and add it again`,
    );
  }
  await changeAccounts(() => call(auth.userChangePassword, { name, password }));
}

/** Gives root this password and its role, turns authentication on, and logs in. It can be repeated. */
export async function enableAuth(password: string): Promise<void> {
  const { users, roles } = await readAccounts();
  if (users.some(({ name }) => name === root)) await setPassword(root, password);
  else await call(auth.userAdd, { name: root, password });

  if (!roles.some(({ name }) => name === root)) await call(auth.roleAdd, { name: root });
  await call(auth.userGrantRole, { user: root, role: root });

  await writeAndVerify(
    () => call(auth.authEnable, {}),
    () => logIn(root, password).then(() => true),
  );
  await logIn(root, password);
}
