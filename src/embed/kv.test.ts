/**
 * The key-value API when something happens between two of its requests. The contract is in
 * test/e2e/typed-client.
 */
import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { ClientError, connect, type EtcdClient, OutcomeUnknownError, op } from "../client/entry/client.ts";
import * as lease from "../client/methods/lease.ts";
import { errors } from "../codec/errors/table.ts";
import { Etcd } from "./index.ts";

type Send = () => Promise<unknown>;

/** Replaces the client's call number `ordinal`, counted from 1, of the method `name`. */
function intercept(
  { raw }: EtcdClient,
  name: string,
  ordinal: number,
  replacement: (send: Send) => Promise<unknown>,
) {
  const unary = raw.unary.bind(raw);
  let count = 0;
  raw.unary = (method, ...rest) => {
    const send = () => unary(method, ...rest);
    if (!method.path.endsWith(`/${name}`)) return send();

    count++;
    return count === ordinal ? (replacement(send) as never) : send();
  };
}

async function loseResponse(send: Send): Promise<never> {
  await send();
  throw new OutcomeUnknownError(errors.stopped());
}

describe("the key-value API", { timeout: 60_000 }, () => {
  let etcd: Etcd;
  const leaseIds = async () =>
    (await etcd.client.raw.unary(lease.leaseLeases, {})).leases.map(({ ID }) => ID);
  before(async () => {
    etcd = await Etcd.start({ memory: true, maxTxnOps: 4 });
  });
  after(() => etcd?.close());

  it("leaves no lease after a put with a TTL was rejected", async () => {
    const earlier = await leaseIds();
    const put = etcd.client.kv.put("large", new Uint8Array(1_600_000), { ttlSeconds: 60 });
    await assert.rejects(put, { name: "ClientError" });
    assert.deepEqual(await leaseIds(), earlier);
  });

  it("leaves no lease if another writer creates the key of an update with a TTL", async () => {
    const earlier = await leaseIds();
    await using client = await connect(etcd.endpoint);
    intercept(client, "Txn", 1, (send) => etcd.client.kv.put("raced", "1").then(send));

    assert.equal(
      await client.kv.updateJson<number>("raced", (count = 0) => count + 1, { ttlSeconds: 60 }),
      2,
    );
    assert.deepEqual(await leaseIds(), earlier);
  });

  it("keeps the lease of a put that may still be applied", async () => {
    await using client = await connect(etcd.endpoint);
    let delayed: Send | undefined;
    intercept(client, "Put", 1, (send) => {
      delayed = send;
      return Promise.reject(new OutcomeUnknownError(errors.stopped()));
    });
    await assert.rejects(client.kv.put("unknown", "v", { ttlSeconds: 60 }), OutcomeUnknownError);
    await delayed!();
    assert.ok((await client.kv.get("unknown"))?.lease);
  });

  for (const reason of ["leaseNotFound", "permissionDenied"] as const) {
    it(`completes a put with a TTL whose first attempt fails with ${reason}`, async () => {
      await using client = await connect(etcd.endpoint);
      intercept(client, "Put", 1, () => Promise.reject(new ClientError(errors[reason]())));
      await client.kv.put(reason, "v", { ttlSeconds: 60 });
      assert.ok((await client.kv.get(reason))?.lease);
    });
  }

  it("reads the TTL of a key whose lease is replaced meanwhile", async () => {
    await using other = await connect(etcd.endpoint);
    await other.kv.put("replaced", "v", { ttlSeconds: 60 });
    await using client = await connect(etcd.endpoint);
    intercept(client, "LeaseTimeToLive", 1, (send) => other.kv.expire("replaced", 6_000).then(send));

    assert.ok((await client.kv.ttl("replaced"))! > 60);
  });

  it("leaves neither a key nor a lease if the key is deleted during `expire`", async () => {
    await etcd.client.kv.put("deleted", "v");
    const earlier = await leaseIds();
    await using client = await connect(etcd.endpoint);
    intercept(client, "Put", 1, (send) => etcd.client.kv.delete("deleted").then(send));

    assert.equal(await client.kv.expire("deleted", 60), false);
    assert.equal(await client.kv.get("deleted"), undefined);
    assert.deepEqual(await leaseIds(), earlier);
  });

  for (const compacts of [false, true]) {
    it(`reads one revision in batches that the server accepts, ${compacts ? "with" : "without"} a compaction`, async () => {
      const { kv } = etcd.client;
      const write = (value: string) => kv.txn().then(op.put("a", value), op.put("z", value)).commit();
      await write("old");
      await using client = await connect(etcd.endpoint);
      // The first transaction is too large, and the second reads "a".
      intercept(client, "Txn", 3, async (send) => {
        const { revision } = await write("new");
        if (compacts) await kv.compact(revision);
        return send();
      });

      const found = await client.kv.getMany(["a", "b", "c", "d", "e", "z"]);
      const expected = compacts ? "new" : "old";
      assert.deepEqual([found[0]?.value, found[5]?.value], [expected, expected]);
    });
  }

  it("does not repeat an update whose outcome is unknown, and runs the next", async () => {
    await using client = await connect(etcd.endpoint);
    intercept(client, "Txn", 1, loseResponse);
    const increment = () =>
      client.kv.updateMany(["n"], ([n]) => [op.putJson("n", Number(n?.value ?? 0) + 1)]);
    await Promise.all([assert.rejects(increment(), OutcomeUnknownError), increment()]);
    assert.equal(await client.kv.getJson("n"), 2);
  });

  it("rejects running and waiting updates when the client is closed", async () => {
    const client = await connect(etcd.endpoint);
    const entered = Promise.withResolvers<void>();
    const hang = () => {
      entered.resolve();
      return new Promise<never>(() => {});
    };
    const failures = [1, 2].map(() => assert.rejects(client.kv.update("k", hang), /the client is closed/));
    await entered.promise;
    await client.close();
    await Promise.all(failures);
  });

  it("does not take a cursor below the first possible key for an unbounded range", async () => {
    const { kv } = etcd.client;
    await kv.put("outside", "v");
    assert.deepEqual((await kv.page("", { end: "a", cursor: "bAA" })).items, []);
  });
});
