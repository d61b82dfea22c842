import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { EtcdError } from "../../../codec/errors/etcd-error.ts";
import { errors } from "../../../codec/errors/table.ts";
import { fromBinary, toBinary } from "../../../codec/messages.ts";
import { encodeUtf8 } from "../../../lib/utf8.ts";
import { getNowOf } from "../../../transport/local/get-now.ts";
import { joinParts, LocalCall } from "../../../transport/local/local-call.ts";
import { delayRoutes } from "../delay-routes.ts";
import { HealthStatus } from "../health/health-status.ts";
import { createRoutes } from "../services.ts";
import { startHeldServer } from "../testing/held-server.ts";
import { traceRoutes } from "../trace-routes.ts";
import { putMethod } from "./put.ts";
import { rangeMethod } from "./range.ts";

const key = encodeUtf8("key");
const head = { metadata: new Map(), peer: { address: "in-process", secure: true } };

/** A view of `target` in which `overrides` replace properties. `onRead` gets the path of each read. */
function viewOf(target, overrides, onRead = (_path) => {}, prefix = "") {
  return new Proxy(target, {
    get(_, name) {
      const path = `${prefix}${String(name)}`;
      onRead(path);
      if (path in overrides) return overrides[path];

      const value = target[name];
      if (typeof value === "function") return value.bind(target);
      const isComponent = prefix === "" && typeof value === "object" && value !== null;
      return isComponent ? viewOf(value, overrides, onRead, `${path}.`) : value;
    },
  });
}

async function setUp(context, { overrides = {}, routeOptions = {}, wrap = (routes) => routes } = {}) {
  // Always on Raft: a member of a shared log cannot confirm a read at once.
  const test = await startHeldServer();
  context.after(() => test.server.stop());

  const send = async (routes, path, message) => {
    let outcome = "waits";
    void new LocalCall(routes, { path, ...head }).invoke(message, (result) => {
      outcome = result instanceof EtcdError ? result : joinParts(result);
    });
    await test.pass(50);
    return outcome;
  };
  const put = toBinary("PutRequest", { key, value: encodeUtf8("value") });
  await send(createRoutes(test.server, new HealthStatus()), putMethod.path, put);

  const reads = new Set();
  const server = viewOf(test.server, overrides, (path) => reads.add(path));
  const routes = wrap(createRoutes(server, new HealthStatus(), undefined, routeOptions));
  return {
    reads,
    getNow: () => getNowOf(routes.get(rangeMethod.path))?.(key, head),
    call: () => send(routes, rangeMethod.path, toBinary("RangeRequest", { key })),
  };
}

const never = new Promise(() => {});
const fail = () => {
  throw new Error("unreadable");
};

/** Each keeps a call from its response. */
const guards = {
  authentication: { overrides: { "auth.enabled": true, "auth.state": { enabled: true } } },
  "a member that does not serve": {
    overrides: { servesAll: false, "auth.unavailableError": errors.unhealthy() },
  },
  "a learner": { overrides: { servesAll: false, isLearner: true } },
  "an unapplied entry": { overrides: { linearizable: () => {} } },
  "a failed confirmation": { overrides: { linearizable: (_ready, failed) => failed(errors.stopped()) } },
  "a failed read": { overrides: { "store.get": fail } },
  "a key denial": { routeOptions: { keyDenial: () => errors.permissionDenied() } },
  "overdue keys": {
    wrap: (routes) =>
      delayRoutes(
        routes,
        () => never,
        () => true,
      ),
  },
  "an unknown wrapper": {
    wrap: (routes) => new Map([...routes].map(([path, handler]) => [path, { ...handler, onRequest() {} }])),
  },
};

describe("a get without a call", () => {
  it("passes every wrapper of the route, and returns what a call does", async (context) => {
    const wrap = (routes) =>
      delayRoutes(
        routes,
        () => undefined,
        () => false,
      );
    const { getNow, call } = await setUp(context, { wrap });

    const [sent] = fromBinary("RangeResponse", await call()).kvs;
    const found = getNow();
    assert.ok(found, "a new wrapper of the route must call `passGetNow`");
    assert.deepEqual(
      [[...found.kv.value], BigInt(found.kv.modRevision)],
      [[...sent.value], sent.modRevision],
    );
  });

  it("consults all that a call does", async (context) => {
    const { getNow, call, reads } = await setUp(context);
    reads.clear();
    await call();
    const ofCall = [...reads];
    reads.clear();
    getNow();

    // Only a response has a header.
    assert.deepEqual(
      ofCall.filter((path) => !reads.has(path)),
      ["header"],
    );
  });

  for (const [name, options] of Object.entries(guards)) {
    it(`declines for ${name}`, async (context) => {
      const { getNow, call } = await setUp(context, options);
      assert.equal(getNow(), undefined);
      assert.ok(!((await call()) instanceof Uint8Array));
    });
  }

  it("declines while calls are traced", async (context) => {
    const { getNow } = await setUp(context, { wrap: (routes) => traceRoutes(routes, {}) });
    assert.equal(getNow(), undefined);
  });
});
