import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { ClusterId, MemberId } from "../../lib/ids.ts";
import { finish } from "../../lib/steps.ts";
import { MemoryBackend } from "../../storage/backend/memory/memory-backend.ts";
import { HistoryBuilder } from "../../storage/backend/testing/history-builder.ts";
import { Cluster } from "../membership/cluster.ts";
import { membersFromV2Store } from "../membership/v2-store.ts";
import { encodeRaftData, loadRaftData } from "./raft-data.ts";
import { copyPlainBuckets } from "./store-buckets.ts";

describe("Raft snapshot data", () => {
  it("contains the same members as the database", async () => {
    const backend = new MemoryBackend();
    const row = '{"id":42,"peerURLs":["http://a"],"name":"one","clientURLs":["http://b"]}';
    const rows = new HistoryBuilder()
      .meta("members", "2a", row)
      .meta("members_removed", "1f", "removed")
      .meta("cluster", "clusterVersion", "3.6.0");
    await backend.write(rows.memtable());
    const data = encodeRaftData(finish(copyPlainBuckets(backend)));
    assert.equal(membersFromV2Store(new TextDecoder().decode(data)).version, "3.6.0");
    const cluster = new Cluster(1n as ClusterId, 42n as MemberId, 1);
    const changes = loadRaftData(cluster, data).map(({ bucket, key, value }) => [
      bucket,
      key,
      new TextDecoder().decode(value),
    ]);
    assert.deepEqual(changes, [
      ["members", "2a", row],
      ["members_removed", "1f", "removed"],
    ]);
    assert.deepEqual(
      [cluster.member(42n as MemberId)?.name, cluster.isRemoved(0x1fn as MemberId)],
      ["one", true],
    );
  });
});
