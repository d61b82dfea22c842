import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { Etcd } from "./index.ts";

/** Generous, to allow for a loaded host. */
const timeout = 60_000;

describe("the library's lock", () => {
  it("is exclusive and granted in FIFO order", { timeout }, async () => {
    await using etcd = await Etcd.start({ memory: true });
    const { client } = etcd;
    const first = await client.lock("l");
    assert.equal((await client.kv.get(first.key))?.key, first.key);
    const order: string[] = ["first"];
    const second = client.lock("l").then((lock) => {
      order.push("second");
      return lock;
    });
    await waiting(etcd, 2);
    const third = client.lock("l").then((lock) => {
      order.push("third");
      return lock;
    });
    await waiting(etcd, 3);
    assert.deepEqual(order, ["first"]);
    await first.release();
    await first.lost;
    await (await second).release();
    await using last = await third;
    assert.deepEqual(order, ["first", "second", "third"]);
    assert.ok(last.revision > first.revision);
  });

  it("removes the waiter's key when the wait is aborted", { timeout }, async () => {
    await using etcd = await Etcd.start({ memory: true });
    const { client } = etcd;
    await using held = await client.lock("l");
    const stop = new AbortController();
    const waited = client.lock("l", { signal: stop.signal });
    await waiting(etcd, 2);
    stop.abort(new Error("enough"));
    await assert.rejects(waited, { message: "enough" });
    assert.deepEqual(
      (await client.kv.list("l/", { prefix: true })).map(({ key }) => key),
      [held.key],
    );
    await assert.rejects(client.lock("l", { signal: AbortSignal.abort(new Error("before")) }), {
      message: "before",
    });
  });

  it("is released when its lease is revoked", { timeout }, async () => {
    await using etcd = await Etcd.start({ memory: true });
    const { client } = etcd;
    const held = await client.lock("l");
    const lease = (await client.kv.get(held.key))!.lease!;
    await client.lease.revoke(lease);
    await held.lost;
    await (await client.lock("l")).release();
  });

  it("is lost by all holders when the server closes", { timeout }, async () => {
    const etcd = await Etcd.start({ memory: true });
    const other = etcd.clientAs({ name: "", password: "" });
    const held = await Promise.all([
      etcd.client.lock("l", { ttlSeconds: 600 }),
      other.lock("m", { ttlSeconds: 600 }),
    ]);
    await etcd.close();
    await Promise.all(held.map(({ lost }) => lost));
    await assert.rejects(other.kv.get("l"), /the client is closed/);
  });
});

/** Resolves when `count` clients hold or wait for the lock. */
async function waiting(etcd: Etcd, count: number): Promise<void> {
  while ((await etcd.client.kv.count("l/", { prefix: true })) < count);
}
