import assert from "node:assert/strict";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { describe, it } from "node:test";
import type { MemberId } from "../../lib/ids.ts";
import type { Member } from "../../membership/member.ts";
import { requestOptions, TestMember } from "../testing/test-member.ts";
import { fetchAuditLines } from "./audit-lines.ts";
import { fetchReport } from "./report.ts";

const memberAt = (id: number, ...peerUrls: string[]): Member => ({
  id: BigInt(id) as MemberId,
  name: "a",
  peerUrls,
  clientUrls: [],
  isLearner: false,
});

describe("status requests to a peer", () => {
  it("return its report from the first URL that responds", async () => {
    const status = { header: { memberId: 1n }, version: "3.7.4", leader: 2n };
    const a = await TestMember.start({
      id: 1,
      member: { report: () => ({ status, problem: "a full disk" }) },
    });
    const dead = await TestMember.start({ id: 2 });
    await dead.stop();
    const report = await fetchReport(memberAt(1, dead.url, a.url), requestOptions);
    assert.equal(report.problem, "a full disk");
    assert.equal(report.status?.leader, 2n);
    await assert.rejects(fetchReport(memberAt(1, dead.url), requestOptions), /ECONNREFUSED|refused/i);
    await assert.rejects(fetchReport(memberAt(3, a.url), requestOptions), /a different member responded/);
    await a.stop();
  });

  it("return its audit records", async () => {
    const auditLines = async (revisions: readonly number[]) =>
      revisions.map((each) => `{"revision":${each}}`);
    const a = await TestMember.start({ id: 1, member: { auditLines } });
    const lines = await fetchAuditLines(memberAt(1, a.url), [3, 2 ** 40], requestOptions);
    assert.deepEqual(lines, ['{"revision":3}', '{"revision":1099511627776}']);
    await a.stop();
  });

  it("return only the version for etcd, which lacks the endpoint", async () => {
    const etcd = createServer((request, response) => {
      response.statusCode = request.url === "/version" ? 200 : 404;
      response.end(request.url === "/version" ? '{"etcdserver":"3.6.8","etcdcluster":"3.6.0"}' : "404");
    });
    await new Promise<void>((resolve) => etcd.listen(0, "127.0.0.1", resolve));
    const url = `http://127.0.0.1:${(etcd.address() as AddressInfo).port}`;
    assert.deepEqual(await fetchReport(memberAt(1, url), requestOptions), {
      status: { version: "3.6.8" },
      problem: "",
    });
    etcd.closeAllConnections();
    await new Promise((resolve) => etcd.close(resolve));
  });
});
