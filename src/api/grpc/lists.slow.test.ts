import assert from "node:assert/strict";
import { before, describe, it } from "node:test";
import { testMemory, testSettings } from "../../../test/framework/test-server.ts";
import { decode, encode } from "../../codec/messages.ts";
import type { LeaseId } from "../../lib/ids.ts";
import { encodeUtf8 } from "../../lib/utf8.ts";
import { authRoleAdd } from "../../state/requests/auth/role-add.ts";
import { authUserAdd } from "../../state/requests/auth/user-add.ts";
import { proposalOf } from "../../state/requests/message-kind.ts";
import { ServerSendBudget } from "../../transport/admission/send-budget.ts";
import type { GrpcCall } from "../../transport/grpc.ts";
import { respondWithList } from "./lists.ts";
import { startHeldServer, stateOf } from "./testing/held-server.ts";

const count = 3000;
const nameAt = (index: number) => String(index).padStart(100, "0");
const indexes = Array.from({ length: count }, (_, index) => index);
const noRequest = new Uint8Array(0);
const storeLimits = { memtableBytes: 10_000_000, memtableDelayMs: 600_000, overlayBytesMax: 100_000_000 };

async function startServer(heldResponseBytesMax: number) {
  const settings = {
    ...testSettings,
    snapshotCount: 100_000,
    storeLimits,
    heldResponseBytesMax,
    memory: testMemory(32),
  };
  const test = await startHeldServer({ settings });
  await test.grant(1n, 3600);
  await Promise.all(indexes.map((index) => test.put(nameAt(index), "", 1n as LeaseId)));
  return test;
}

const timeToLive = {
  path: "/etcdserverpb.Lease/LeaseTimeToLive",
  request: encode("LeaseTimeToLiveRequest", { ID: 1n, keys: true }),
  itemsOf: (bytes: Uint8Array) => decode("LeaseTimeToLiveResponse", bytes).keys.length,
};
const level = {
  path: "/etclitepb.Explore/ListLevel",
  request: encode("ListLevelRequest", {
    key: Uint8Array.of(0),
    range_end: Uint8Array.of(0),
    separator: encodeUtf8("/"),
    serializable: true,
  }),
  itemsOf: (bytes: Uint8Array) => decode("ListLevelResponse", bytes).entries.length,
};
const leases = {
  path: "/etcdserverpb.Lease/LeaseLeases",
  request: noRequest,
  itemsOf: (bytes: Uint8Array) => decode("LeaseLeasesResponse", bytes).leases.length,
};
const users = {
  path: "/etcdserverpb.Auth/UserList",
  request: noRequest,
  itemsOf: (bytes: Uint8Array) => decode("AuthUserListResponse", bytes).users.length,
};
const roles = {
  path: "/etcdserverpb.Auth/RoleList",
  request: noRequest,
  itemsOf: (bytes: Uint8Array) => decode("AuthRoleListResponse", bytes).roles.length,
};

describe("large lists", () => {
  let test: Awaited<ReturnType<typeof startServer>>;
  before(async () => {
    test = await startServer(16_000_000);
    const proposals = indexes.flatMap((index) => [
      test.server.proposeAndWait(proposalOf(authRoleAdd, { name: nameAt(index) })),
      test.server.proposeAndWait(
        proposalOf(authUserAdd, { name: nameAt(index), options: { noPassword: true } }),
      ),
    ]);
    await Promise.all(indexes.slice(1).map((index) => test.grant(2n ** 62n + BigInt(index), 3600)));
    await test.pass(200);
    await Promise.all(proposals);
  });

  for (const { path, request, itemsOf } of [timeToLive, level, leases, users, roles]) {
    it(`${path} waits while its client does not read, and delays no other client`, async () => {
      const budgets = new ServerSendBudget(test.clock, { connectionBytes: 50_000, serverBytes: 10_000_000 });
      const connect = () => {
        const sendBudget = budgets.open({ discardRereadable() {}, abortUnread() {} });
        return { address: "test", secure: false, sendBudget };
      };
      const slowClient = connect();
      const calls = Array.from({ length: 10 }, () => test.start(path, request, slowClient));
      const other = test.start(path, request, connect());
      await test.pass(200);
      const built = calls.filter((call) => stateOf(call) === "ok");
      assert.ok(built.length <= 3, `${built.length} unread responses`);
      assert.equal(stateOf(other), "ok");

      for (const _round of calls) {
        for (const { call, outcome } of calls) if (outcome !== undefined) call.release();
        await test.pass(100);
      }
      assert.deepEqual(calls.map(stateOf), Array(10).fill("ok"));
      for (const { outcome } of calls) assert.equal(itemsOf(outcome as Uint8Array), count);
    });
  }

  it("are built one at a time once they exceed the send budget", async () => {
    const budgets = new ServerSendBudget(test.clock, { connectionBytes: 2_000_000, serverBytes: 2_000_000 });
    const disk = Promise.withResolvers<void>();
    let grownCount = 0;
    for (let client = 0; client < 10; client++) {
      const peer = { sendBudget: budgets.open({ discardRereadable() {}, abortUnread() {} }) };
      const call = { peer, cancelled: false, onCancel() {}, respondParts() {} } as unknown as GrpcCall;
      void respondWithList(test.server, call, function* (meter) {
        for (let step = 0; step < 100; step++) {
          meter(100_000);
          yield;
        }
        grownCount++;
        yield disk.promise as never;
        return [];
      });
    }
    await test.pass(100);
    assert.equal(grownCount, 1);

    disk.resolve();
    await test.pass(500);
    assert.equal(grownCount, 10);
  });

  it("of a lease's keys are collected for one peer at a time", async (context) => {
    const { store } = test.server;
    const visitKeys = store.visitKeysOfLease.bind(store);
    const events: string[] = [];
    context.mock.method(store, "visitKeysOfLease", function* (...args: Parameters<typeof visitKeys>) {
      events.push("start");
      yield Promise.resolve() as never;
      yield* visitKeys(...args);
      events.push("end");
    });

    const lists = [1, 2].map(() => test.server.leaseCalls.timesHere(1n as LeaseId, true));
    await test.pass(200);
    for (const { keys } of await Promise.all(lists)) assert.equal(keys.length, count);
    assert.deepEqual(events, ["start", "end", "start", "end"]);
  });

  it("do not wait for those that wait for the log", async () => {
    test.stallLog();
    const waiting = [users, roles, users, roles].map(({ path, request }) => test.start(path, request));
    const local = test.start(level.path, level.request);
    await test.pass(200);
    assert.deepEqual([...waiting, local].map(stateOf), ["open", "open", "open", "open", "ok"]);

    await test.resumeLog();
    assert.deepEqual(waiting.map(stateOf), ["ok", "ok", "ok", "ok"]);
  });
});

describe("a lease whose keys do not fit into memory", () => {
  it("is rejected at once, also for a peer, and still has its TTL", async () => {
    const test = await startServer(400_000);
    const withKeys = test.start(timeToLive.path, timeToLive.request);
    const withoutKeys = test.start(timeToLive.path, encode("LeaseTimeToLiveRequest", { ID: 1n }));
    const tooLarge = /the keys of the lease need more than 200000 bytes/;
    const forPeer = assert.rejects(test.server.leaseCalls.timesHere(1n as LeaseId, true), tooLarge);
    await test.pass(100);

    assert.match(stateOf(withKeys), tooLarge);
    assert.equal(stateOf(withoutKeys), "ok");
    await forPeer;
  });
});
