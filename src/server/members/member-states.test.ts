import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { ClusterId, MemberId } from "../../lib/ids.ts";
import type { Cluster } from "../../state/membership/cluster.ts";
import type { Member } from "../../state/membership/member.ts";
import type { MemberReport } from "./member-report.ts";
import { MemberStates, riskOf, withAllProblems } from "./member-states.ts";

const members: Member[] = [1n, 2n, 3n].map((id) => ({
  id: id as MemberId,
  name: `m${id}`,
  peerUrls: [`http://m${id}:2380`],
  clientUrls: [],
  isLearner: false,
}));
const cluster = {
  id: 1n as ClusterId,
  localId: 1n as MemberId,
  members: () => members,
} as unknown as Cluster;

describe("MemberStates", () => {
  it("queries each peer once for concurrent callers", async () => {
    const queried: string[] = [];
    const report = async ({ name }: Member): Promise<MemberReport> => {
      queried.push(name);
      if (name === "m3") throw new Error("connection refused");
      return { status: { version: "3.7.4" }, problem: "" };
    };
    const own = () => ({ status: { version: "own" }, problem: "" });
    const states = new MemberStates({ cluster, peers: { report, auditLines: async () => [] }, own });
    assert.deepEqual(
      states.localOnly().map(({ status }) => status?.version),
      ["own", undefined, undefined],
    );
    assert.deepEqual(queried, []);
    const [first, second] = await Promise.all([states.all(), states.all()]);
    assert.deepEqual(queried, ["m2", "m3"]);
    assert.deepEqual(first, second);
    assert.deepEqual(
      first.map(({ status, problem }) => [status?.version, problem]),
      [
        ["own", ""],
        ["3.7.4", ""],
        [undefined, "does not respond: connection refused"],
      ],
    );
    await states.all();
    assert.equal(queried.length, 4);
  });
});

describe("the risk of stopping a member", () => {
  const riskWith = (third: object) => {
    const current = { header: {}, leader: 1n, raftIndex: 20n, raftAppliedIndex: 20n };
    const states = [current, current, { ...current, ...third }].map((status, at) => ({
      member: { id: BigInt(at), name: `m${at}` },
      status,
      problem: "",
    }));
    return riskOf(withAllProblems(states as never), "majority", 20n);
  };

  it("exists unless every voter is known to be current", () => {
    assert.equal(riskWith({}), "");
    assert.match(riskWith({ raftAppliedIndex: 19n }), /m2 is still catching up/);
    assert.match(riskWith({ header: undefined }), /m2 is etcd/);
  });
});
