import assert from "node:assert/strict";
import { it } from "node:test";
import { Metrics } from "../../lib/metrics.ts";
import type { GrpcCall, SingleRequestHandler, StreamRequestHandler } from "../../transport/grpc.ts";
import { ClientRequests } from "./client-requests.ts";
import { RouteGuard } from "./guard-routes.ts";
import { healthCheckMethod } from "./health/check.ts";
import { healthListMethod } from "./health/list.ts";
import { healthWatchMethod } from "./health/watch.ts";
import { FakeMember } from "./redirect/testing/fake-member.ts";
import { watchMethod } from "./watch/watch.ts";

it("rejects gRPC health checks on a learner", () => {
  const learner = new FakeMember();
  learner.isLearner = true;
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
    const guarded = guard.guard(handler, { learnerServes }, "unary") as SingleRequestHandler;
    guarded.onRequest(call as unknown as GrpcCall, new Uint8Array(0));
    assert.equal(outcome, "etcdserver: rpc not supported for learner", path);
  }
});

it("serves a watch on a learner only if it promotes itself", () => {
  const outcomeWith = (auto: { readonly mayRejoin: boolean } | undefined) => {
    const learner = new FakeMember();
    learner.isLearner = true;
    Object.assign(learner, { settings: { ...learner.settings, auto } });

    let outcome = "";
    const handler: StreamRequestHandler = {
      kind: "stream",
      open: () => {
        outcome = "served";
        return { onMessage() {}, onHalfClose() {} };
      },
    };
    const call = {
      metadata: new Map(),
      peer: {},
      onCancel() {},
      fail: ({ message }: Error) => {
        outcome = message;
      },
    };
    const guard = new RouteGuard(learner, new ClientRequests(new Metrics()));
    const guarded = guard.guard(handler, watchMethod, "stream") as StreamRequestHandler;
    guarded.open(call as unknown as GrpcCall);
    return outcome;
  };

  assert.equal(outcomeWith(undefined), "etcdserver: rpc not supported for learner");
  assert.equal(outcomeWith({ mayRejoin: false }), "served");
});
