import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { FakeClock, settle } from "../../lib/testing/fake-clock.ts";
import type { GrpcCall, GrpcHandler, SingleRequestHandler } from "../../transport/grpc.ts";
import { delayRoutes } from "./delay-routes.ts";

function setUp() {
  const clock = new FakeClock();
  const events: string[] = [];
  const plain: GrpcHandler = { kind: "single", onRequest: ({ path }) => void events.push(path) };
  const handlers = new Map<string, GrpcHandler>([
    ["first", plain],
    ["second", plain],
    ["third", plain],
    ["urgent", { ...plain, isUrgent: true }],
    ["login", { ...plain, isLogin: true }],
    ["throwing", { kind: "single", onRequest: () => assert.fail() }],
  ]);

  const { promise, resolve } = Promise.withResolvers<void>();
  let work: Promise<void> | undefined = promise;
  const routes = delayRoutes(handlers, clock, () => work);

  return {
    clock,
    events,
    send(path: string) {
      const call = { path, cancelled: false, fail: () => events.push(`${path} failed`) };
      (routes.get(path) as SingleRequestHandler).onRequest(call as unknown as GrpcCall, new Uint8Array());
      return call;
    },
    finishWork() {
      work = undefined;
      resolve();
      return settle();
    },
  };
}

describe("delayed calls", () => {
  it("exclude health checks and logins, and end with the work", async () => {
    const { events, send, finishWork } = setUp();
    for (const path of ["first", "urgent", "login"]) send(path);
    await settle();
    assert.deepEqual(events.splice(0), ["urgent", "login"]);

    await finishWork();
    send("second");
    assert.deepEqual(events, ["first", "second"]);
  });

  it("yield to the event loop, and are not overtaken meanwhile", async () => {
    const { clock, events, send, finishWork } = setUp();
    send("first");
    send("second");
    clock.pause(clock.iterationBudget.leftMs());
    await finishWork();
    send("third");
    assert.deepEqual(events, ["first"]);

    clock.runIteration();
    await settle();
    assert.deepEqual(events, ["first", "second", "third"]);
  });

  it("continue after one that was cancelled or throws", async () => {
    const { events, send, finishWork } = setUp();
    send("first").cancelled = true;
    send("throwing");
    send("second");
    await finishWork();
    assert.deepEqual(events, ["first failed", "throwing failed", "second"]);
  });
});
