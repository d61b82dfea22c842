import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { setImmediate as nextIteration } from "node:timers/promises";
import type { ClusterId, MemberId } from "../../lib/ids.ts";
import { problemOf } from "../../lib/problems.ts";
import { FakeClock } from "../../lib/testing/fake-clock.ts";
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
  it("names the stale address of a peer that has connected, and the command that corrects it", async () => {
    const peers = {
      report: () => Promise.reject(new Error("i/o timeout")),
      auditLines: async () => [],
      isInboundOnly: (id: MemberId) => id === 3n,
    };
    const states = new MemberStates({ cluster, peers, own: () => ({ problem: "" }) });
    const [, down, moved] = withAllProblems(await states.all()).map(({ problems }) => problems[0]);

    assert.match(down!.remedy, /^start the member/);
    assert.match(moved!.text, /at http:\/\/m3:2380/);
    assert.match(moved!.remedy, /etclite join --address/);
  });

  it("omits a problem with a peer that has been removed since the report", () => {
    const problems = [3, 4].map((id) => problemOf({ kind: "peer", text: `cannot reach member ${id}` }));
    const [first] = withAllProblems(members.map((member) => ({ member, status: {}, problem: "", problems })));
    assert.deepEqual(
      first!.problems.map(({ text }) => text),
      ["cannot reach m3"],
    );
  });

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

  it("waits for a voter that is behind while another is down", async () => {
    const reportAt = (index: bigint) => ({
      status: { header: {}, raftIndex: index, raftAppliedIndex: index },
      problem: "",
    });
    const queried: string[] = [];
    let applied = 19n;
    const report = async ({ name }: Member) => {
      queried.push(name);
      if (name === "m3") throw new Error("timed out");
      return reportAt(applied++);
    };
    const peers = { report, auditLines: async () => [] };
    const clock = new FakeClock();

    const checked = new MemberStates({ cluster, peers, own: () => reportAt(20n) }).check(clock);
    await nextIteration();
    clock.advance(300);
    assert.equal((await checked).states[1]!.status!.raftAppliedIndex, 20n);
    assert.deepEqual(queried, ["m2", "m3", "m2"]);
  });
});

describe("the risk of stopping a member", () => {
  const current = { header: {}, leader: 1n, raftIndex: 20n, raftAppliedIndex: 20n };
  const riskWith = (...others: (object | "down")[]) => {
    const statuses = others.map((other) => (other === "down" ? undefined : { ...current, ...other }));
    const states = [current, current, ...statuses].map((status, at) => ({
      member: { id: BigInt(at), name: `m${at}` },
      status,
      problem: status ? "" : "does not respond",
    }));
    return riskOf(withAllProblems(states as never), "majority", 20n);
  };

  it("exists unless each of three voters is known to be current", () => {
    assert.equal(riskWith({}), "");
    assert.match(riskWith({ raftAppliedIndex: 19n }), /m2 is still catching up/);
    assert.match(riskWith({ header: undefined }), /m2 is etcd/);
  });

  it("exists while a voter catches up, even if it has applied the commit index", () => {
    const problems = [problemOf({ kind: "catching-up", text: "serves no clients yet" })];
    const states = members.map((member, at) => ({
      member,
      status: current,
      problem: "",
      problems: at === 2 ? problems : [],
    }));
    assert.match(riskOf(withAllProblems(states as never), "majority", 20n), /One more failure/);
  });

  it("does not exist while more than a quorum is healthy", () => {
    assert.equal(riskWith({}, {}, "down"), "");
    assert.equal(riskWith({}, {}, { raftAppliedIndex: 19n }), "");
    assert.match(riskWith({}, "down"), /One more failure/);
    assert.match(riskWith({}, "down", "down"), /One more failure/);
    assert.match(riskWith({}, "down", { header: undefined }), /One more failure/);
    assert.match(riskWith({}, "down", { raftAppliedIndex: 19n }), /m4 is still catching up/);
    assert.match(riskWith(), /needs each of its voters/);
  });
});
