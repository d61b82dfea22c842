import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { methodsOf } from "../../codec/services.ts";
import { putMethod } from "./kv/put.ts";
import type { RpcMethod, RpcStreamMethod } from "./method.ts";
import { extensionServices, methods, services } from "./services.ts";
import { watchMethod } from "./watch/watch.ts";

describe("The served methods", () => {
  it("cover every method of every service exactly once", () => {
    const described = [...services, ...extensionServices].flatMap(methodsOf).map(({ path }) => path);
    assert.deepEqual(methods.map(({ path }) => path).toSorted(), described.toSorted());
  });
});

/** These cases are checked by `npm run types`, which fails if the invalid code compiles. */
describe("The compiler", () => {
  const pathOf = ({ path }: RpcMethod<never> | RpcStreamMethod<never>) => path;

  it("rejects a method without an access level", () => {
    const { path, learnerServes, handler } = putMethod;
    // @ts-expect-error: `access` is missing.
    assert.equal(pathOf({ path, learnerServes, handler }), path);
  });

  it("rejects a client-streaming method that relies on the access guard", () => {
    const { path, learnerServes, handler } = watchMethod;
    // @ts-expect-error: `access` may not be "root".
    assert.equal(pathOf({ path, learnerServes, handler, access: "root" }), path);
  });
});
