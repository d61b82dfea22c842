import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { EtcdError } from "../../../codec/errors/etcd-error.ts";
import { errors } from "../../../codec/errors/table.ts";
import { encode } from "../../../codec/messages.ts";
import { noBytes } from "../../../lib/bytes.ts";
import type { GrpcCall } from "../../../transport/grpc.ts";
import { withRedirects } from "./policy.ts";
import { Redirector } from "./redirector.ts";
import { FakeMember } from "./testing/fake-member.ts";

const put = "/etcdserverpb.KV/Put";
const watch = "/etcdserverpb.Watch/Watch";
const observe = "/v3electionpb.Election/Observe";
const keepAlive = "/etcdserverpb.Lease/LeaseKeepAlive";

interface Caller {
  /** Defaults to clientv3. */
  readonly client?: "other gRPC" | "HTTP" | "in-process";
  readonly requiresLeader?: boolean;
  readonly timeoutMs?: number | undefined;
  /** Whether a keep-alive stream has sent no renewal. */
  readonly isIdle?: boolean;
  readonly token?: string;
  readonly parentPath?: string;
  readonly message?: Uint8Array;
}

/** `outcome` lists everything that has happened to the call: "served", and the reasons of errors. */
function fakeCall(path: string, { client, requiresLeader, timeoutMs, token, parentPath }: Caller) {
  const fields = new Map<string, string>();
  if (client === undefined) fields.set("client-api-version", "3.7");
  if (token) fields.set("token", token);
  if (requiresLeader) fields.set("hasleader", "true");

  const listeners: (() => void)[] = [];
  const call = {
    path,
    timeoutMs,
    parentPath,
    metadata: Object.assign(fields, { isGrpc: client === undefined || client === "other gRPC" }),
    peer: {
      address: "10.0.0.1:1",
      account: client === "in-process" ? undefined : {},
      drain: (): number => call.drains++,
    },
    drains: 0,
    isOver: false,
    outcome: [] as string[],
    onCancel: (listener: () => void) => listeners.push(listener),
    cancel() {
      for (const listener of listeners) listener();
    },
    fail({ reason }: EtcdError) {
      call.outcome.push(reason!);
      call.cancel();
    },
  };
  return call as typeof call & Omit<GrpcCall, "isOver">;
}

async function setUp(state: "starting" | "healthy" | "leaderless" | "absent" | "behind") {
  const member = new FakeMember();
  const { clock } = member;
  const redirector = new Redirector(member);
  if (state !== "starting") {
    member.recover();
    await clock.advance(8_000);
  }
  if (state === "leaderless") member.loseLeader();
  if (state === "absent") member.setFault("stuck");
  if (state === "behind") member.change({ lagMs: 7_001 });
  if (state === "absent") await clock.advance(200);

  const request = (path: string, caller: Caller = {}) => {
    const call = fakeCall(path, caller);
    redirector.admitRequest(call, caller.message ?? noBytes, () => call.outcome.push("served"));
    return call;
  };
  const open = (path: string, caller: Caller = {}) => {
    const call = fakeCall(path, caller);
    if (redirector.admitStream(call)) {
      call.outcome.push("served");
      redirector.monitor(call, { renewsLeases: path === keepAlive && caller.isIdle !== true });
    }
    return call;
  };

  /** Retries as clientv3 does with one endpoint, and returns the last outcome. */
  const retry = async (attempt: () => { outcome: string[] }) => {
    for (let attempts = 1; ; attempts++) {
      const { outcome } = attempt();
      while (outcome.length === 0) await clock.advance(25);
      if (outcome[0] !== "noConnection" || attempts === 100) return outcome;
      await clock.advance(25);
    }
  };
  return { member, clock, redirector, request, open, retry };
}

