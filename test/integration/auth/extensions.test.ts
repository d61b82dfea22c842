/**
 * Tests authorization of the Explore and Admin services, which matches that of the etcd calls that expose the
 * same data.
 */
import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { errors } from "../../../src/codec/errors/table.ts";
import { KV } from "../../../src/codec/gen/etcdserverpb/rpc_pb.ts";
import { Admin } from "../../../src/codec/gen/etclitepb/admin_pb.ts";
import { Explore } from "../../../src/codec/gen/etclitepb/explore_pb.ts";
import { bytes, SecuredServer } from "./secured-server.ts";

describe("Explore and Admin services with authentication enabled", () => {
  let server: SecuredServer;
  const tokens: Record<string, string> = {};

  before(async () => {
    server = await SecuredServer.start();
    await server.addUser("alice");
    await server.addRole("k");
    await server.grant("k", 0, "k/", "k0");
    await server.grantRole("alice", "k");
    for (const key of ["k/web-1", "k/db", "secret/web-2"]) {
      await server.call(KV.method.put, { key: bytes(key) });
    }
    await server.enable();
    for (const name of ["alice", "root"]) tokens[name] = await server.login(name);
  });
  after(() => server?.stop());

  async function find(name: string, key: string, rangeEnd: string): Promise<string[]> {
    const request = { part: bytes("WEB"), key: bytes(key), rangeEnd: bytes(rangeEnd) };
    const { keys } = await server.call(Explore.method.findKeys, request, tokens[name]);
    return keys.map((found) => new TextDecoder().decode(found));
  }

  it("searches keys only if the entire range is readable", async () => {
    assert.deepEqual(await find("root", "\0", "\0"), ["k/web-1", "secret/web-2"]);
    assert.deepEqual(await find("alice", "k/", "k0"), ["k/web-1"]);
    await assert.rejects(find("alice", "\0", "\0"), { message: errors.permissionDenied.text });
    await assert.rejects(find("alice", "secret/", "secret0"), { message: errors.permissionDenied.text });
    await assert.rejects(find("nobody", "k/", "k0"), { message: errors.userEmpty.text });
  });

  it("measures and searches values only if the entire range is readable, also in the past", async () => {
    const range = (key: string, rangeEnd: string) => ({ key: bytes(key), rangeEnd: bytes(rangeEnd) });
    const sizes = (name: string, request: object) =>
      server.call(Explore.method.listSizes, { separator: bytes("/"), ...request }, tokens[name]);
    const search = (name: string, request: object) =>
      server.call(Explore.method.findKeys, { part: bytes("x"), inValues: true, ...request }, tokens[name]);

    const { entries, others, next } = await sizes("alice", range("k/", "k0"));
    assert.deepEqual(
      entries.map(({ key, keys, historyBytes }) => [new TextDecoder().decode(key), keys, historyBytes]),
      [["k/", 2n, 11n]],
    );
    assert.deepEqual([others?.versions, next.length], [0n, 0]);
    assert.equal((await search("alice", range("k/", "k0"))).lookedAt, 2n);

    for (const send of [sizes, search]) {
      for (const revision of [0n, 4n]) {
        for (const denied of [range("\0", "\0"), range("k/", "k1"), range("secret/", "secret0")]) {
          await assert.rejects(send("alice", { ...denied, revision }), {
            message: errors.permissionDenied.text,
          });
        }
      }
      await assert.rejects(send("nobody", range("k/", "k0")), { message: errors.userEmpty.text });
    }
  });

  it("returns audit records only to root", async () => {
    const lines = (name: string) => server.call(Explore.method.auditLines, { revisions: [2n] }, tokens[name]);
    assert.deepEqual((await lines("root")).lines, []);
    await assert.rejects(lines("alice"), { message: errors.permissionDenied.text });
    await assert.rejects(lines("nobody"), { message: errors.userEmpty.text });
  });

  it("lets only root run maintenance and list recovery points", async () => {
    const list = (name: string) => server.call(Admin.method.listRecoveryPoints, {}, tokens[name]);
    const defragment = (name: string) =>
      server.call(Admin.method.defragmentMember, { memberID: 7n }, tokens[name]);
    const transfer = (name: string) =>
      server.call(Admin.method.transferLeadership, { targetID: 7n }, tokens[name]);
    const inspect = (name: string) => server.call(Admin.method.witnessStatus, {}, tokens[name]);
    const remove = (name: string) => server.call(Admin.method.removeWitness, {}, tokens[name]);
    const { trustStatus, addCertificate, revokeCertificate, retireSecrets, renewConnections } = Admin.method;
    const trust = [trustStatus, addCertificate, revokeCertificate, retireSecrets, renewConnections].map(
      (method) => (name: string) => server.call(method as typeof trustStatus, {}, tokens[name]),
    );
    await assert.rejects(server.call(retireSecrets, {}, tokens["root"]), /no cluster-secret-file/);
    for (const send of [list, defragment, transfer, inspect, remove, ...trust]) {
      await assert.rejects(send("alice"), { message: errors.permissionDenied.text });
      await assert.rejects(send("nobody"), { message: errors.userEmpty.text });
    }
    assert.equal((await list("root")).target, "");
    await assert.rejects(defragment("root"), { message: errors.memberNotFound.text });
    await assert.rejects(transfer("root"), { message: errors.badLeaderTransferee.text });
  });

  it("returns the backup state only to authenticated users", async () => {
    const state = (name: string) => server.call(Admin.method.backupState, {}, tokens[name]);
    assert.equal((await state("alice")).isWriting, false);
    await assert.rejects(state("nobody"), { message: errors.userEmpty.text });
  });

  it("returns the cluster state only to authenticated users", async () => {
    const state = (name: string) => server.call(Admin.method.clusterState, {}, tokens[name]);
    const { members, leader, authEnabled } = await state("alice");
    assert.equal(members.length, 1);
    assert.equal(members[0]?.status?.leader, leader);
    assert.equal(members[0]?.member?.ID, leader);
    assert.equal(authEnabled, true);
    await assert.rejects(state("nobody"), { message: errors.userEmpty.text });
  });
});
