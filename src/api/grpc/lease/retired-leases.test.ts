/** Reading the leases of deleted keys. server/leases/key-leases.test.ts covers their revocation. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { startTestServer, testSettings } from "../../../../test/framework/test-server.ts";
import { EtcdError } from "../../../codec/errors/etcd-error.ts";
import { LeaseKind, leaseIdOf, payloadMax } from "../../../codec/lease-id.ts";
import { toBinary } from "../../../codec/messages.ts";
import { encodeUtf8 } from "../../../lib/utf8.ts";
import { revocationsMax } from "../../../server/leases/lease-manager.ts";
import { requestKinds } from "../../../state/requests/all-kinds.ts";
import { LocalCall } from "../../../transport/local/local-call.ts";
import { leasesMethod, timeToLiveMethod } from "./time-to-live.ts";

const idOf = (key: string) => leaseIdOf(LeaseKind.timedKey, encodeUtf8(key), payloadMax);
const keys = Array.from({ length: 4 * revocationsMax }, (_, at) => `s/${at}`);

/** Deletes all keys, and sends a call. Resolves with the number of leases that are left at its response. */
async function countLeasesAtResponse(method: typeof leasesMethod, message: Uint8Array): Promise<number> {
  const storeLimits = { memtableBytes: 10_000_000, memtableDelayMs: 600_000, overlayBytesMax: 10_000_000 };
  const settings = { ...testSettings, snapshotCount: 100_000, hasExpiryTimes: true, storeLimits };
  const test = await startTestServer({ settings });
  const { server } = test;
  await Promise.all(keys.map((key) => test.grant(idOf(key), 3600)));
  await Promise.all(keys.map((key) => test.put(key, "v", idOf(key))));

  const { deleteRange } = requestKinds;
  const deletion = toBinary("DeleteRangeRequest", { key: encodeUtf8("s/"), rangeEnd: encodeUtf8("s0") });
  await test.propose(deleteRange, deletion, deleteRange.decode(deletion));

  const { path, handler } = method;
  const routes = new Map([[path, handler(server, {} as never)]]);
  const call = new LocalCall(routes, { path, metadata: new Map(), peer: { address: "", secure: true } });
  const counted = call.invoke(message, (result) => {
    if (result instanceof EtcdError) throw result;
    return server.lessor.size;
  });
  await test.run();
  return counted;
}

describe("after a large deletion of keys with a TTL", () => {
  // A put with a TTL reads the lease first, and names the same ID if its key was deleted within that second.
  it("a call that reads one of their leases does not wait for all revocations", async () => {
    const message = toBinary("LeaseTimeToLiveRequest", { ID: idOf("s/999") });
    const count = await countLeasesAtResponse(timeToLiveMethod, message);
    assert.ok(count >= revocationsMax, `${count} leases were left`);
  });

  it("a list of leases does", async () => {
    assert.equal(await countLeasesAtResponse(leasesMethod, toBinary("LeaseLeasesRequest", {})), 0);
  });
});