describe("requests to a member that cannot serve", () => {
  it("get the status after which clientv3 retries a write", () => {
    const { code, text } = errors.noConnection;
    assert.deepEqual([code, text], [14, "there is no connection available"]);
  });

  it("are not local if their token is newer than the member's data", async () => {
    const { request } = await setUp("absent");
    const message = encode("RangeRequest", { key: Uint8Array.of(1), serializable: true });
    const read = (token: string) => request("/etcdserverpb.KV/Range", { message, token }).outcome;

    assert.deepEqual(read("known"), ["served"]);
    assert.deepEqual(read("newer"), ["noConnection"]);
  });

  it("do not read a store that awaits its seed", async () => {
    const { member, clock, request } = await setUp("healthy");
    member.awaitsSeed = true;
    member.availability.update();
    assert.deepEqual([member.availability.holdsConnections, member.availability.isFit], [true, false]);

    const message = encode("RangeRequest", { key: Uint8Array.of(1), serializable: true });
    const read = request("/etcdserverpb.KV/Range", { message });
    assert.deepEqual(read.outcome, []);
    assert.deepEqual(request("/etcdserverpb.Cluster/MemberList").outcome, ["served"]);

    member.awaitsSeed = false;
    member.availability.update();
    clock.runIteration();
    assert.deepEqual(read.outcome, ["served"]);
  });

  it("do not wait for such a token in the transport", async () => {
    const { member } = await setUp("behind");
    const authenticator = withRedirects(member, { check: () => undefined, onDenied() {} });
    const check = async (token: string) => (await authenticator.check(fakeCall(put, { token })))?.reason;

    assert.equal(await check("known"), undefined);
    assert.equal(await check("newer"), "noConnection");

    member.recover();
    assert.equal(await check("newer"), undefined);
  });

  for (const state of ["starting", "leaderless", "absent", "behind"] as const) {
    it(`are redirected after a short hold if it is ${state}, unless they are local`, async () => {
      const { member, clock, request } = await setUp(state);
      await clock.advance(1_000);
      assert.notEqual(member.availability.problem, undefined);
      for (let count = 0; count < 20; count++) {
        const { outcome } = request(put, { timeoutMs: 5_000 });
        // The ports of an absent member are about to close.
        await clock.advance(state === "absent" ? 0 : 200);
        assert.deepEqual(outcome, ["noConnection"]);
      }

      const read = { key: Uint8Array.of(1), serializable: true };
      const local = [
        request("/etcdserverpb.KV/Range", { message: encode("RangeRequest", read) }),
        request("/etcdserverpb.KV/Txn", {
          message: encode("TxnRequest", { success: [{ request_range: read }] }),
        }),
        request("/etcdserverpb.Cluster/MemberList"),
        request("/etcdserverpb.Maintenance/Status"),
        request("/etcdserverpb.Maintenance/Defragment"),
      ];
      for (const { outcome, path } of local) assert.deepEqual(outcome, ["served"], path);
    });
  }

  it("wait for an election, and are then served but never redirected", async () => {
    const { member, clock, request } = await setUp("leaderless");
    const [call, cancelled] = [request(put), request(put)];
    await clock.advance(900);
    assert.equal(member.availability.problem, undefined);

    cancelled.cancel();
    member.recover();
    clock.runIteration();
    assert.deepEqual(call.outcome, ["served"]);

    member.loseLeader();
    await clock.advance(10_000);
    assert.deepEqual([call.outcome, cancelled.outcome], [["served"], []]);
  });

  it("are not served after a redirect, which leaves them most of their time", async () => {
    const { member, clock, request } = await setUp("leaderless");
    const call = request(put, { timeoutMs: 400 });
    await clock.advance(100);
    member.recover();
    await clock.advance(100);
    assert.deepEqual(call.outcome, ["noConnection"]);
  });

  for (const timeoutMs of [undefined, 60_000]) {
    it(`outlast an outage of 50 s within 100 attempts, with a timeout of ${timeoutMs}`, async () => {
      const { member, clock, request, retry } = await setUp("leaderless");
      await clock.advance(5_000);
      const deadlineMs = timeoutMs && clock.monotonicMs() + timeoutMs;
      clock.after(50_000, () => member.recover());

      const attempt = () => request(put, { timeoutMs: deadlineMs && deadlineMs - clock.monotonicMs() });
      assert.deepEqual(await retry(attempt), ["served"]);
    });
  }

  it("get `no leader` at once if they require one, as in etcd", async () => {
    const { request } = await setUp("leaderless");
    assert.deepEqual(request(put, { requiresLeader: true }).outcome, ["noLeader"]);
    assert.deepEqual(request(put, { requiresLeader: true, client: "other gRPC" }).outcome, ["noLeader"]);
  });

  it("that require a leader are redirected by a starting member, where etcd would not respond", async () => {
    const { request, retry } = await setUp("starting");
    assert.deepEqual(await retry(() => request(put, { requiresLeader: true })), ["noConnection"]);
  });

  it("get the local list of leases", async () => {
    const { clock, request } = await setUp("leaderless");
    const path = "/etcdserverpb.Lease/LeaseLeases";
    await clock.advance(10_000);
    assert.deepEqual(request(path).outcome, ["served"]);
    assert.deepEqual(request(path, { client: "other gRPC" }).outcome, ["served"]);
  });

  it("of other clients wait for the request timeout, and get the real error over HTTP", async () => {
    const { clock, request } = await setUp("leaderless");
    const calls = [request(put, { client: "other gRPC" }), request(put, { client: "HTTP" })];
    const outcomes = () => calls.flatMap(({ outcome }) => outcome);
    await clock.advance(6_900);
    assert.deepEqual(outcomes(), []);

    await clock.advance(100);
    assert.deepEqual(outcomes(), ["noConnection", "noLeader"]);
  });

  it("end their connection, but not during an election", async () => {
    const { clock, request } = await setUp("leaderless");
    await clock.advance(1_500);
    const early = request(put, { timeoutMs: 5_000 });
    await clock.advance(500);
    const late = request(put, { timeoutMs: 5_000 });
    await clock.advance(200);

    assert.deepEqual([early.outcome, early.drains], [["noConnection"], 0]);
    assert.deepEqual([late.outcome, late.drains > 0], [["noConnection"], true]);
  });

  for (const timeoutMs of [100, 5_000, 20_000]) {
    it(`reach a deadline of ${timeoutMs} ms within 100 attempts, as on etcd`, async () => {
      const { clock, request, retry } = await setUp("leaderless");
      await clock.advance(5_000);
      const deadlineMs = clock.monotonicMs() + timeoutMs;
      const attempt = () => {
        const remainingMs = deadlineMs - clock.monotonicMs();
        return remainingMs > 0 ? request(put, { timeoutMs: remainingMs }) : { outcome: ["deadlineExceeded"] };
      };
      assert.deepEqual(await retry(attempt), ["deadlineExceeded"]);
    });
  }

  it("are served if they are internal or in-process", async () => {
    const { request } = await setUp("absent");
    assert.deepEqual(request(put, { parentPath: "/v3lockpb.Lock/Lock" }).outcome, ["served"]);
    assert.deepEqual(request(put, { client: "in-process" }).outcome, ["served"]);
  });

  for (const log of [{ isDispensable: false }, { isLeader: true }]) {
    it(`are served if no peer could do better: ${JSON.stringify(log)}`, async () => {
      const { member, request } = await setUp("behind");
      member.change(log);
      assert.deepEqual(request(put).outcome, ["served"]);
    });
  }

  for (const [isPeerServing, outcome] of [
    [true, "unhealthy"],
    [false, "served"],
  ] as const) {
    it(`wait for the peers' reports on a full disk, and are then ${outcome}`, async () => {
      const { member, clock, request } = await setUp("healthy");
      member.isPeerServing = isPeerServing;
      member.setFault("disk-full");
      const call = request(put, { client: "HTTP" });
      assert.deepEqual(call.outcome, []);

      await clock.advance(1_200);
      clock.runIteration();
      assert.deepEqual(call.outcome, [outcome]);
    });
  }
});

