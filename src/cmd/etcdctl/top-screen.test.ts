import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { decode } from "../../codec/messages.ts";
import { drawMembers, type MemberSample } from "./top-screen.ts";

const empty = decode("StatusResponse", new Uint8Array(0));

function member(name: string, id: bigint, leader: bigint): MemberSample {
  const header = { cluster_id: 1n, member_id: id, revision: 123_456_789n, raft_term: 7n };
  const status = {
    ...empty,
    header,
    leader,
    raftTerm: 7n,
    raftIndex: 99_999_999n,
    raftAppliedIndex: 99_999_990n,
  };
  const sizes = { dbSize: 123_456_789n, dbSizeInUse: 12_345_678n };
  return {
    atMs: 1000,
    endpoint: `https://${name}.etcd.example.org:2379`,
    name,
    status: { ...status, ...sizes },
    problem: "",
    tookMs: 123.4,
  };
}

describe("the screen of top", () => {
  const one = member("a-rather-long-name-of-a-member", 1n, 1n);
  const dead: MemberSample = {
    ...member("m2", 2n, 1n),
    status: undefined,
    problem: "nothing listens there ".repeat(6).trim(),
  };
  const widest = (text: string): number => Math.max(...text.split("\n").map((line) => line.length));

  it("fits the terminal by dropping the least important columns", () => {
    for (const columns of [40, 80, 100]) {
      const text = drawMembers([one, dead], [{ ...one, atMs: 0 }], columns);
      assert.ok(widest(text) <= columns, `${widest(text)} of ${columns}:\n${text}`);
    }
    const narrow = drawMembers([one, dead], [], 80);
    assert.match(
      narrow,
      /^1 of 2 members responding, leader is a-rather-long-name-of-a-member\n\nMEMBER +ROLE +APPLIED +LAG /,
    );
    assert.ok(!narrow.includes("ENDPOINT"));
    assert.match(drawMembers([one], []), /ENDPOINT/);
  });

  it("prints problems in full below the table", () => {
    const text = drawMembers([one, dead], [], 80);
    assert.equal(text.replaceAll(/\s+/g, " ").match(/nothing listens there/g)?.length, 6);
  });
});
