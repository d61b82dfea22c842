import assert from "node:assert/strict";
import { it } from "node:test";
import { encodeRoleRow, type KeyPermission, PermissionType } from "../../codec/auth-row.ts";
import { fromBinaryKey } from "../../lib/binary-key.ts";
import { compareBytes, sameBytes } from "../../lib/bytes.ts";
import type { Revision } from "../../lib/ids.ts";
import { Prng } from "../../lib/testing/prng.ts";
import { Memtable } from "../mvcc/overlay/memtable.ts";
import { AuthState } from "./auth-state.ts";
import { type Access, PermissionTree } from "./permission-tree.ts";
import { addRole, deleteRole, grantPermission, isValidRange, revokePermission } from "./roles.ts";
import { randomRanges } from "./testing/random-ranges.ts";

const names = (count: number) => Array.from({ length: count }, (_, index) => `${index}`.padStart(6, "0"));
const none = new Uint8Array(0);
const userWith = (roles: readonly string[]) => ({ name: "user", password: none, roles, options: undefined });
const prefix = (name: string): KeyPermission => ({
  type: PermissionType.readWrite,
  key: fromBinaryKey(`${name}/`),
  rangeEnd: fromBinaryKey(`${name}0`),
});

/** Makes a random change to a role. The stored rows may hold ranges that only old versions of etcd accept. */
function changeRole(random: Prng, state: AuthState, name: string): void {
  const role = state.role(name);
  const { permissions } = randomRanges(random, 0);
  if (role === undefined) {
    const few = permissions.slice(0, random.pick([2, 24]));
    state.putRole({ name, permissions: few.toSorted((a, b) => compareBytes(a.key, b.key)) });
  } else if (random.chance(0.1)) {
    deleteRole(state, name);
  } else if (random.chance(0.4) && role.permissions.length > 0) {
    const revoked = random.pick(role.permissions);
    const [row] = revokePermission(state, name, revoked);
    const isOther = ({ key, rangeEnd }: KeyPermission) =>
      !sameBytes(key, revoked.key) || !sameBytes(rangeEnd, revoked.rangeEnd);
    assert.deepEqual(row!.value, encodeRoleRow({ name, permissions: role.permissions.filter(isOther) }));
    assert.equal(row!.valueBytes, row!.value!.length);
  } else {
    for (const permission of permissions.filter(isValidRange).slice(0, 2)) {
      const [row] = grantPermission(state, name, permission);
      assert.equal(row!.valueBytes, row!.value!.length);
    }
  }
}

it("has the results of etcd's combined tree while roles change", () => {
  for (let seed = 0; seed < 60; seed++) {
    const random = new Prng(seed);
    const state = new AuthState();
    const roles = names(random.pick([1, 3, 3, 12]));
    const users = names(3).map(() => userWith(roles.filter(() => random.chance(0.8))));

    for (let round = 0; round < 30; round++) {
      changeRole(random, state, random.pick(roles));
      const user = random.pick(users);
      const access = random.pick<Access>(["read", "write"]);
      const permissions = user.roles.flatMap((name) => state.role(name)?.permissions ?? []);
      const tree = new PermissionTree(permissions, access);
      for (const [key, rangeEnd] of randomRanges(random, 20).queries) {
        // A new row does not get the tree that an earlier range has needed.
        const caller = random.chance(0.7) ? { ...user } : user;
        const covered = state.grants.covers(caller, access, key, rangeEnd);
        assert.equal(covered, tree.covers(key, rangeEnd), `seed ${seed}, round ${round}`);
      }
    }
  }
});

/** A role of 1,000 permissions that counts how often they are read. */
function countedRole(): { state: AuthState; reads: () => number } {
  let reads = 0;
  const permissions = names(1000).map((name) => {
    const { key, ...others } = prefix(name);
    return {
      ...others,
      get key() {
        reads++;
        return key;
      },
    };
  });
  const state = new AuthState();
  state.putRole({ name: "shared", permissions });
  reads = 0;
  return { state, reads: () => reads };
}

it("indexes a role once for all its users, also if each has a role of its own", () => {
  const { state, reads } = countedRole();
  for (const name of names(100)) {
    addRole(state, name);
    grantPermission(state, name, prefix(`own${name}`));
    const user = userWith([name, "shared"]);
    for (const key of [`own${name}/key`, "000007/key", "other"])
      assert.equal(state.grants.covers(user, "read", fromBinaryKey(key), none), key !== "other");
  }
  assert.equal(reads(), 1000);
});

it("grants a permission of a role in use without visiting all others", () => {
  const { state, reads } = countedRole();
  const memtable = new Memtable(1 as Revision);
  const user = userWith(["shared"]);
  for (const name of names(100)) {
    const permission = prefix(`${name}new`);
    assert.equal(state.grants.covers(user, "write", permission.key, none), false);
    for (const change of grantPermission(state, "shared", permission)) memtable.setMeta(change);
    assert.equal(state.grants.covers(user, "write", permission.key, none), true);
  }
  assert.ok(reads() < 1000 + 100 * 30, `${reads()} reads`);
  assert.ok(memtable.bytes > encodeRoleRow(state.role("shared")!).length);
});

it("combines the roles of a user who has many, once searching them has cost as much", () => {
  const state = new AuthState();
  let reads = 0;
  for (const name of names(100)) {
    state.putRole({
      name,
      get permissions() {
        reads++;
        return [prefix(name)];
      },
    });
  }
  const user = userWith(names(100));
  const check = () => assert.ok(state.grants.covers(user, "read", fromBinaryKey("000099/key"), none));
  check();

  reads = 0;
  for (let count = 0; count < 100; count++) check();
  assert.equal(reads, 100);
});
