import assert from "node:assert/strict";
import { after, before, describe, it, type TestContext } from "node:test";
import { errors } from "../../codec/errors/table.ts";
import { parseEtcdUrl } from "../../lib/etcd-url.ts";
import type { ClusterId } from "../../lib/ids.ts";
import { systemClock } from "../../runtime/system-clock.ts";
import type { Member } from "../../state/membership/member.ts";
import { fetchHash } from "../requests/hash-kv.ts";
import { requestOptions, startMembers, TestMember, untilConnected } from "../testing/test-member.ts";

const found = { hash: 0xffff_fffe, compactRevision: -1, hashRevision: 7, revision: 9 };

describe("GET /members/hashkv", () => {
  let member: TestMember;
  before(async () => {
    const peerHash = async (revision: number) => {
      if (revision === 1) throw errors.compacted();
      if (revision === 99) throw errors.futureRev();
      if (revision === 98) throw new Error("store.db is corrupt");
      return revision === 0 ? { ...found, hashRevision: 9 } : found;
    };
    member = await TestMember.start({ id: 1, member: { hashes: { forPeer: peerHash } } });
  });
  after(() => member?.stop());

  const request = (revision: number, clusterId = 0xc1n) =>
    fetchHash(member.url, revision, clusterId as ClusterId, requestOptions);

  it("returns the hash at a given revision and at the current one", async () => {
    assert.deepEqual(await request(7), found);
    assert.deepEqual(await request(0), { ...found, hashRevision: 9 });
  });

  it("returns errors that peers recognize", async () => {
    await assert.rejects(request(1), { message: errors.compacted.text });
    await assert.rejects(request(99), { message: errors.futureRev.text });
    await assert.rejects(request(98), { message: "unknown error: store.db is corrupt" });
    await assert.rejects(request(7, 0xc2n), { message: errors.clusterIdMismatch.text });
  });

  it("uses etcd's wire format", async () => {
    const { client } = requestOptions;
    const send = async (method: string, body: string, headers = {}) => {
      const request = { method, path: "/members/hashkv", headers, body: new TextEncoder().encode(body) };
      const response = await client.request(parseEtcdUrl(member.url), request, {
        timeoutMs: 5_000,
        maxBodyBytes: 1000,
      });
      return [response.status, new TextDecoder().decode(response.body)];
    };
    assert.deepEqual(await send("GET", '{"revision":7}'), [
      200,
      '{"header":{"revision":9},"hash":4294967294,"compact_revision":-1,"hash_revision":7}',
    ]);
    assert.deepEqual(await send("GET", ""), [400, "error unmarshalling request\n"]);
    assert.deepEqual(await send("GET", '{"revision":"7"}'), [400, "error unmarshalling request\n"]);
    assert.deepEqual(await send("GET", '{"revision":1}'), [
      400,
      "mvcc: required revision has been compacted\n",
    ]);
    assert.deepEqual(await send("POST", "{}"), [405, "Method Not Allowed\n"]);
  });
});

describe("a hash request with a long timeout", () => {
  const hashTimeoutMs = 10;
  const hourMs = 3_600_000;

  /** Returns a pending request to a connected peer, which responds when `hashed` resolves. */
  async function startRequest(t: TestContext) {
    const started = Promise.withResolvers<void>();
    const hashed = Promise.withResolvers<typeof found>();
    const forPeer = () => {
      started.resolve();
      return hashed.promise;
    };
    const limits = { hashTimeoutMs, streamTimeoutMs: hourMs };
    const members = await startMembers(2, { limits, member: { hashes: { forPeer } } });
    t.after(() => {
      hashed.resolve(found);
      return Promise.all(members.map((member) => member.stop()));
    });
    await untilConnected(members);

    const [local, peer] = members as [TestMember, TestMember];
    const response = local.transport.hashKv({ id: peer.id } as Member, peer.url, 7, hourMs);
    await started.promise;
    return { local, peer, hashed, response };
  }

  it("outlasts the usual timeout while the peer stays connected", async (t) => {
    const { hashed, response } = await startRequest(t);
    systemClock.after(5 * hashTimeoutMs, () => hashed.resolve(found));
    assert.deepEqual(await response, found);
  });

  it("ends when the peer's streams are lost, although its own connection stays open", async (t) => {
    const { peer, response } = await startRequest(t);
    peer.transport.stop();
    await assert.rejects(response, /lost the connection to the peer/);
  });

  it("ends when the peer is removed", async (t) => {
    const { local, peer, response } = await startRequest(t);
    local.transport.remove(peer.id);
    await assert.rejects(response, /lost the connection to the peer/);
  });
});
