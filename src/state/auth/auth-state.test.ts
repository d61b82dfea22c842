import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { type KeyPermission, PermissionType } from "../../codec/auth-row.ts";
import { errors } from "../../codec/errors/table.ts";
import type { RequestOp, TxnRequest } from "../../codec/kv.ts";
import { emptyPutRequest } from "../../codec/put.ts";
import { emptyRangeRequest } from "../../codec/range.ts";
import { noLease } from "../../lib/ids.ts";
import type { MetaChange } from "../../storage/backend/backend.ts";
import { AuthState, authBuckets, firstAuthRevision } from "./auth-state.ts";
import type { Caller } from "./caller.ts";
import {
  checkAdmin,
  checkDeleteRange,
  checkPut,
  checkRange,
  checkTxn,
  checkUser,
  isAdmin,
  leasesOfPuts,
  mayRead,
} from "./permission.ts";
import { addRole, deleteRole, grantPermission, permissionsOf, revokePermission } from "./roles.ts";
import { disableAuth, enableAuth } from "./switch.ts";
import { addUser, changePassword, deleteUser, grantRole, revokeRole } from "./users.ts";

const bytes = (text: string) => new TextEncoder().encode(text);
const base64 = (text: string) => Buffer.from(text).toString("base64");
const none = bytes("");
const all = Uint8Array.of(0);

function throwsEtcd(run: () => unknown, expected: { readonly text: string }): void {
  assert.throws(run, (error: Error) => error.message === expected.text, expected.text);
}

const newUser = (name: string) => ({ name, hashedPassword: base64(`hash of ${name}`), noPassword: false });

/** An auth state together with the rows that a store would hold for it. */
class Rows {
  readonly state = new AuthState();
  readonly buckets = new Map<string, Map<string, Uint8Array>>(
    Object.values(authBuckets).map((name) => [name, new Map()]),
  );

  apply(changes: MetaChange[]): void {
    for (const { bucket, key, value } of changes) {
      if (value) this.buckets.get(bucket)!.set(key, value);
      else this.buckets.get(bucket)!.delete(key);
    }
  }

  reloaded(): AuthState {
    const state = new AuthState();
    state.load(this.buckets.get("auth")!, this.buckets.get("authUsers")!, this.buckets.get("authRoles")!);
    return state;
  }
}

function withRoot(): Rows {
  const rows = new Rows();
  rows.apply(addUser(rows.state, newUser("root")));
  rows.apply(grantRole(rows.state, "root", "root"));
  rows.apply(addUser(rows.state, newUser("eve")));
  rows.apply(addRole(rows.state, "some"));
  rows.apply(grantRole(rows.state, "eve", "some"));
  return rows;
}

function enabled(): { rows: Rows; state: AuthState; as: (username: string) => Caller } {
  const rows = withRoot();
  rows.apply(enableAuth(rows.state));
  const { state } = rows;
  return { rows, state, as: (username) => ({ username, authRevision: state.revision }) };
}

