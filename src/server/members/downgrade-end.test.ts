import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { ClusterId, MemberId } from "../../lib/ids.ts";
import { silentLogger } from "../../lib/logger.ts";
import { FakeClock, settle } from "../../lib/testing/fake-clock.ts";
import { Cluster } from "../../state/membership/cluster.ts";
import { downgradeInfoSet } from "../../state/requests/cluster/downgrade-info-set.ts";
import { ClusterVersions } from "./cluster-versions.ts";

/** Milliseconds until a single-member leader that already runs the target version ends the downgrade. */
async function endsAfter(downgradeCheckMs: number | undefined, waitMs: number): Promise<number | undefined> {
  const clock = new FakeClock();
  const cluster = new Cluster(1n as ClusterId, 1n as MemberId, 1);
  Object.defineProperty(cluster, "version", { value: "3.7.0" });
  Object.defineProperty(cluster, "downgrade", { value: { enabled: true, targetVersion: "3.7.0" } });
  let ended: number | undefined;
  const startMs = clock.monotonicMs();
  const versions = new ClusterVersions({
    cluster,
    peers: { versions: () => Promise.reject(new Error("nobody")) },
    clock,
    logger: silentLogger,
    settings: { downgradeCheckMs },
    log: { isLeader: true },
    server: {
      propose: ({ kind }) => {
        if (kind === downgradeInfoSet) ended ??= clock.monotonicMs() - startMs;
      },
    },
  });
  versions.onLeaderReady();
  for (let passed = 0; passed < waitMs && ended === undefined; passed += 100) {
    await clock.advance(100);
    versions.tick(clock.monotonicMs());
    await settle();
  }
  return ended;
}

describe("downgrade completion", () => {
  it("is checked at the interval of --downgrade-check-time", async () => {
    assert.equal(await endsAfter(undefined, 20_000), 5_000);
    assert.equal(await endsAfter(700, 20_000), 700);
    assert.equal(await endsAfter(60_000, 70_000), 60_000);
    assert.equal(await endsAfter(0, 100_000), undefined);
  });
});
