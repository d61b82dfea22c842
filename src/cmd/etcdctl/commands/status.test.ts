import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { encode } from "../../../codec/messages.ts";
import type { GrpcHandler } from "../../../transport/grpc.ts";
import { TestServer } from "../../../transport/testing/test-server.ts";
import { ctl } from "../testing/run-ctl.ts";
import { verdictOf } from "./status.ts";

it("reports `No problems` only if the status succeeds", () => {
  assert.equal(verdictOf(0, "", 3), "No problems. Any one member may stop.");
  assert.equal(verdictOf(0, "Both voters are needed.", 2), "Both voters are needed.");
  assert.equal(verdictOf(1, "", 5), "1 problem. The quorum is not at risk.");
});

it("says that the cluster rejects writes only if no member would accept them", async () => {
  const verdictWith = async (...alarms: string[]) => {
    const members = alarms.map((alarm, at) => ({
      member: { ID: BigInt(at + 1), name: `m${at + 1}` },
      status: { header: { revision: 1n }, leader: 1n, errors: alarm ? [`memberID:1 alarm:${alarm}`] : [] },
      problems: at === 0 ? [{ kind: "disk", text: "fails", remedy: "act" }] : [],
    }));
    const view = { header: { cluster_id: 7n, member_id: 1n }, leader: 1n, members, risk: "At risk." };
    return (await statusOf([encode("ClusterStateResponse", view)])).err;
  };

  assert.equal(await verdictWith("NOSPACE", "NOSPACE"), "Error: 1 problem. The cluster rejects new data.\n");
  assert.equal(await verdictWith("CORRUPT", "CORRUPT"), "Error: 1 problem. The cluster rejects writes.\n");
  assert.equal(await verdictWith("NOSPACE", ""), "Error: 1 problem. At risk.\n");
  assert.equal(await verdictWith("CORRUPT"), "Error: 1 problem. At risk.\n");
});

interface Report {
  readonly name?: string;
  readonly instanceId?: bigint;
  readonly isSilent?: boolean;
  readonly problems?: readonly string[];
}

/** The response of the member `author`. The members have the IDs 1, 2 and so on. */
function viewOf(author: number, reports: readonly Report[]): Uint8Array {
  const members = reports.map(({ name, instanceId = 0n, isSilent, problems = [] }, at) => ({
    member: { ID: BigInt(at + 1), name: name ?? `m${at + 1}` },
    instance_id: instanceId,
    ...(!isSilent && { status: { header: { revision: 1n }, leader: 1n } }),
    problems: problems.map((text) => ({ kind: "disk", text, remedy: "act" })),
  }));
  return encode("ClusterStateResponse", { header: { cluster_id: 7n, member_id: BigInt(author) }, members });
}

/** Runs `status` with one endpoint for each list of responses. The last response of a list is repeated. */
async function statusOf(...endpoints: Uint8Array[][]) {
  const start = (views: Uint8Array[]) => {
    const handler: GrpcHandler = {
      kind: "single",
      onRequest: (call) => call.respond(views.length > 1 ? views.shift()! : views[0]!),
    };
    return TestServer.start({ routes: new Map([["/etclitepb.Admin/CheckCluster", handler]]) });
  };

  const servers = await Promise.all(endpoints.map(start));
  try {
    return await ctl(["status", "--endpoints", servers.map(({ port }) => `127.0.0.1:${port}`).join()]);
  } finally {
    await Promise.all(servers.map((server) => server.stop()));
  }
}

describe("status with several endpoints", () => {
  it("keeps a problem that only a later reply has", async () => {
    const { status, out } = await statusOf(
      [viewOf(1, [{}, {}])],
      [viewOf(2, [{}, { problems: ["is full"] }])],
    );
    assert.equal(status, 1);
    assert.match(out, /^m2: is full$/m);
  });

  it("counts a problem once if several replies have it", async () => {
    const view = (author: number, size: string, error: string) =>
      viewOf(author, [{ problems: [`has ${size} free`] }, {}, { isSilent: true, problems: [error] }]);
    const { err } = await statusOf([view(1, "10 MB", "refused")], [view(2, "9.5 MB", "timed out")]);
    assert.match(err, /^Error: 2 problems\./);
  });

  it("does not take a restart between two replies for another cluster", async () => {
    const [before, after] = [viewOf(1, [{ instanceId: 5n }]), viewOf(1, [{ instanceId: 6n }])];
    assert.equal((await statusOf([before, after], [after])).status, 0);
  });

  it("accepts a peer that does not pass on an instance ID", async () => {
    assert.equal((await statusOf([viewOf(1, [{ instanceId: 5n }, {}])], [viewOf(2, [{}, {}])])).status, 0);
  });

  it("tells apart servers without an instance ID by their names", async () => {
    const { err } = await statusOf([viewOf(1, [{ name: "a" }])], [viewOf(1, [{ name: "b" }])]);
    assert.match(err, /^Error: 1 problem\. The endpoints are not one cluster\.$/m);
  });
});
