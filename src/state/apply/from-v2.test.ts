import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { type Entry, EntryType } from "../../codec/raftpb/entry.ts";
import { attributesRequest, encodeV2Request } from "../../codec/testing/v2-request.ts";
import type { V2Request } from "../../codec/v2-request.ts";
import type { ClusterId, MemberId, RaftIndex, Term } from "../../lib/ids.ts";
import { recordingLogger } from "../../lib/testing/recording-logger.ts";
import { MemoryBackend } from "../../storage/backend/memory/memory-backend.ts";
import { Cluster, ConfChangeType } from "../membership/cluster.ts";
import { MvccStore } from "../mvcc/store.ts";
import { Alarms } from "../requests/alarm/alarms.ts";
import { withoutV2 } from "../requests/from-v2.ts";
import { Applier } from "./applier.ts";
import type { ApplyContext } from "./apply-context.ts";
import { Proposals } from "./proposal.ts";

const local = 0x1fn as MemberId;

function createApplier() {
  const cluster = new Cluster(1n as ClusterId, local, 1);
  cluster.apply({ type: ConfChangeType.addNode, nodeId: local, context: '{"peerURLs":["http://a"]}' });
  const logger = recordingLogger();
  const context = {
    store: new MvccStore({ backend: new MemoryBackend({}), leases: { has: () => false } }),
    proposals: new Proposals(local, 0n),
    alarms: new Alarms(),
    auth: { state: { enabled: false } },
    cluster,
    logger,
    onApplied: () => {},
    onMembershipChange: () => {},
  };
  return { cluster, logger, applier: new Applier(context as unknown as ApplyContext) };
}

const entryOf = (request: V2Request, index = 1): Entry => ({
  type: EntryType.normal,
  term: 1 as Term,
  index: index as RaftIndex,
  data: encodeV2Request(request),
});

const name = attributesRequest("1f", "one", "http://a:2379");
const version = { method: "PUT", path: "/0/version", value: "3.5.0" };
const key = { method: "PUT", path: "/1/old", value: "x" };

describe("a v2 API entry", () => {
  // For etcd versions without v2 support, the entry is rewritten as its v3 equivalent.
  for (const [kind, convert] of [
    ["as etcd 3.5 writes it", (entry: Entry) => entry],
    ["rewritten", withoutV2],
  ] as const) {
    it(`sets member attributes and the cluster version (${kind})`, () => {
      const { cluster, applier } = createApplier();
      applier.apply(convert(entryOf(name)));
      const { name: ownName, clientUrls, peerUrls } = cluster.member(local)!;
      assert.deepEqual([ownName, clientUrls, peerUrls], ["one", ["http://a:2379"], ["http://a"]]);
      applier.apply(convert(entryOf(version, 2)));
      assert.equal(cluster.version, "3.5.0");
    });
  }

  it("is ignored if it is a key request, with a single warning", () => {
    const { logger, applier } = createApplier();
    applier.apply(entryOf({ method: "QGET", path: "/", value: "" }));
    assert.deepEqual(logger.lines, []);
    for (const [at, method] of ["PUT", "POST", "DELETE", "PUT"].entries())
      applier.apply(entryOf({ ...key, method }, at + 2));
    const message = "ignoring v2 API request; v2 keys are not stored";
    const fields = { method: "PUT", path: "/1/old", index: 2 };
    assert.deepEqual(logger.lines, [{ level: "warn", message, fields }]);
  });

  it("is rewritten as an empty entry if it is a key request", () => {
    assert.equal(withoutV2(entryOf(key)).data.length, 0);
  });
});
