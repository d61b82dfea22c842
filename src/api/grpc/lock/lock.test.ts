import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { errors } from "../../../codec/errors/table.ts";
import { LockRequestSchema, LockResponseSchema } from "../../../codec/gen/v3lockpb/v3lock_pb.ts";
import { bytes, ConcurrencyFixture, held } from "../waiters/testing/concurrency-fixture.ts";

const txnPath = "/etcdserverpb.KV/Txn";
const expired = "mutex: session is expired";

describe("Lock", () => {
  it("is acquired in arrival order", async () => {
    const fixture = await ConcurrencyFixture.start();
    await fixture.grant(10n, 11n, 12n);
    const [first, second, third] = [
      await fixture.lock("a", 10n),
      await fixture.lock("a", 12n),
      await fixture.lock("a", 11n),
    ];
    assert.deepEqual([held(first), held(second), held(third)], ["a/a", undefined, undefined]);
    await fixture.unlock("a/a");
    assert.deepEqual([held(second), held(third)], ["a/c", undefined]);
    await fixture.unlock("a/c");
    assert.equal(held(third), "a/b");
    await fixture.unlock("a/b");
    assert.equal(held(await fixture.lock("a", 10n)), "a/a");
  });

  it("passes to the next waiter when the holder's lease is revoked", async () => {
    const fixture = await ConcurrencyFixture.start();
    await fixture.grant(1n, 2n);
    await fixture.lock("a", 1n);
    const waiting = await fixture.lock("a", 2n);
    await fixture.server.revoke(1n);
    await fixture.run();
    assert.equal(held(waiting), "a/2");
  });

  it("fails immediately when a waiter loses its lease", async () => {
    const fixture = await ConcurrencyFixture.start();
    await fixture.grant(1n, 2n);
    await fixture.lock("a", 1n);
    const waiting = await fixture.lock("a", 2n);
    await fixture.server.revoke(2n);
    await fixture.run();
    assert.equal(held(waiting), expired);
  });

  it("fails when both leases are revoked in one event-loop iteration, in either order", async () => {
    for (const order of [
      [1n, 2n],
      [2n, 1n],
    ]) {
      const fixture = await ConcurrencyFixture.start();
      await fixture.grant(1n, 2n);
      await fixture.lock("a", 1n);
      const waiting = await fixture.lock("a", 2n);
      await Promise.all(order.map((lease) => fixture.server.revoke(lease)));
      await fixture.run();
      assert.equal(held(waiting), expired, `leases revoked in the order ${order}`);
    }
  });

  it("passes on from a waiter that does not renew when its original TTL ends", async () => {
    const fixture = await ConcurrencyFixture.start();
    await fixture.grant(1n, 3n);
    await fixture.server.grant(2n, 10);
    await fixture.lock("a", 1n);
    const [dead, next] = [await fixture.lock("a", 2n), await fixture.lock("a", 3n)];
    await fixture.server.pass(8_000);
    await fixture.unlock("a/1");
    assert.deepEqual([held(dead), held(next)], ["a/2", undefined]);

    await fixture.server.pass(3_000);
    await fixture.run();
    assert.equal(held(next), "a/3");
  });

  it("is not acquired through a key that was recreated", async () => {
    const fixture = await ConcurrencyFixture.start();
    await fixture.grant(1n, 2n);
    await fixture.lock("a", 1n);
    const waiting = await fixture.lock("a", 2n);
    await Promise.all([
      fixture.unlock("a/2"),
      fixture.server.put("a/2", "", 0n as never),
      fixture.unlock("a/1"),
    ]);
    await fixture.run();
    assert.equal(held(waiting), expired);
  });

  it("passes to later waiters when a call is cancelled", async () => {
    const fixture = await ConcurrencyFixture.start();
    await fixture.grant(1n, 2n, 3n);
    await fixture.lock("a", 1n);
    const [cancelled, kept] = [await fixture.lock("a", 2n), await fixture.lock("a", 3n)];
    cancelled.cancel();
    await fixture.run();
    assert.deepEqual(await fixture.keys("a/1", "a/2", "a/3"), ["a/1", "a/3"]);
    await fixture.unlock("a/1");
    assert.equal(held(kept), "a/3");
  });

  it("removes the key that a cancelled call created", async () => {
    const fixture = await ConcurrencyFixture.start();
    await fixture.grant(1n);
    const name = bytes("a");
    const lock = fixture.startCall("/v3lockpb.Lock/Lock", [LockRequestSchema, LockResponseSchema], {
      name,
      lease: 1n,
    });
    lock.cancel();
    await fixture.run();
    assert.deepEqual(await fixture.keys("a/1"), []);
    // Two revisions show that the key was created and then deleted.
    assert.equal(fixture.server.server.store.revision, 3);
  });

  it("is kept by a later call when the cleanup of an earlier call for the same key is delayed", async () => {
    const fixture = await ConcurrencyFixture.start();
    await fixture.grant(1n, 2n);
    await fixture.lock("a", 1n);
    const cancelled = await fixture.lock("a", 2n);
    const txn = fixture.routes.get(txnPath)!;
    fixture.routes.set(txnPath, { kind: "single", onRequest: (call) => call.fail(errors.timeout()) });
    cancelled.cancel();
    await fixture.run();
    fixture.routes.set(txnPath, txn);
    // The client retries before its first call is cleaned up.
    const again = await fixture.lock("a", 2n);
    await fixture.unlock("a/1");
    assert.equal(held(again), "a/2");
    await fixture.server.pass(2_000);
    assert.deepEqual(await fixture.keys("a/2"), ["a/2"]);
  });

  it("returns immediately to the current holder and keeps the key's value", async () => {
    const fixture = await ConcurrencyFixture.start();
    await fixture.grant(1n);
    await fixture.lock("a", 1n);
    await fixture.server.put("a/1", "who I am", 1n as never);
    assert.equal(held(await fixture.lock("a", 1n)), "a/1");
    assert.equal(fixture.server.get("a/1"), "who I am");
  });

  it("grants a lease if the caller has none, and revokes it on cancellation", async () => {
    const fixture = await ConcurrencyFixture.start();
    const first = await fixture.lock("a", 0n);
    assert.match(held(first) ?? "", /^a\/[0-9a-f]+$/);
    assert.equal(fixture.server.server.lessor.size, 1);
    const waiting = await fixture.lock("a", 0n);
    assert.equal(fixture.server.server.lessor.size, 2);
    waiting.cancel();
    await fixture.run();
    assert.equal(fixture.server.server.lessor.size, 1);
    await fixture.server.pass(62_000);
    assert.equal(fixture.server.server.lessor.size, 0);
    assert.equal(fixture.server.get(held(first)!), undefined);
  });

  it("returns etcd's error messages", async () => {
    const fixture = await ConcurrencyFixture.start();
    await fixture.grant(-5n);
    assert.equal(held(await fixture.lock("a", 7n)), "etcdserver: requested lease not found");
    assert.equal((await fixture.unlock("")).outcome(), "etcdserver: key is not provided");
    assert.equal(held(await fixture.lock("", -5n)), "/-5");
  });

  it("retries removing a waiter until it succeeds", async () => {
    const fixture = await ConcurrencyFixture.start();
    await fixture.grant(1n, 2n, 3n);
    await fixture.lock("a", 1n);
    const [cancelled, kept] = [await fixture.lock("a", 2n), await fixture.lock("a", 3n)];
    const txn = fixture.routes.get(txnPath)!;
    fixture.routes.set(txnPath, { kind: "single", onRequest: (call) => call.fail(errors.timeout()) });
    cancelled.cancel();
    await fixture.run();
    assert.deepEqual(await fixture.keys("a/2"), ["a/2"]);
    fixture.routes.set(txnPath, txn);
    await fixture.server.pass(1_100);
    assert.deepEqual(await fixture.keys("a/2"), []);
    await fixture.unlock("a/1");
    assert.equal(held(kept), "a/3");
  });
});
