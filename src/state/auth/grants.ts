/**
 * Decides whether a user's roles permit a range, with etcd's results. It keeps an index for each role and
 * nothing for each user. See "The permission tree" in DESIGN.md.
 */
import type { KeyPermission, RoleRow, UserRow } from "../../codec/auth-row.ts";
import { binarySearch } from "../../lib/binary-search.ts";
import { compareBytes } from "../../lib/bytes.ts";
import { Coverage } from "./coverage.ts";
import { type Access, allows, intervalOf, PermissionTree } from "./permission-tree.ts";

/** Up to this many searches of roles cost about as much as one of the combined tree. */
const freeSearches = 8;
/** The searches of roles that cost as much as one insertion into the combined tree. */
const searchesPerInsertion = 8;

type RoleIndex = Readonly<Record<Access, Coverage>>;

/** The user of the most recent check. */
interface Checked {
  readonly user: UserRow;
  readonly roles: readonly RoleRow[];
  /** Once these are used up, the combined tree would have been cheaper. */
  searchesLeft: number;
  readonly trees: Partial<Record<Access, PermissionTree>>;
}

export class Grants {
  readonly #roles: ReadonlyMap<string, RoleRow>;
  /** Built on first use. Rows are immutable, so only a change of the role itself discards its index. */
  readonly #indexes = new WeakMap<RoleRow, RoleIndex>();
  #checked: Checked | undefined;

  constructor(roles: ReadonlyMap<string, RoleRow>) {
    this.#roles = roles;
  }

  /** Has no special case for root. */
  covers(user: UserRow, access: Access, key: Uint8Array, rangeEnd: Uint8Array): boolean {
    const checked = this.#checkedFor(user);
    const tree = checked.trees[access];
    if (tree !== undefined) return tree.covers(key, rangeEnd);

    const result = checked.searchesLeft < 0 ? undefined : this.#searchRoles(checked, access, key, rangeEnd);
    if (result !== undefined) return result;

    const permissions = checked.roles.flatMap((role) => role.permissions);
    checked.trees[access] = new PermissionTree(permissions, access);
    return checked.trees[access].covers(key, rangeEnd);
  }

  /** Call whenever a role is added, changed or deleted. */
  noteRoleChange(): void {
    this.#checked = undefined;
  }

  /** Passes the index of `role` on to `extended`, which differs from it by the `added` permission. */
  extend(role: RoleRow, extended: RoleRow, added: KeyPermission): void {
    const index = this.#indexes.get(role);
    if (index === undefined) return;

    addTo(index, added);
    this.#indexes.delete(role);
    this.#indexes.set(extended, index);
  }

  #checkedFor(user: UserRow): Checked {
    if (this.#checked?.user === user) return this.#checked;

    const roles = user.roles.map((name) => this.#roles.get(name)).filter((role) => role !== undefined);
    const permissionCount = roles.reduce((count, role) => count + role.permissions.length, 0);
    this.#checked = { user, roles, searchesLeft: searchesPerInsertion * permissionCount, trees: {} };
    return this.#checked;
  }

  /** Returns undefined if etcd's result can depend on the shape of its tree. */
  #searchRoles(checked: Checked, access: Access, key: Uint8Array, rangeEnd: Uint8Array): boolean | undefined {
    const { roles } = checked;
    const { from, to } = intervalOf(key, rangeEnd);
    let reach = from;
    let before: string;
    let searches = 0;
    // One role may continue where another ends.
    do {
      before = reach;
      for (const role of roles) reach = this.#indexOf(role)[access].reachFrom(reach);
      searches += roles.length;
    } while (reach > before && reach < to);
    checked.searchesLeft -= Math.max(0, searches - freeSearches);
    if (from < to) return reach >= to;

    // etcd permits a reversed range if it finds a permission for its start. Only one that starts between the
    // two bounds can end that search early.
    if (reach === from) return false;
    return roles.some((role) => hasStartWithin(role, rangeEnd, key)) ? undefined : true;
  }

  #indexOf(role: RoleRow): RoleIndex {
    let index = this.#indexes.get(role);
    if (index === undefined) {
      index = { read: new Coverage(), write: new Coverage() };
      for (const permission of role.permissions) addTo(index, permission);
      this.#indexes.set(role, index);
    }
    return index;
  }
}

function addTo(index: RoleIndex, { type, key, rangeEnd }: KeyPermission): void {
  const interval = intervalOf(key, rangeEnd);
  if (allows(type, "read")) index.read.add(interval);
  if (allows(type, "write")) index.write.add(interval);
}

/** Whether a permission starts in [first, last]. */
function hasStartWithin({ permissions }: RoleRow, first: Uint8Array, last: Uint8Array): boolean {
  const next = permissions[firstFrom(permissions, first)];
  return next !== undefined && compareBytes(next.key, last) <= 0;
}

/** Returns the position of the first of a role's permissions that does not start before `key`. */
export function firstFrom(permissions: readonly KeyPermission[], key: Uint8Array): number {
  return binarySearch(permissions.length, (at) => compareBytes(permissions[at]!.key, key) >= 0);
}
