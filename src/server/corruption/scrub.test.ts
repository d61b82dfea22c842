import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { startTestServer, testSettings } from "../../../test/framework/test-server.ts";

describe("members with --initial-cluster-state auto", () => {
  it("scrub their data soon after startup, and then once a day", async () => {
    const auto = {
      peerUrls: [],
      urlsByName: new Map(),
      mayRejoin: true,
      decision: undefined,
      name: "",
      token: "",
    };
    const test = await startTestServer({ settings: { ...testSettings, auto } });
    const { store } = test.server;
    const read = store.hashByRevision.bind(store);
    let times = 0;
    Object.defineProperty(store, "hashByRevision", {
      value: (revision: number) => {
        times++;
        return read(revision);
      },
    });
    const hourMs = 3_600_000;
    const timesAfter = async (ms: number) => {
      // Skip ahead and simulate only the last second.
      test.clock.pause(ms - 1000);
      await test.pass(1000);
      return times;
    };
    assert.equal(await timesAfter(0.9 * hourMs), 0);
    const first = await timesAfter(0.2 * hourMs);
    assert.ok(first > 0);
    assert.equal(await timesAfter(22 * hourMs), first);
    assert.ok((await timesAfter(3 * hourMs)) > first);
  });
});

describe("Maintenance.Hash", () => {
  it("covers users and roles", async () => {
    const test = await startTestServer();
    const requested: string[] = [];
    Object.defineProperty(test.server.store, "hash", {
      // biome-ignore lint/correctness/useYield: it is done at once
      value: function* (buckets: readonly string[]) {
        requested.push(...buckets);
        return 1;
      },
    });
    assert.deepEqual([...test.server.hashes.all()], []);
    for (const bucket of ["auth", "authUsers", "authRoles", "members_removed", "lease", "alarm"]) {
      assert.ok(requested.includes(bucket), bucket);
    }
  });
});
