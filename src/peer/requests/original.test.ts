import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import type { ClusterId, MemberId } from "../../lib/ids.ts";
import { silentLogger } from "../../lib/logger.ts";
import { systemClock } from "../../runtime/system-clock.ts";
import { instanceHeaders } from "../cluster-headers.ts";
import { stubVersions } from "../testing/stub-member.ts";
import { TestMember } from "../testing/test-member.ts";
import { originalProbe } from "./original.ts";

describe("a request to the local member's peer URL", () => {
  let running: TestMember;
  const memberAt = (id: bigint, url: string) => ({
    id: id as MemberId,
    name: "",
    peerUrls: [url],
    clientUrls: [],
    isLearner: false,
  });

  before(async () => {
    const freshReport = async () => ({
      status: { header: { memberId: 1n, clusterId: 7n }, leader: 2n, raftIndex: 9n },
      problem: "",
    });
    const status = { versions: stubVersions, freshReport };
    running = await TestMember.start({ id: 1, instanceId: "first", member: { status } });
  });
  after(() => running.stop());

  function finds(instanceId: string, id: bigint, clusterId: bigint) {
    const headers = instanceHeaders(instanceId);
    const probe = originalProbe({ clock: systemClock, logger: silentLogger, dialTimeoutMs: 60_000, headers });
    const identity = { member: memberAt(id, running.url), clusterId: clusterId as ClusterId };
    return probe(identity, new AbortController().signal);
  }

  it("finds another process with the same member ID and cluster ID", async () => {
    assert.deepEqual(await finds("second", 1n, 7n), { hasLeader: true, commitIndex: 9 });
  });

  it("takes neither the caller, another member nor another cluster for the original", async () => {
    assert.equal(await finds("first", 1n, 7n), undefined);
    assert.equal(await finds("second", 2n, 7n), undefined);
    assert.equal(await finds("second", 1n, 8n), undefined);
  });

  it("fails if it was meant for a peer that had this address", async () => {
    await assert.rejects(running.transport.versions(memberAt(2n, running.url)));
  });
});
