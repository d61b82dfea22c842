/**
 * Long-running calls end when their user is deleted or loses the permission, and survive every other change.
 */
import assert from "node:assert/strict";
import { after, describe, it } from "node:test";
import type { DescMethod, Message } from "@bufbuild/protobuf";
import { ctl } from "../../../src/cmd/etcdctl/testing/run-ctl.ts";
import {
  KV,
  Lease,
  Maintenance,
  Watch,
  type WatchResponse,
} from "../../../src/codec/gen/etcdserverpb/rpc_pb.ts";
import { Election } from "../../../src/codec/gen/v3electionpb/v3election_pb.ts";
import { Lock } from "../../../src/codec/gen/v3lockpb/v3lock_pb.ts";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { LocalCall } from "../../../src/transport/local/local-call.ts";
import { unavailable } from "../../framework/grpc-client.ts";
import { encodeRequest, pathOf } from "../../framework/test-client.ts";
import { bytes, metadataOf, SecuredServer } from "./secured-server.ts";

const slow = { timeout: 120_000 };
const denied = { message: /permission denied/ };
const watchOf = (key: string) => ({ requestUnion: { case: "createRequest", value: { key: bytes(key) } } });

describe("a stream", () => {
  let server: SecuredServer;
  let root: string;
  let users = 0;
  after(() => server?.stop());

  const unary = (method: DescMethod, request: object, token = root) =>
    server.call(method, request as never, token);

  async function admin(...args: string[]): Promise<string> {
    const { status, out, err } = await ctl([...args, "--user=root:root's", "--endpoints", server.url]);
    assert.equal(status, 0, err);
    return out;
  }

  function open(method: DescMethod, requests: readonly object[], token?: string) {
    const messages: Message[] = [];
    const call = server.client.stream(
      method,
      requests as never[],
      (message) => messages.push(message),
      metadataOf(token),
    );
    if (method !== Lease.method.leaseKeepAlive) call.end();
    return { call, messages };
  }

  /** Creates a user and a role with the same name, with access to the prefix `NAME/` and the key `shared`. */
  async function newUser() {
    const name = `user${++users}`;
    await server.addUser(name, root);
    await server.addRole(name, root);
    await server.grant(name, 2, `${name}/`, `${name}0`, root);
    await server.grant(name, 2, "shared", "", root);
    await server.grantRole(name, name, root);
    return { name, token: await server.login(name), lease: BigInt(1_000_000 + users) };
  }

  it("opened before authentication was enabled ends with a retryable error", slow, async () => {
    server = await SecuredServer.start();
    const { call, messages } = open(Watch.method.watch, [watchOf("a")]);
    await eventually("responses", () => messages.length === 1);
    await server.enable();
    root = await server.login("root");
    await assert.rejects(call.ended, { code: unavailable });
  });

  it("of pipelined renewals responds to those before the first forbidden lease", slow, async () => {
    const { token, lease } = await newUser();
    const forbidden = -lease;
    for (const ID of [lease, forbidden]) await unary(Lease.method.leaseGrant, { ID, TTL: 600n });
    await unary(KV.method.put, { key: bytes("private"), lease: forbidden });
    const requests = [...Array<bigint>(700).fill(lease), forbidden, lease].map((ID) => ({ ID }));
    const { call, messages } = open(Lease.method.leaseKeepAlive, requests, token);
    call.end();
    await assert.rejects(call.ended, denied);
    assert.equal(messages.length, 700);
  });

  const revocations: Record<string, (name: string) => string[]> = {
    "its user is deleted": (name) => ["user", "delete", name],
    "its user loses the role": (name) => ["user", "revoke-role", name, name],
    "its role is deleted": (name) => ["role", "delete", name],
    "its permission is revoked": (name) => ["role", "revoke-permission", name, `${name}/`, "--prefix"],
  };
  for (const [event, command] of Object.entries(revocations)) {
    it(`of any kind ends when ${event}`, slow, async () => {
      const { name, token, lease } = await newUser();
      const queue = { name: bytes(`${name}/queue`) };
      await unary(Lease.method.leaseGrant, { ID: lease, TTL: 600n });
      await unary(KV.method.put, { key: bytes(`${name}/key`), lease });
      await unary(Election.method.campaign, queue);
      const streams = [
        open(Watch.method.watch, [watchOf(`${name}/key`)], token),
        open(Lease.method.leaseKeepAlive, [{ ID: lease }], token),
        open(Election.method.observe, [queue], token),
      ];
      const waiters = [
        open(Lock.method.lock, [queue], token),
        open(Election.method.campaign, [queue], token),
      ];
      const gateway = await fetch(`${server.url}/v3/watch`, {
        method: "POST",
        headers: { authorization: token },
        body: JSON.stringify({ create_request: { key: btoa(`${name}/key`) } }),
      });
      const queued = async (count: number) => {
        while (
          (await admin("get", `${name}/queue/`, "--prefix", "--keys-only")).match(/queue/g)?.length !== count
        ) {}
      };
      await queued(3);
      await eventually("responses", () => streams.every(({ messages }) => messages.length === 1));
      await admin(...command(name));
      // The test client reports a status only when both directions are closed.
      streams[1]!.call.end();
      for (const { call } of [...streams, ...waiters]) await assert.rejects(call.ended, denied);
      assert.match(await gateway.text(), denied.message);
      // The waiters' keys must not block the queue.
      await queued(1);
    });
  }

  it("of a snapshot or a range ends while its client is not reading", slow, async () => {
    const { name, token } = await newUser();
    await server.grantRole(name, "root", root);
    for (let i = 0; i < 12; i++)
      await unary(KV.method.put, { key: bytes(`big${i}`), value: new Uint8Array(200_000) });
    const requests = new Map<DescMethod, object>([
      [Maintenance.method.snapshot, {}],
      [KV.method.rangeStream, { key: bytes("big"), rangeEnd: bytes("bih") }],
    ]);
    const calls: LocalCall[] = [];
    for (const [method, request] of requests) {
      const peer = { address: "127.0.0.1:1", secure: false };
      const call = new LocalCall(server.routes, {
        path: pathOf(method),
        metadata: new Map([["token", token]]),
        peer,
      });
      await call.send(encodeRequest(method, request as never));
      call.halfClose();
      assert.ok(await call.next());
      calls.push(call);
    }
    await admin("user", "revoke-role", name, "root");
    for (const call of calls) {
      await assert.rejects(async () => {
        while (await call.next()) {}
      }, denied);
    }
  });

  it("of watches loses only the denied ones, and outlives its token", slow, async () => {
    const { name, token } = await newUser();
    const { call, messages } = open(Watch.method.watch, [watchOf(`${name}/key`), watchOf("shared")], token);
    await eventually("responses", () => messages.length === 2);
    server.tokens.invalidateUser(name);
    await server.addRole("unrelated", root);
    await admin("role", "revoke-permission", name, `${name}/`, "--prefix");
    await admin("put", `${name}/key`, "hidden");
    await admin("put", "shared", "visible");
    await eventually("responses", () => messages.length === 4);
    call.cancel();
    const [canceled, event] = messages.slice(2) as WatchResponse[];
    assert.deepEqual([canceled!.watchId, canceled!.canceled], [0n, true]);
    assert.match(canceled!.cancelReason, denied.message);
    assert.deepEqual(event!.events[0]!.kv!.value, bytes("visible"));
  });
});
