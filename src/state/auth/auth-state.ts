/**
 * Replicated users, roles and the enabled flag. Only apply changes them, and they are stored in etcd's
 * buckets "auth", "authUsers" and "authRoles". Every change except enabling authentication increments the
 * auth revision.
 */

import {
  decodeRoleRow,
  decodeUserRow,
  encodeName,
  encodeRoleRow,
  encodeUserRow,
  type RoleRow,
  roleRowSize,
  type UserRow,
} from "../../codec/auth-row.ts";
import { assert } from "../../lib/assert.ts";
import { toBinaryKey } from "../../lib/binary-key.ts";
import type { BinaryKey, MetaChange } from "../../storage/backend/backend.ts";
import { roleFootprint, userFootprint } from "./footprint.ts";
import { Grants } from "./grants.ts";
import { SortedNames } from "./sorted-names.ts";
import { TrustState } from "./trust-state.ts";

export const authBuckets = { auth: "auth", users: "authUsers", roles: "authRoles" } as const;

export const authEnabledKey = "authEnabled";
export const authRevisionKey = "authRevision";
/** The auth revision of a new cluster. */
export const firstAuthRevision = 1;

export class AuthState {
  /** Changing it does not increment the auth revision, because no permission depends on it. */
  readonly trust = new TrustState();
  #enabled = false;
  #wasEverEnabled = false;
  #revision = firstAuthRevision;
  /** Users and roles, keyed by name. */
  readonly #users = new Map<string, UserRow>();
  readonly #roles = new Map<string, RoleRow>();
  /** The encoded sizes of the roles. */
  readonly #roleRowBytes = new Map<string, number>();
  #footprint = 0;
  readonly #userNames = new SortedNames(rowKey);
  readonly #roleNames = new SortedNames(rowKey);
  readonly grants = new Grants(this.#roles);

  /** Replaces the state with the rows of a store. */
  load(
    auth: ReadonlyMap<BinaryKey, Uint8Array>,
    users: ReadonlyMap<BinaryKey, Uint8Array>,
    roles: ReadonlyMap<BinaryKey, Uint8Array>,
  ): void {
    this.#enabled = auth.get(authEnabledKey)?.[0] === 1;
    this.#wasEverEnabled = auth.has(authEnabledKey);
    const revision = auth.get(authRevisionKey);
    this.#revision = revision === undefined ? firstAuthRevision : readRevision(revision);
    this.trust.load(auth);
    this.#users.clear();
    this.#roles.clear();
    this.#roleRowBytes.clear();
    this.#footprint = 0;
    this.grants.noteRoleChange();
    for (const row of users.values()) {
      const user = decodeUserRow(row);
      this.#users.set(user.name, user);
      this.#footprint += userFootprint(user);
    }
    for (const row of roles.values()) {
      const role = decodeRoleRow(row);
      const rowBytes = roleRowSize(role);
      this.#roles.set(role.name, role);
      this.#roleRowBytes.set(role.name, rowBytes);
      this.#footprint += roleFootprint(role, rowBytes);
    }
    this.#userNames.reset(sortedByBytes([...this.#users.keys()]));
    this.#roleNames.reset(sortedByBytes([...this.#roles.keys()]));
  }

  get enabled(): boolean {
    return this.#enabled;
  }

  /** As in etcd, the row of that flag is first written when authentication is enabled. */
  get wasEverEnabled(): boolean {
    return this.#wasEverEnabled;
  }

  get revision(): number {
    return this.#revision;
  }

  /** The estimated memory of all users and roles, in bytes. */
  get footprint(): number {
    return this.#footprint;
  }

  user(name: string): UserRow | undefined {
    return this.#users.get(name);
  }

  role(name: string): RoleRow | undefined {
    return this.#roles.get(name);
  }

  users(): Iterable<UserRow> {
    return this.#users.values();
  }

  /** Returns the names in byte order. */
  userNames(): readonly string[] {
    return this.#userNames.list();
  }

  roleNames(): readonly string[] {
    return this.#roleNames.list();
  }

  // This mutator and the following ones each return the row to store. `commit` completes a group of related
  // changes.

  setEnabled(enabled: boolean): MetaChange {
    this.#enabled = enabled;
    this.#wasEverEnabled = true;
    return { bucket: authBuckets.auth, key: authEnabledKey, value: Uint8Array.of(enabled ? 1 : 0) };
  }

  putUser(user: UserRow): MetaChange {
    if (!this.#users.has(user.name)) this.#userNames.add(user.name);
    this.#footprint += userFootprint(user) - this.#footprintOfUser(user.name);
    this.#users.set(user.name, user);
    return { bucket: authBuckets.users, key: rowKey(user.name), value: encodeUserRow(user) };
  }

  deleteUser(name: string): MetaChange {
    this.#footprint -= this.#footprintOfUser(name);
    this.#users.delete(name);
    this.#userNames.delete(name);
    return { bucket: authBuckets.users, key: rowKey(name), value: undefined };
  }

  /**
   * A row holds all permissions of its role, so it is encoded only when it is written or read.
   * @param addedBytes How much longer it is than the role's current row, if known.
   */
  putRole(role: RoleRow, addedBytes?: number): MetaChange {
    const bytesBefore = this.#roleRowBytes.get(role.name);
    const isKnown = bytesBefore !== undefined && addedBytes !== undefined;
    const valueBytes = isKnown ? bytesBefore + addedBytes : roleRowSize(role);
    this.#footprint += roleFootprint(role, valueBytes) - this.#footprintOfRole(role.name);
    this.#roleRowBytes.set(role.name, valueBytes);

    if (!this.#roles.has(role.name)) this.#roleNames.add(role.name);
    this.#roles.set(role.name, role);
    this.grants.noteRoleChange();
    return {
      bucket: authBuckets.roles,
      key: rowKey(role.name),
      valueBytes,
      get value() {
        return encodeRoleRow(role);
      },
    };
  }

  deleteRole(name: string): MetaChange {
    this.#footprint -= this.#footprintOfRole(name);
    this.#roles.delete(name);
    this.#roleRowBytes.delete(name);
    this.#roleNames.delete(name);
    this.grants.noteRoleChange();
    return { bucket: authBuckets.roles, key: rowKey(name), value: undefined };
  }

  #footprintOfUser(name: string): number {
    const user = this.#users.get(name);
    return user === undefined ? 0 : userFootprint(user);
  }

  #footprintOfRole(name: string): number {
    const role = this.#roles.get(name);
    return role === undefined ? 0 : roleFootprint(role, this.#roleRowBytes.get(name)!);
  }

  /**
   * Increments the auth revision, which makes previously authenticated callers stale. Returns `changes` plus
   * the new revision row.
   */
  commit(...changes: MetaChange[]): MetaChange[] {
    this.#revision++;
    return [...changes, authRevisionRow(this.#revision)];
  }
}

/** Encodes the auth revision row. etcd always has it; etclite writes it with the first change. */
export function authRevisionRow(revision: number): MetaChange {
  const value = new Uint8Array(8);
  new DataView(value.buffer).setBigUint64(0, BigInt(revision));
  return { bucket: authBuckets.auth, key: authRevisionKey, value };
}

/** Whether a row is the auth revision row with its initial value. */
export function isFirstRevision({ bucket, key, value }: MetaChange): boolean {
  if (bucket !== authBuckets.auth || key !== authRevisionKey || value === undefined) return false;
  return readRevision(value) === firstAuthRevision;
}

function readRevision(row: Uint8Array): number {
  assert(row.length === 8, `auth revision has ${row.length} bytes, expected 8`);
  // etcd never writes 0; treat it like a missing row.
  return Number(new DataView(row.buffer, row.byteOffset, 8).getBigUint64(0)) || firstAuthRevision;
}

function rowKey(name: string): BinaryKey {
  return toBinaryKey(encodeName(name));
}

/**
 * Sorts by UTF-8 bytes, as etcd does. JavaScript's UTF-16 order differs outside the Basic Multilingual Plane.
 */
export function sortedByBytes(names: readonly string[]): string[] {
  return names
    .map((name) => ({ name, key: rowKey(name) }))
    .sort((a, b) => {
      if (a.key === b.key) return 0;
      return a.key < b.key ? -1 : 1;
    })
    .map(({ name }) => name);
}
