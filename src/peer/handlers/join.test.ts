import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { errors } from "../../codec/errors/table.ts";
import { parseEtcdUrl } from "../../lib/etcd-url.ts";
import type { ClusterId, MemberId, RaftIndex, Term } from "../../lib/ids.ts";
import {
  AutoUnsupportedError,
  type Joined,
  type JoinRequest,
  type JoinResponse,
} from "../../replication/raft/auto/protocol.ts";
import type { Member } from "../../state/membership/member.ts";
import { decodeStatus, encodeStatus, joinPath, statusPath } from "../join-messages.ts";
import { fetchStatus, requestJoin } from "../requests/join.ts";
import { requestOptions, TestMember } from "../testing/test-member.ts";

const big = 0xfedc_ba98_7654_3210n;
const members: Member[] = [
  {
    id: big as MemberId,
    name: "n1",
    peerUrls: ["http://n1:2380"],
    clientUrls: ["http://n1:2379"],
    isLearner: false,
  },
];
const status: Joined = {
  kind: "joined",
  name: "n1",
  tokenDigest: "d",
  initialCluster: "n1=http://n1:2380",
  memberId: big as MemberId,
  leaderId: big as MemberId,
  clusterId: (big + 1n) as ClusterId,
  members,
  hasLeader: true,
  last: { term: 3 as Term, index: 9 as RaftIndex },
  decision: [{ name: "n1", nonce: "a", peerUrls: ["http://n1:2380"] }],
  caller: { isRemoved: false, isConnected: true, matchIndex: (2 ** 40) as RaftIndex },
};

it("rejects a status without a token digest", () => {
  const bytes = encodeStatus({ ...status, tokenDigest: "" });
  assert.throws(() => decodeStatus(bytes), /no digest of its cluster token/);
});

describe("a member that starts with --initial-cluster-state auto", () => {
  let auto: TestMember;
  let plain: TestMember;
  const received: unknown[] = [];
  before(async () => {
    const join = async (request: JoinRequest): Promise<JoinResponse> => {
      received.push(request);
      if (request.name === "late") return { kind: "rejected", reason: "n2 does not vote yet" };
      if (request.name === "lost") throw errors.noLeader();
      return { kind: "added", id: 7n as MemberId, clusterId: status.clusterId, members };
    };
    const known = (caller: MemberId) => {
      received.push(caller);
      return status;
    };
    auto = await TestMember.start({
      id: 1,
      member: {
        bootstrapStatus: known,
        admission: { join, joinHere: () => assert.fail("only peers forward join requests") },
      },
    });
    plain = await TestMember.start({ id: 2, member: {} });
  });
  after(async () => {
    await auto?.stop();
    await plain?.stop();
  });

  it("receives the cluster's status", async () => {
    assert.deepEqual(await fetchStatus([auto.url], big as MemberId, requestOptions), status);
    assert.equal(received.at(-1), big);
  });

  it("is added, or receives the reason why not", async () => {
    const request = {
      clusterId: status.clusterId,
      tokenDigest: "j",
      name: "n3",
      peerUrls: ["http://n3:2380", "http://n3:2381"],
    };
    assert.deepEqual(await requestJoin([auto.url], request, requestOptions), {
      kind: "added",
      id: 7n,
      clusterId: status.clusterId,
      members,
    });
    assert.deepEqual(received.at(-1), request);
    const late = await requestJoin([auto.url], { ...request, name: "late" }, requestOptions);
    assert.deepEqual(late, { kind: "rejected", reason: "n2 does not vote yet" });
    const lost = requestJoin([auto.url], { ...request, name: "lost" }, requestOptions);
    await assert.rejects(lost, { message: errors.noLeader.text });
  });

  it("notices a member that runs without auto, which responds with 404", async () => {
    await assert.rejects(fetchStatus([plain.url], 1n as MemberId, requestOptions), AutoUnsupportedError);
    const request = {
      clusterId: status.clusterId,
      tokenDigest: "j",
      name: "n3",
      peerUrls: ["http://n3:2380"],
    };
    await assert.rejects(
      requestJoin([plain.url], request, requestOptions),
      /runs without --initial-cluster-state auto/,
    );
  });

  it("is rejected if its request is malformed, from a browser or for another cluster", async () => {
    const send = async (method: string, path: string, body = "", more = {}) => {
      const headers = { "Content-Type": "application/protobuf", ...more };
      const request = { method, path, headers, body: new TextEncoder().encode(body) };
      const options = { timeoutMs: 5_000, maxBodyBytes: 1000 };
      const response = await requestOptions.client.request(parseEtcdUrl(auto.url), request, options);
      return `${response.status} ${new TextDecoder().decode(response.body).trim()}`;
    };
    assert.equal(await send("GET", `${statusPath}x`), "400 expected the id of a member, in hexadecimal");
    assert.equal(await send("POST", joinPath), "400 expected a member's name and its peer URLs");
    assert.match(await send("POST", joinPath, "\xff\xff"), /^400 /);
    assert.match(await send("GET", joinPath), /^405 /);
    const valid = "\x0a\x02n3\x12\x0ehttp://n3:2380";
    assert.match(await send("POST", joinPath, valid), /^200 /);
    assert.match(await send("POST", joinPath, valid, { "Content-Type": "text/plain" }), /^415 /);
    assert.match(await send("POST", joinPath, valid, { Origin: "null" }), /^403 /);
    assert.match(await send("POST", "/members/promote/1", "", { "Sec-Fetch-Site": "cross-site" }), /^403 /);
    for (const path of [joinPath, "/leases", "/version", "/etclite/audit"]) {
      assert.equal(
        await send("POST", path, valid, { "X-Etcd-Cluster-ID": "f00" }),
        "412 cluster ID mismatch",
      );
    }
  });
});
