import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { startTestServer } from "../../../test/framework/test-server.ts";
import { BootstrapError } from "../../lib/bootstrap-error.ts";
import type { ClusterId, MemberId } from "../../lib/ids.ts";
import { silentLogger } from "../../lib/testing/silent-logger.ts";
import { AuthState } from "../../state/auth/auth-state.ts";
import { Lessor } from "../../state/lease/lessor.ts";
import { loadState } from "../../state/load-state.ts";
import { Cluster, membershipBuckets } from "../../state/membership/cluster.ts";
import { Alarms } from "../../state/requests/alarm/alarms.ts";
import { detectDowngrade } from "../../state/requests/cluster/detect-downgrade.ts";
import { clusterVersionSet } from "../../state/requests/cluster/version-set.ts";
import { proposalOf } from "../../state/requests/message-kind.ts";

const tooOld = /^invalid downgrade; server version is lower than determined cluster version/;

describe("a server that is older than its cluster", () => {
  it("is detected by its minor version", () => {
    for (const supported of [undefined, "3.0.0", "3.6.0", "3.7.0", "3.7.9"]) detectDowngrade(supported);
    for (const newer of ["3.8.0", "3.10.0", "4.0.0"]) {
      assert.throws(
        () => detectDowngrade(newer),
        (error: Error) => error instanceof BootstrapError && tooOld.test(error.message),
      );
    }
  });

  it("does not start if the stored cluster version is newer", () => {
    const stored = new Map([["clusterVersion", new TextEncoder().encode("3.8.0")]]);
    const store = {
      // biome-ignore lint/correctness/useYield: a read that is done in one step
      *readMeta(bucket: string) {
        return bucket === membershipBuckets.cluster ? stored : new Map();
      },
    };
    const parts = {
      cluster: new Cluster(1n as ClusterId, 1n as MemberId, 1),
      alarms: new Alarms(),
      lessor: new Lessor({ minTtlSeconds: 2 }),
      auth: new AuthState(),
    };
    assert.throws(() => [...loadState(store as never, parts, silentLogger)], { message: tooOld });
  });

  it("exits when the cluster version rises above its own", async () => {
    const test = await startTestServer();
    test.server.propose(proposalOf(clusterVersionSet, { ver: "3.8.0" }), () => {});
    await test.pass(100);
    assert.match(test.fatal[0]?.message ?? "", tooOld);
    assert.equal(test.server.cluster.version, "3.7.0");
  });
});
