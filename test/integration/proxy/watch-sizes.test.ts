import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { Client } from "../../../src/client/client.ts";
import { deleteRange, put } from "../../../src/client/methods/kv.ts";
import { watch } from "../../../src/client/methods/watch.ts";
import type { WatchCreateRequest, WatchResponse } from "../../../src/codec/gen/plain.ts";
import type { PlainInit } from "../../../src/codec/services.ts";
import { withProxy } from "./with-proxy.ts";

const range = { key: Buffer.from("k"), range_end: Buffer.from("l") };
const keys = Array.from({ length: 60 }, (_, i) => Buffer.from(`k${i}`));
const value = Buffer.alloc(100_000, "v");

/**
 * Creates a `prev_kv` watch. The returned function reads responses until it has received one event per key.
 */
async function watchKeys(client: Client, options: PlainInit<WatchCreateRequest>) {
  const stream = await client.duplex(watch);
  stream.send({ create_request: { ...range, prev_kv: true, ...options } });
  assert.ok((await stream.next())?.created);
  return async () => {
    const responses: WatchResponse[] = [];
    for (let count = 0; count < keys.length; count += responses.at(-1)!.events.length) {
      const response = (await stream.next())!;
      assert.ok(response.events.every((event) => event.prev_kv?.value.length === value.length));
      responses.push(response);
    }
    return responses;
  };
}

async function putKeys(client: Client): Promise<bigint> {
  await Promise.all(keys.map((key) => client.unary(put, { key, value })));
  return BigInt(keys.length + 1);
}

for (const route of ["direct", "client"] as const) {
  describe(`watch responses ${route === "direct" ? "of a server" : "of the gRPC proxy"}`, () => {
    it("have one new revision each, and at most 256 KiB of replayed revisions", async () => {
      await withProxy([], async (fixture) => {
        const revision = await putKeys(fixture.direct);
        const synced = await watchKeys(fixture[route], {});
        await Promise.all(keys.map((key) => fixture.direct.unary(deleteRange, { key })));
        assert.deepEqual(
          (await synced()).map(({ header, events }) => [header?.revision, events.length]),
          keys.map((_, i) => [revision + BigInt(i + 1), 1]),
        );
        const replayed = await watchKeys(fixture[route], { start_revision: revision + 1n });
        assert.equal(Math.max(...(await replayed()).map(({ events }) => events.length)), 2);
      });
    });

    it("keep a large revision together unless the watch has `fragment`", async () => {
      await withProxy([], async (fixture) => {
        await putKeys(fixture.direct);
        const complete = await watchKeys(fixture[route], {});
        const fragmented = await watchKeys(fixture[route], { fragment: true });
        await fixture.direct.unary(deleteRange, range);
        const [responses, fragments] = await Promise.all([complete(), fragmented()]);
        assert.deepEqual(
          responses.map(({ fragment }) => fragment),
          [false],
        );
        assert.ok(fragments.every(({ events }) => events.length * value.length < 2 * 1024 * 1024));
        assert.equal(
          fragments.findIndex(({ fragment }) => !fragment),
          fragments.length - 1,
        );
      });
    });
  });
}
