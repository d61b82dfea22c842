/** Compares the roles and users of a file with those of a cluster. */
import { printable } from "../../lib/printable.ts";
import { rootName } from "../../state/auth/caller.ts";
import type { Accounts, User } from "../file/content.ts";
import { FileError, type SourceLocation } from "../file/node.ts";
import { describePermission, type Permission, type Permissions, rangeIdOf } from "../file/permissions.ts";

/** "none" is a user who was created without a password. With authentication off, it is "unknown". */
type PasswordState = "works" | "differs" | "unknown" | "none";

/** The roles and users of a cluster. A read resolves to undefined if the name does not exist. */
export interface AccountStore {
  permissionsOf(role: string): Promise<Permissions | undefined>;
  rolesOf(user: string): Promise<readonly string[] | undefined>;
  checkPassword(user: string, password: string): Promise<PasswordState>;
  addRole(role: string): Promise<unknown>;
  grantPermission(role: string, permission: Permission): Promise<unknown>;
  revokePermission(role: string, permission: Permission): Promise<unknown>;
  addUser(user: string, password: string | false): Promise<unknown>;
  setPassword(user: string, password: string): Promise<unknown>;
  grantRole(user: string, role: string): Promise<unknown>;
  revokeRole(user: string, role: string): Promise<unknown>;
  deleteUser(user: string): Promise<unknown>;
  /** Also takes the role from its users. */
  deleteRole(role: string): Promise<unknown>;
}

/** What the output says of a change. */
export interface Change {
  readonly action: "create" | "update" | "delete";
  readonly kind: "key" | "role" | "user";
  /** For a key, a binary string. */
  readonly name: string;
  /** The part of a role or user that changes, or a remark on a key. It is printable, and has no password. */
  readonly detail?: string;
}

export interface AccountChange extends Change {
  apply(): Promise<unknown>;
}

/**
 * Returns the changes in an order that locks nobody out: grants, revocations, deletions, and then passwords.
 * `caller` is the user who applies them, "" for none, or undefined if that is unknown.
 * @throws FileError if the accounts do not suit this cluster.
 */
export async function planAccounts(
  store: AccountStore,
  accounts: Accounts,
  caller: string | undefined,
): Promise<AccountChange[]> {
  const planner = new Planner(store, accounts, caller);
  for (const [name, { permissions }] of accounts.roles) await planner.role(name, permissions);

  const states = await readUsers(store, accounts.users);
  for (const [name, user] of accounts.users) await planner.user(name, user, states.get(name));
  for (const [name, location] of accounts.absent?.users ?? []) await planner.absentUser(name, location);
  for (const name of accounts.absent?.roles.keys() ?? []) await planner.absentRole(name);
  return inSafeOrder(planner.changes, caller);
}

/** Sorts changes as `planAccounts` does. Those of one stage keep their order. */
export function inSafeOrder(changes: readonly AccountChange[], caller: string | undefined): AccountChange[] {
  const stageOf = ({ action, kind, name }: Change): number => {
    // A new password ends the user's tokens, so the caller's is the very last change.
    const isPassword = kind === "user" && action === "update";
    if (isPassword) return name === caller ? 3 : 2;
    return action === "delete" ? 1 : 0;
  };
  return changes.toSorted((a, b) => stageOf(a) - stageOf(b));
}

interface UserState {
  readonly roles: readonly string[];
  /** Undefined if the files say nothing about the password. */
  readonly password: PasswordState | undefined;
}

/** Each check of a password costs the server a hash. A few at once use several of its cores. */
const passwordChecksMax = 4;

/** Returns the states of the users that exist. */
async function readUsers(store: AccountStore, users: Accounts["users"]): Promise<Map<string, UserState>> {
  const states = new Map<string, UserState>();
  const unread = users.entries();
  const readRemaining = async (): Promise<void> => {
    for (const [name, { password }] of unread) {
      const roles = await store.rolesOf(name);
      if (roles === undefined) continue;

      // Any password shows whether the user has one.
      const state = password === undefined ? undefined : await store.checkPassword(name, password || "-");
      states.set(name, { roles, password: state });
    }
  };
  await Promise.all(Array.from({ length: passwordChecksMax }, readRemaining));
  return states;
}

class Planner {
  readonly changes: AccountChange[] = [];
  readonly #store: AccountStore;
  readonly #caller: string | undefined;
  /** The roles that are known to exist once the plan is applied. The role root needs no definition. */
  readonly #knownRoles: Set<string>;

  constructor(store: AccountStore, { roles }: Accounts, caller: string | undefined) {
    this.#store = store;
    this.#caller = caller;
    this.#knownRoles = new Set([rootName, ...roles.keys()]);
  }

