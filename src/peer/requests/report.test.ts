import assert from "node:assert/strict";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { describe, it } from "node:test";
import { errors } from "../../codec/errors/table.ts";
import type { ClusterId, MemberId } from "../../lib/ids.ts";
import type { Member } from "../../state/membership/member.ts";
import { requestMaintenance } from "../maintenance.ts";
import { stubVersions } from "../testing/stub-member.ts";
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
      member: {
        status: {
          versions: stubVersions,
          freshReport: async () => ({ status, problem: "a full disk", etcliteVersion: "1.2.3" }),
        },
      },
    });
    const dead = await TestMember.start({ id: 2 });
    await dead.stop();
    const report = await fetchReport(memberAt(1, dead.url, a.url), requestOptions);
    assert.equal(report.problem, "a full disk");
    assert.equal(report.etcliteVersion, "1.2.3");
    assert.equal(report.status?.leader, 2n);
    await assert.rejects(fetchReport(memberAt(1, dead.url), requestOptions), /ECONNREFUSED|refused/i);
    await assert.rejects(fetchReport(memberAt(3, a.url), requestOptions), /a different member responded/);
    await a.stop();
  });

  it("return its audit records", async () => {
    const linesAt = async (revisions: readonly number[]) => revisions.map((each) => `{"revision":${each}}`);
    const a = await TestMember.start({ id: 1, member: { audit: { linesAt } } });
    const lines = await fetchAuditLines(memberAt(1, a.url), [3, 2 ** 40], requestOptions);
    assert.deepEqual(lines, ['{"revision":3}', '{"revision":1099511627776}']);
    await a.stop();
  });

  it("run maintenance only for the same cluster, and return the member's error", async () => {
    const defragmented: bigint[] = [];
    const a = await TestMember.start({
      id: 1,
      member: {
        maintenance: {
          async runHere({ kind, memberId }) {
            if (kind === "move-leader") throw errors.notLeader();
            defragmented.push(memberId);
          },
        },
      },
    });
    const send = (kind: "defragment" | "move-leader", clusterId = a.transport.local.clusterId) =>
      requestMaintenance(
        memberAt(1, a.url),
        { kind, memberId: 26n as MemberId },
        { clusterId },
        requestOptions,
      );
    await send("defragment");
    await assert.rejects(send("move-leader"), {
      code: errors.notLeader().code,
      message: errors.notLeader.text,
    });
    await assert.rejects(send("defragment", 99n as ClusterId), /cluster ID mismatch/);
    const anonymous = await fetch(`${a.url}/etclite/maintenance/defragment/1a`, { method: "POST" });
    assert.match(await anonymous.text(), /cluster ID mismatch/);
    assert.deepEqual(defragmented, [26n]);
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
    const task = { kind: "defragment", memberId: 1n as MemberId } as const;
    const member = { ...memberAt(1, url), clientUrls: ["http://a:2379"] };
    await assert.rejects(
      requestMaintenance(member, task, { clusterId: 1n as ClusterId }, requestOptions),
      /a runs etcd, .* etcdctl --endpoints=http:\/\/a:2379 defrag$/,
    );
    etcd.closeAllConnections();
    await new Promise((resolve) => etcd.close(resolve));
  });
});