describe("users and roles", () => {
  it("start at revision 1, which every change except enabling auth increments", () => {
    const { state } = new Rows();
    assert.equal(state.revision, firstAuthRevision);
    addUser(state, newUser("root"));
    assert.equal(state.revision, 2);
    grantRole(state, "root", "root");
    assert.equal(state.revision, 3);
    assert.deepEqual(grantRole(state, "root", "root"), [], "the role is already granted");
    assert.equal(state.revision, 3);
    enableAuth(state);
    assert.equal(state.revision, 3);
    assert.deepEqual(enableAuth(state), []);
    disableAuth(state);
    assert.equal(state.revision, 4);
    assert.deepEqual(disableAuth(state), []);
  });

  it("survive a reload from their rows", () => {
    const rows = withRoot();
    rows.apply(
      grantPermission(rows.state, "some", { type: PermissionType.read, key: bytes("a"), rangeEnd: none }),
    );
    rows.apply(addUser(rows.state, { name: "cn", hashedPassword: "", noPassword: true }));
    rows.apply(enableAuth(rows.state));
    const again = rows.reloaded();
    assert.equal(again.enabled, true);
    assert.equal(again.revision, rows.state.revision);
    assert.deepEqual(again.userNames(), ["cn", "eve", "root"]);
    assert.deepEqual(again.user("root")?.roles, ["root"]);
    assert.equal(new TextDecoder().decode(again.user("eve")?.password), "hash of eve");
    assert.equal(again.user("cn")?.options?.noPassword, true);
    checkRange(again, { username: "eve", authRevision: again.revision }, bytes("a"), none);
    rows.apply(deleteUser(rows.state, "eve"));
    assert.equal(rows.reloaded().user("eve"), undefined);
  });

  it("are listed in UTF-8 byte order", () => {
    const { state } = new Rows();
    for (const name of ["\u{10000}", "\uffff", "b", "a"]) addUser(state, newUser(name));
    assert.deepEqual(state.userNames(), ["a", "b", "\uffff", "\u{10000}"]);
  });

  it("keep a name that is not UTF-8, which no name in a request matches", () => {
    const rowOf = (text: string) => new Uint8Array(Buffer.from(text, "latin1"));
    const users = new Map([
      ["j\xf6rg", rowOf("\x0a\x04j\xf6rg\x1a\x03old\x1a\x01\xff")],
      ["j\xfcrg", rowOf("\x0a\x04j\xfcrg")],
    ]);
    const roles = new Map([
      ["old", rowOf("\x0a\x03old")],
      ["\xff", rowOf("\x0a\x01\xff")],
    ]);
    const state = new AuthState();
    state.load(new Map(), users, roles);
    assert.equal(state.userNames().length, 2);
    for (const name of ["jörg", "j\ufffdrg"]) assert.equal(state.user(name), undefined);

    const changed = deleteRole(state, "old").filter(({ bucket }) => bucket === authBuckets.users);
    const value = rowOf("\x0a\x04j\xf6rg\x1a\x01\xff");
    assert.deepEqual(changed, [{ bucket: authBuckets.users, key: "j\xf6rg", value }]);
  });

  it("reject invalid changes with etcd's errors", () => {
    const { state } = withRoot();
    const perm = (key: string, rangeEnd = "") => ({ type: 0, key: bytes(key), rangeEnd: bytes(rangeEnd) });
    throwsEtcd(() => addUser(state, newUser("")), errors.userEmpty);
    throwsEtcd(() => addUser(state, newUser("eve")), errors.userAlreadyExist);
    throwsEtcd(() => addUser(state, { ...newUser("x"), hashedPassword: "*" }), errors.noPasswordUser);
    throwsEtcd(() => deleteUser(state, "nobody"), errors.userNotFound);
    throwsEtcd(() => changePassword(state, "nobody", ""), errors.userNotFound);
    throwsEtcd(() => grantRole(state, "nobody", "some"), errors.userNotFound);
    throwsEtcd(() => grantRole(state, "eve", "no role"), errors.roleNotFound);
    throwsEtcd(() => revokeRole(state, "eve", "root"), errors.roleNotGranted);
    throwsEtcd(() => addRole(state, ""), errors.roleEmpty);
    throwsEtcd(() => addRole(state, "some"), errors.roleAlreadyExist);
    throwsEtcd(() => deleteRole(state, "no role"), errors.roleNotFound);
    throwsEtcd(() => permissionsOf(state, "no role"), errors.roleNotFound);
    throwsEtcd(() => grantPermission(state, "some", undefined), errors.permissionNotGiven);
    throwsEtcd(() => grantPermission(state, "some", perm("")), errors.invalidAuthMgmt);
    throwsEtcd(() => grantPermission(state, "some", perm("b", "a")), errors.invalidAuthMgmt);
    throwsEtcd(() => grantPermission(state, "no role", perm("a")), errors.roleNotFound);
    throwsEtcd(() => revokePermission(state, "some", perm("a")), errors.permissionNotGranted);
  });

  it("protect the root user and role while auth is enabled", () => {
    const { state } = enabled();
    addRole(state, "root");
    throwsEtcd(() => deleteUser(state, "root"), errors.invalidAuthMgmt);
    throwsEtcd(() => revokeRole(state, "root", "root"), errors.invalidAuthMgmt);
    throwsEtcd(() => deleteRole(state, "root"), errors.invalidAuthMgmt);
    disableAuth(state);
    deleteRole(state, "root");
    deleteUser(state, "root");
    throwsEtcd(() => enableAuth(state), errors.rootUserNotExist);
    addUser(state, newUser("root"));
    throwsEtcd(() => enableAuth(state), errors.rootRoleNotExist);
  });

  it("remove a deleted role from its users", () => {
    const rows = withRoot();
    rows.apply(deleteRole(rows.state, "some"));
    assert.deepEqual(rows.reloaded().user("eve")?.roles, []);
  });

  it("replace the permission for an existing range, and keep permissions sorted", () => {
    const { state } = withRoot();
    grantPermission(state, "some", { type: PermissionType.read, key: bytes("b"), rangeEnd: none });
    grantPermission(state, "some", { type: PermissionType.read, key: bytes("a"), rangeEnd: bytes("c") });
    grantPermission(state, "some", { type: PermissionType.write, key: bytes("b"), rangeEnd: none });
    const actual = permissionsOf(state, "some").map(({ type, key }) => [type, new TextDecoder().decode(key)]);
    assert.deepEqual(actual, [
      [PermissionType.read, "a"],
      [PermissionType.write, "b"],
    ]);
  });
});