  async role(name: string, wanted: Permissions): Promise<void> {
    const store = this.#store;
    const role = { kind: "role", name } as const;
    const current = await store.permissionsOf(name);
    if (current === undefined)
      this.changes.push({ ...role, action: "create", apply: () => store.addRole(name) });
    if (name === rootName) return;

    for (const [range, permission] of wanted) {
      const access = current?.get(range)?.access;
      if (access === permission.access) continue;

      const grant = { ...role, detail: describePermission(permission) };
      this.changes.push(
        access === undefined
          ? { ...grant, action: "create", apply: () => store.grantPermission(name, permission) }
          : { ...grant, action: "update", apply: () => changeAccess(store, name, permission) },
      );
    }

    for (const [range, permission] of current ?? []) {
      if (wanted.has(range)) continue;

      const apply = () => store.revokePermission(name, permission);
      this.changes.push({ ...role, action: "delete", detail: describePermission(permission), apply });
    }
  }

  async user(name: string, user: User, current: UserState | undefined): Promise<void> {
    if (current === undefined) this.#addUser(name, user);
    else this.#setPassword(name, user, current.password);

    if (user.roles !== undefined)
      await this.#setRoles(name, user, new Set(current?.roles), new Set(user.roles));
  }

  async absentUser(name: string, location: SourceLocation): Promise<void> {
    const roles = await this.#store.rolesOf(name);
    if (roles === undefined) return;

    if (name === this.#caller) throw invalid(location, name, "runs this import, and cannot be absent");
    // Only a user with the role root can delete one.
    if (this.#caller === undefined && roles.includes(rootName)) {
      throw invalid(location, name, "may own the token of this import, and cannot be absent: use --user");
    }

    this.changes.push({
      kind: "user",
      name,
      action: "delete",
      apply: () => this.#store.deleteUser(name),
    });
  }

  async absentRole(name: string): Promise<void> {
    if ((await this.#store.permissionsOf(name)) === undefined) return;
    this.changes.push({
      kind: "role",
      name,
      action: "delete",
      apply: () => this.#store.deleteRole(name),
    });
  }

  #addUser(name: string, user: User): void {
    const { password } = user;
    if (password === undefined) throw invalid(user, name, "is new, expected a password or no-password: true");

    this.changes.push({
      kind: "user",
      name,
      action: "create",
      apply: () => this.#store.addUser(name, password),
    });
  }

  #setPassword(name: string, user: User, state: PasswordState | undefined): void {
    const { password } = user;
    if (password === undefined) return;

    if (password === false) {
      if (state === "none" || state === "unknown") return;
      throw invalid(user, name, "has a password, which would keep working: delete the user to remove it");
    }

    if (state === "works") return;
    if (state === "none")
      throw invalid(user, name, "was created without a password: delete it to give it one");

    const apply = () => this.#store.setPassword(name, password);
    this.changes.push({ kind: "user", name, action: "update", detail: "password", apply });
  }

  async #setRoles(name: string, user: User, current: Set<string>, wanted: Set<string>): Promise<void> {
    const store = this.#store;
    const membership = (role: string) => ({ kind: "user", name, detail: `role ${printable(role)}` }) as const;

    for (const role of wanted.difference(current)) {
      const exists = this.#knownRoles.has(role) || (await store.permissionsOf(role)) !== undefined;
      if (!exists)
        throw invalid(user, name, `has the role ${role}, expected one in the files or the cluster`);

      this.#knownRoles.add(role);
      this.changes.push({ ...membership(role), action: "create", apply: () => store.grantRole(name, role) });
    }

    for (const role of current.difference(wanted)) {
      if (role === rootName) this.#checkMayLoseRoot(name, user);
      this.changes.push({
        ...membership(role),
        action: "delete",
        apply: () => store.revokeRole(name, role),
      });
    }
  }

  #checkMayLoseRoot(name: string, user: User): void {
    if (name === rootName) throw invalid(user, name, "must keep the role root");
    if (name === this.#caller) throw invalid(user, name, "runs this import, and must keep the role root");
    if (this.#caller === undefined) {
      throw invalid(user, name, "may own the token of this import, and must keep the role root: use --user");
    }
  }
}

const invalid = (location: SourceLocation, name: string, problem: string): Error =>
  new FileError(location, printable(`the user ${name} ${problem}`));

/**
 * A grant replaces the type of access, but etcd looks for it only in the first permission with the same
 * start. Otherwise it adds a second one, and the wider access remains. A revocation removes both.
 */
async function changeAccess(store: AccountStore, role: string, permission: Permission): Promise<void> {
  await store.grantPermission(role, permission);

  const now = (await store.permissionsOf(role))?.get(rangeIdOf(permission));
  if (now?.access === permission.access) return;

  await store.revokePermission(role, permission);
  await store.grantPermission(role, permission);
}
