import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { MemberId } from "../../lib/ids.ts";
import type { Member } from "../../state/membership/member.ts";
import { requestOptions, TestMember } from "../testing/test-member.ts";
import { fetchCluster, parseMembers } from "./cluster.ts";
import { fetchVersions } from "./versions.ts";

const large = 0xffff_ffff_ffff_fff1n as MemberId;
const memberOf = (id: bigint, name: string, peerUrls: readonly string[]): Member => ({
  id: id as MemberId,
  name,
  peerUrls,
  clientUrls: [],
  isLearner: false,
});

describe("a joining member", () => {
  it("fetches the cluster from the first URL that responds", async () => {
    const listed = [memberOf(1n, "a", ["http://a:1"]), memberOf(large, "", ["http://b:1", "http://a:0"])];
    const downgrade = { enabled: false, targetVersion: "" };
    const a = await TestMember.start({ id: 1, member: { cluster: { members: () => listed, downgrade } } });
    const dead = await TestMember.start({ id: 2 });
    await dead.stop();
    const cluster = await fetchCluster([dead.url, a.url], requestOptions);
    assert.deepEqual(cluster, { id: 0xc1n, members: listed });
    await assert.rejects(fetchCluster([dead.url], requestOptions), /could not retrieve cluster information/);
    await a.stop();
  });

  it("rejects an empty member list", async () => {
    const a = await TestMember.start({ id: 1 });
    await assert.rejects(fetchCluster([a.url], requestOptions), /failed to get raft cluster member\(s\)/);
    await a.stop();
  });

  it("parses 64-bit IDs, and names that look like an ID field", () => {
    const text = `[{"id":18446744073709551601,"peerURLs":["http://a:1"],"name":"x\\"id\\":5","clientURLs":["http://c:1"]}]`;
    assert.deepEqual(parseMembers(text), [
      { ...memberOf(large, 'x"id":5', ["http://a:1"]), clientUrls: ["http://c:1"] },
    ]);
    for (const bad of ["{}", "[1]", '[{"name":"a"}]', '[{"id":18446744073709551616}]', "<html>"]) {
      assert.throws(() => parseMembers(bad), bad);
    }
  });

  it("fetches a member's versions, trying each of its URLs", async () => {
    const versions = { server: "3.6.1", cluster: "3.6.0", storage: "3.6.0" };
    const a = await TestMember.start({ id: 1, member: { status: { versions, report: assert.fail } } });
    const dead = await TestMember.start({ id: 2 });
    await dead.stop();
    assert.deepEqual(await fetchVersions(memberOf(1n, "a", [dead.url, a.url]), requestOptions), versions);
    await assert.rejects(
      fetchVersions(memberOf(2n, "b", [dead.url]), requestOptions),
      /failed to get the version of member/,
    );
    await a.stop();
  });
});
