import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { range } from "../client/methods/kv.ts";
import type { EtcdError } from "../codec/errors/etcd-error.ts";
import { errors } from "../codec/errors/table.ts";
import type { GrpcHandler, SingleRequestHandler } from "../transport/grpc.ts";
import { Etcd } from "./etcd.ts";
import { MemberCall } from "./member-call.ts";

/** Makes a unary call as a guest's connection does, with a separate half-close. */
function startRange(onRequest: SingleRequestHandler["onRequest"], deadlineMs?: number) {
  const routes = new Map<string, GrpcHandler>([[range.path, { kind: "single", onRequest }]]);
  const { promise: ended, resolve: onEnd } = Promise.withResolvers<EtcdError | undefined>();
  const head = { path: range.path, metadata: [], deadlineMs };

  const call = new MemberCall(routes, head, { onMessage: () => true, onEnd }, () => {});
  call.send(Uint8Array.of(1));
  call.halfClose();
  return { call, ended };
}

describe("a unary call to a member in this thread", () => {
  it("fails at its deadline if the handler does not respond", { timeout: 30_000 }, async () => {
    const { ended } = startRange(() => {}, performance.now() + 20);
    assert.equal((await ended)?.message, errors.contextDeadlineExceeded().message);
  });

  it("fails with the member's error, and not as cancelled, when it is aborted", async () => {
    const { call, ended } = startRange(() => {});
    call.abort(errors.stopped());
    assert.equal((await ended)?.reason, "stopped");
  });

  it("yields to the event loop in a loop of calls that need no I/O", async () => {
    let hasYielded = false;
    setImmediate(() => {
      hasYielded = true;
    });

    for (let count = 0; count < 1_000_000 && !hasYielded; count++) {
      assert.equal(await startRange((call, request) => call.respond(request)).ended, undefined);
    }
    assert.ok(hasYielded);
  });

  it("returns bytes that the application may modify", async () => {
    await using etcd = await Etcd.start({ memory: true });
    const { kv } = etcd.client;

    for (const length of [1, 1_000, 500_000]) {
      // Only bytes that are not UTF-8 are returned as a view of the response.
      const value = new Uint8Array(length).fill(0xff);
      await kv.put("k/1", value);

      for (let round = 0; round < 3; round++) {
        const found = [
          await kv.get("k/1"),
          ...(await kv.list("k/")),
          ...(await kv.getMany(["k/1", "k/2"])).slice(0, 1),
        ];
        for (const each of found) {
          assert.deepEqual(each!.valueBytes, value);
          new Uint8Array(each!.valueBytes.buffer).fill(0);
        }
      }
    }
  });
});
