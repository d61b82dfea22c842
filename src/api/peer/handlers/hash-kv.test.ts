import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { errors } from "../../../codec/errors/table.ts";
import { parseEtcdUrl } from "../../../lib/etcd-url.ts";
import type { ClusterId } from "../../../lib/ids.ts";
import { fetchHash } from "../requests/hash-kv.ts";
import { requestOptions, TestMember } from "../testing/test-member.ts";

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
