import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { startTestServer, testMemory, testSettings } from "../../../test/framework/test-server.ts";
import { EtcdError } from "../../codec/errors/etcd-error.ts";
import { toBinary } from "../../codec/messages.ts";
import { encodeUtf8 } from "../../lib/utf8.ts";
import { LocalCall } from "../../transport/local/local-call.ts";
import { exploreMethods } from "./explore.ts";

const path = "/etclitepb.Explore/FindKeys";

/** A server whose searches in values pause until `resume`. */
async function setUp() {
  const test = await startTestServer({ settings: { ...testSettings, memory: testMemory(64) } });
  const { server } = test;
  await test.put("key", "value");
  const { handler } = exploreMethods.find((method) => method.path === path)!;
  const routes = new Map([[path, handler(server, {} as never)]]);

  const resumed = Promise.withResolvers<void>();
  const searches = { started: 0 };
  const findKeys = server.store.findKeys.bind(server.store);
  server.store.findKeys = function* (request, revision) {
    if (request.inValues) {
      searches.started++;
      yield resumed.promise as never;
    }
    return yield* findKeys(request, revision);
  };

  /** `outcome` resolves with "ok", or with the reason of the error. */
  function search(part: string, inValues: boolean) {
    const call = new LocalCall(routes, { path, metadata: new Map(), peer: { address: "", secure: true } });
    const request = toBinary("FindKeysRequest", { key: encodeUtf8("key"), part: encodeUtf8(part), inValues });
    const outcome = call.invoke(request, (result) => (result instanceof EtcdError ? result.reason : "ok"));
    return { call, outcome };
  }

  async function resume() {
    resumed.resolve();
    await test.run();
  }
  return { ...test, searches, search, resume };
}

describe("concurrent searches in values", () => {
  it("take turns on a small member, all complete, and do not delay a search in keys", async () => {
    const test = await setUp();
    const outcomes = Array.from({ length: 20 }, () => test.search("val", true).outcome);
    const inKeys = test.search("ke", false).outcome;
    await test.run();
    assert.equal(test.searches.started, 2);
    assert.equal(await inKeys, "ok");

    await test.resume();
    assert.deepEqual(new Set(await Promise.all(outcomes)), new Set(["ok"]));
  });

  it("give up their turns when they are cancelled, running or waiting", async () => {
    const test = await setUp();
    const cancelled = Array.from({ length: 6 }, () => test.search("val", true));
    const last = test.search("val", true).outcome;
    await test.run();

    for (const { call } of cancelled) call.cancel();
    await Promise.allSettled(cancelled.map(({ outcome }) => outcome));
    await test.run();
    assert.equal(test.searches.started, 3);

    await test.resume();
    assert.equal(await last, "ok");
  });
});