describe("a second permission for a range", () => {
  const grant = (state: AuthState, type: KeyPermission["type"], key: string, end: Uint8Array) =>
    grantPermission(state, "some", { type, key: bytes(key), rangeEnd: end });

  it("is added instead of replacing the first if another range has the same key, as in etcd", () => {
    const { state } = withRoot();
    grant(state, PermissionType.read, "a", none);
    grant(state, PermissionType.read, "a", bytes("b"));
    grant(state, PermissionType.write, "a", bytes("b"));
    grant(state, PermissionType.write, "a", none);
    const types = permissionsOf(state, "some").map(({ type }) => type);
    assert.deepEqual(types, [PermissionType.write, PermissionType.read, PermissionType.write]);
    revokePermission(state, "some", { key: bytes("a"), rangeEnd: bytes("b") });
    assert.equal(permissionsOf(state, "some").length, 1, "revoking removes all permissions for the range");
  });
});

describe("permission checks", () => {
  const put = (key: string, more = {}) => ({ ...emptyPutRequest(), key: bytes(key), ...more });

  it("allow everything while auth is disabled", () => {
    const { state } = withRoot();
    checkRange(state, undefined, bytes("a"), all);
    checkPut(state, undefined, put("a"));
    checkAdmin(state, undefined);
    checkUser(state, undefined);
  });

  it("require a user name, an existing user and the current auth revision", () => {
    const { state, as } = enabled();
    throwsEtcd(() => checkUser(state, undefined), errors.userEmpty);
    throwsEtcd(() => checkAdmin(state, undefined), errors.userEmpty);
    throwsEtcd(() => checkAdmin(state, as("")), errors.userEmpty);
    throwsEtcd(() => checkAdmin(state, as("nobody")), errors.userNotFound);
    throwsEtcd(() => checkAdmin(state, as("eve")), errors.permissionDenied);
    throwsEtcd(() => checkRange(state, undefined, bytes("a"), none), errors.userEmpty);
    throwsEtcd(() => checkRange(state, as("nobody"), bytes("a"), none), errors.permissionDenied);
    checkRange(state, as("root"), bytes("a"), all);
    checkAdmin(state, as("root"));
    const before = as("root");
    addRole(state, "new");
    throwsEtcd(() => checkRange(state, before, bytes("a"), none), errors.authOldRevision);
    checkAdmin(state, before);
  });

  it("treat neither an anonymous caller nor one without an auth revision as root", () => {
    const { state, as } = enabled();
    assert.equal(isAdmin(state, undefined), false);
    const unauthenticated = { username: "root", authRevision: 0 };
    throwsEtcd(() => checkRange(state, unauthenticated, bytes("a"), none), errors.userEmpty);
    checkUser(state, as("eve"));
  });

  it("let an open stream read what the user's current roles permit", () => {
    const { state, as } = enabled();
    const [root, eve] = [as("root"), as("eve")];
    grantPermission(state, "some", { type: PermissionType.read, key: bytes("r"), rangeEnd: none });
    grantPermission(state, "some", { type: PermissionType.write, key: bytes("w"), rangeEnd: none });
    assert.equal(mayRead(state, root, bytes("w"), all), true);
    assert.equal(mayRead(state, eve, bytes("r"), none), true);
    assert.equal(mayRead(state, eve, bytes("r"), all), false);
    assert.equal(mayRead(state, eve, bytes("w"), none), false);

    deleteUser(state, "eve");
    assert.equal(mayRead(state, eve, bytes("r"), none), false);
  });

  it("find the lease of every put in both branches of nested transactions", () => {
    const write = (lease: bigint): RequestOp => ({ kind: "put", put: put("a", { lease }) });
    const read: RequestOp = { kind: "range", range: emptyRangeRequest() };
    const inner = { compare: [], success: [write(3n)], failure: [write(4n), write(noLease)] };
    const outer: TxnRequest = {
      compare: [],
      success: [read, write(1n)],
      failure: [write(2n), { kind: "txn", txn: inner }],
    };
    assert.deepEqual([...leasesOfPuts(outer)], [1n, 2n, 3n, 4n]);
  });

  it("reflect role changes immediately", () => {
    const { state, as } = enabled();
    throwsEtcd(() => checkPut(state, as("eve"), put("a")), errors.permissionDenied);
    grantPermission(state, "some", { type: PermissionType.readWrite, key: bytes("a"), rangeEnd: bytes("b") });
    checkPut(state, as("eve"), put("a"));
    revokeRole(state, "eve", "some");
    throwsEtcd(() => checkPut(state, as("eve"), put("a")), errors.permissionDenied);
  });

  it("treat a reversed range as etcd does, so that members of a mixed cluster agree", () => {
    const { state, as } = enabled();
    const type = PermissionType.readWrite;
    grantPermission(state, "some", { type, key: bytes("b"), rangeEnd: bytes("d") });
    grantPermission(state, "some", { type, key: bytes("d"), rangeEnd: bytes("f") });
    checkRange(state, as("eve"), bytes("c"), bytes("a"));
    throwsEtcd(() => checkRange(state, as("eve"), bytes("d"), bytes("a")), errors.permissionDenied);
  });

  it("grant nothing for a permission with an empty key, which etcd 3.4 accepted", () => {
    for (const rangeEnd of [none, all]) {
      const rows = withRoot();
      const permissions = [{ type: PermissionType.readWrite, key: none, rangeEnd }];
      rows.apply([rows.state.putRole({ name: "some", permissions }), ...enableAuth(rows.state)]);
      const state = rows.reloaded();
      const eve = { username: "eve", authRevision: state.revision };
      throwsEtcd(() => checkRange(state, eve, bytes("a"), none), errors.permissionDenied);
      throwsEtcd(() => checkRange(state, eve, bytes("a"), all), errors.permissionDenied);
    }
  });

  it("require read permission for prev_kv", () => {
    const { state, as } = enabled();
    grantPermission(state, "some", { type: PermissionType.write, key: bytes("a"), rangeEnd: all });
    const eve = as("eve");
    checkPut(state, eve, put("a"));
    throwsEtcd(() => checkPut(state, eve, put("a", { prevKv: true })), errors.permissionDenied);
    const range = { key: bytes("a"), rangeEnd: bytes("c") };
    checkDeleteRange(state, eve, { ...range, prevKv: false });
    throwsEtcd(() => checkDeleteRange(state, eve, { ...range, prevKv: true }), errors.permissionDenied);
  });

  it("cover every operation of a nested transaction", () => {
    const { state, as } = enabled();
    grantPermission(state, "some", { type: PermissionType.write, key: bytes("w"), rangeEnd: none });
    grantPermission(state, "some", { type: PermissionType.read, key: bytes("r"), rangeEnd: none });
    const eve = as("eve");
    const txn = (more: Partial<TxnRequest>): TxnRequest => ({
      compare: [],
      success: [],
      failure: [],
      ...more,
    });
    const compare = (key: string, rangeEnd = none) => ({
      result: 0,
      target: 0,
      key: bytes(key),
      rangeEnd,
      operand: 0,
    });
    const get = (key: string) => ({
      kind: "range" as const,
      range: { ...emptyRangeRequest(), key: bytes(key) },
    });
    const write = (key: string, more = {}) => ({ kind: "put" as const, put: put(key, more) });
    const remove = (key: string, prevKv = false) => ({
      kind: "deleteRange" as const,
      deleteRange: { key: bytes(key), rangeEnd: none, prevKv },
    });
    const allowed = txn({ compare: [compare("r")], success: [get("r"), write("w")], failure: [remove("w")] });
    checkTxn(state, eve, allowed);
    const denied: Partial<TxnRequest>[] = [
      { compare: [compare("w")] },
      { compare: [compare("r", all)] },
      { success: [get("w")] },
      { failure: [write("r")] },
      { success: [write("w", { prevKv: true })] },
      { failure: [remove("w", true)] },
      { failure: [remove("r")] },
    ];
    for (const request of denied) {
      for (const depth of [0, 1, 3]) {
        let nested = txn(request);
        for (let i = 0; i < depth; i++)
          nested = txn(
            i % 2 ? { success: [{ kind: "txn", txn: nested }] } : { failure: [{ kind: "txn", txn: nested }] },
          );
        throwsEtcd(() => checkTxn(state, eve, nested), errors.permissionDenied);
      }
    }
  });
});
