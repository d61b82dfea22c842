import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { Metrics } from "../../lib/metrics.ts";
import { FakeClock } from "../../lib/testing/fake-clock.ts";
import type { GrpcCall, SingleRequestHandler, StreamRequestHandler } from "../../transport/grpc.ts";
import { ClientRequests } from "./client-requests.ts";
import { RouteGuard } from "./guard-routes.ts";
import { healthCheckMethod } from "./health/check.ts";
import { healthListMethod } from "./health/list.ts";
import { healthWatchMethod } from "./health/watch.ts";

it("rejects gRPC health checks on a learner", () => {
  const clock = new FakeClock();
  const learner = {
    servesAll: false,
    isLearner: true,
    hasLeader: true,
    auth: { isPendingEnable: false },
    settings: { tickMs: 100, electionTicks: 10 },
    clock,
  };
  const guard = new RouteGuard(learner, new ClientRequests(new Metrics()));
  for (const { path, learnerServes } of [healthCheckMethod, healthListMethod, healthWatchMethod]) {
    let outcome = "";
    const handler: SingleRequestHandler = {
      kind: "single",
      onRequest: () => {
        outcome = "served";
      },
    };
    const call = {
      metadata: new Map(),
      peer: {},
      fail: ({ message }: Error) => {
        outcome = message;
      },
    };
    const guarded = guard.guard(handler, learnerServes, "unary") as SingleRequestHandler;
    guarded.onRequest(call as unknown as GrpcCall, new Uint8Array(0));
    assert.equal(outcome, "etcdserver: rpc not supported for learner", path);
  }
});

describe("streams of clients that require a leader", () => {
  function setUp() {
    const clock = new FakeClock();
    const server = {
      servesAll: true,
      isLearner: false,
      hasLeader: true,
      auth: { isPendingEnable: false },
      settings: { tickMs: 100, electionTicks: 10 },
      clock,
    };
    const guard = new RouteGuard(server, new ClientRequests(new Metrics()));
    const handler: StreamRequestHandler = {
      kind: "stream",
      open: () => ({ onMessage() {}, onHalfClose() {} }),
    };
    const guarded = guard.guard(handler, "all", "stream") as StreamRequestHandler;
    const open = () => {
      const call = {
        metadata: { get: (name: string) => (name === "hasleader" ? "true" : undefined), entries: () => [] },
        cancelled: false,
        isOver: false,
        failed: 0,
        onCancel() {},
        fail: () => call.failed++,
      };
      guarded.open(call as unknown as GrpcCall);
      return call;
    };
    return { clock, server, guard, open };
  }

  it("fail after three election timeouts without a leader", async () => {
    const { clock, server, open } = setUp();
    const call = open();
    await clock.advance(5_000);
    assert.equal(call.failed, 0);
    server.hasLeader = false;
    await clock.advance(3_000);
    assert.equal(call.failed, 1);
  });

  it("are no longer monitored once closed", async () => {
    const { clock, guard, open } = setUp();
    const calls = [open(), open(), open()];
    await clock.advance(1_000);
    assert.equal(guard.watched, 3);
    calls[0]!.isOver = true;
    calls[1]!.cancelled = true;
    await clock.advance(1_000);
    assert.equal(guard.watched, 1);
    calls[2]!.isOver = true;
    await clock.advance(1_000);
    assert.deepEqual([guard.watched, clock.pendingTimers], [0, 0]);
  });
});
