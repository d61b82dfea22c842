import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { settle } from "../../lib/testing/fake-clock.ts";
import type { GrpcCall, GrpcHandler, SingleRequestHandler } from "../../transport/grpc.ts";
import { delayRoutes } from "./delay-routes.ts";

const read = "/etcdserverpb.KV/Range";

function setUp() {
  const events: string[] = [];
  const plain: GrpcHandler = { kind: "single", onRequest: ({ path }) => void events.push(path) };
  const handlers = new Map<string, GrpcHandler>([
    ["first", plain],
    ["second", plain],
    ["third", plain],
    [read, plain],
    ["urgent", { ...plain, isUrgent: true }],
    ["login", { ...plain, isLogin: true }],
    ["throwing", { kind: "single", onRequest: () => assert.fail() }],
  ]);

  const { promise, resolve, reject } = Promise.withResolvers<void>();
  let work: Promise<void> | undefined = promise;
  const routes = delayRoutes(handlers, () => work);

  return {
    events,
    send(path: string) {
      const call = { path, cancelled: false, fail: () => events.push(`${path} failed`) };
      (routes.get(path) as SingleRequestHandler).onRequest(call as unknown as GrpcCall, new Uint8Array());
      return call;
    },
    reject,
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

  it("all start in one iteration, and are not overtaken", async () => {
    const { events, send, finishWork } = setUp();
    send("first");
    send("second");
    const finished = finishWork();
    send("third");

    await finished;
    assert.deepEqual(events, ["first", "second", "third"]);
  });

  it("fail if their work does", async () => {
    const { events, send, reject } = setUp();
    send("first");
    send(read);
    reject(new Error("the disk has failed"));
    await settle();
    assert.deepEqual(events.sort(), [`${read} failed`, "first failed"]);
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