describe("streams on a member that cannot serve", () => {
  for (const electionTicks of [5, 10, 50]) {
    const timeoutMs = electionTicks * 100;

    it(`end only if they require a leader, after three election timeouts of ${timeoutMs} ms`, async () => {
      const { member, clock, open } = await setUp("healthy");
      member.settings.electionTicks = electionTicks;
      const led = [open(watch, { requiresLeader: true }), open(observe, { requiresLeader: true })];
      const plain = [open(watch), open(observe), open(watch, { client: "other gRPC" })];
      member.loseLeader();
      await clock.advance(3 * timeoutMs - 200);
      for (const { outcome } of led) assert.deepEqual(outcome, ["served"]);

      await clock.advance(400);
      for (const { outcome } of led) assert.deepEqual(outcome, ["served", "noLeader"]);

      await clock.advance(60_000);
      for (const { outcome } of plain) assert.deepEqual(outcome, ["served"]);
    });
  }

  it("that renew leases for clientv3 move early, and get `no leader` only when etcd would end them", async () => {
    const { member, clock, open } = await setUp("healthy");
    const session = { requiresLeader: true };
    const renewals = open(keepAlive, session);
    const idle = open(keepAlive, { ...session, isIdle: true });
    const loggedIn = open(keepAlive, { ...session, token: "known" });
    const others = [open(keepAlive), open(keepAlive, { client: "other gRPC" })];
    member.loseLeader();
    await clock.advance(500);
    assert.deepEqual([renewals.outcome, idle.outcome], [["served", "noConnection"], ["served"]]);

    await clock.advance(1_500);
    const reopened = open(keepAlive, session);
    await clock.advance(600);
    assert.deepEqual(reopened.outcome, ["served", "noConnection"]);

    await clock.advance(600);
    assert.deepEqual(
      [idle.outcome, open(keepAlive, session).outcome],
      [["served", "noLeader"], ["noLeader"]],
    );
    assert.deepEqual(loggedIn.outcome, ["served", "noLeader"]);
    for (const { outcome } of others) assert.deepEqual(outcome, ["served"]);
  });

  it("end on a lagging member only if they are watches that require a leader", async () => {
    const { member, clock, open } = await setUp("healthy");
    const led = open(watch, { requiresLeader: true });
    const kept = [open(watch), open(keepAlive, { requiresLeader: true })];
    member.change({ lagMs: 7_001 });
    await clock.advance(10_000);

    assert.deepEqual(led.outcome, ["served", "noConnection"]);
    for (const { outcome } of kept) assert.deepEqual(outcome, ["served"]);
  });

  it("of clientv3 move away from a member that is leaving", async () => {
    const { member, clock, open } = await setUp("healthy");
    const calls = [open(watch), open(keepAlive)];
    member.setFault("disk-full");
    await clock.advance(3_500);
    for (const { outcome } of calls) assert.deepEqual(outcome, ["served", "noConnection"]);
  });

  it("of other clients that require a leader fail after three election timeouts without one", async () => {
    const { member, clock, open } = await setUp("healthy");
    const call = open(watch, { client: "other gRPC", requiresLeader: true });
    await clock.advance(5_000);
    member.loseLeader();
    await clock.advance(2_800);
    assert.deepEqual(call.outcome, ["served"]);

    await clock.advance(400);
    assert.deepEqual(call.outcome, ["served", "noLeader"]);
  });

  it("that require a leader end on a member that is stuck, and whose peers do not serve", async () => {
    const { member, clock, open } = await setUp("healthy");
    const [plain, led] = [
      open(watch, { client: "HTTP" }),
      open(watch, { client: "HTTP", requiresLeader: true }),
    ];
    member.isPeerServing = false;
    member.log.isStuck = true;
    member.setFault("stuck");
    await clock.advance(5_000);
    assert.deepEqual([plain.outcome, led.outcome], [["served"], ["served", "unhealthy"]]);
  });

  it("do not get `no leader` during a leader change or a start", async () => {
    const changing = await setUp("leaderless");
    assert.deepEqual(changing.open(watch, { client: "other gRPC", requiresLeader: true }).outcome, [
      "served",
    ]);

    const { open, retry } = await setUp("starting");
    assert.deepEqual(await retry(() => open(watch, { requiresLeader: true })), ["noConnection"]);
  });

  it("are opened as in etcd after the first election timeout", async () => {
    const { clock, open, request } = await setUp("leaderless");
    await clock.advance(1_100);
    assert.deepEqual(request(observe, { requiresLeader: true }).outcome, ["noLeader"]);
    assert.deepEqual(request(observe).outcome, ["served"]);
    assert.deepEqual(open(watch, { requiresLeader: true }).outcome, ["noLeader"]);
    assert.deepEqual(open(watch).outcome, ["served"]);
  });

  it("are no longer monitored once closed", async () => {
    const { clock, redirector, open } = await setUp("healthy");
    const idleTimers = clock.pendingTimers;
    const calls = [open(watch), open(watch), open(watch)];
    calls[0]!.isOver = true;
    calls[1]!.cancel();
    await clock.advance(1_000);
    assert.equal(redirector.monitored, 1);

    calls[2]!.isOver = true;
    await clock.advance(10_000);
    assert.deepEqual([redirector.monitored, clock.pendingTimers], [0, idleTimers]);
  });
});
