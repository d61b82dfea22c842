import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { configFromObject } from "../config/from-object.ts";
import { policyOf } from "./policy.ts";

const policyFor = (settings: object) => policyOf({ ...configFromObject({}), ...settings });
const single = { backupTo: "backups", initialCluster: "a=http://a:2380" };
const several = { backupTo: "backups", initialCluster: "a=http://a:2380,b=http://b:2380" };
const auto = { initialClusterState: "auto" };
const automatic = { recovery: "automatic" };

describe("policyOf", () => {
  it("keeps stale data only with recovery off", () => {
    const expected = {
      onEmpty: "ignore",
      onStale: "wait",
      onUnusable: "none",
      mayHeal: false,
      asksPeers: false,
      mayWait: true,
    };
    assert.deepEqual(policyFor(several), expected);
    assert.deepEqual(policyFor({ ...several, recovery: "off" }), { ...expected, onStale: "keep" });
  });

  it("heals only a single member with automatic recovery, and otherwise rejoins if it can", () => {
    const cases = [
      [{ ...single, ...automatic }, "heal"],
      [{ ...single, ...automatic, ...auto }, "heal"],
      [{ ...single, recovery: "manual" }, "none"],
      [{ ...single, ...automatic, ...auto, backupTo: "" }, "heal"],
      [{ ...single, ...automatic, initialClusterState: "existing" }, "none"],
      [{ ...single, ...auto }, "rejoin"],
      [{ ...several, ...automatic, ...auto }, "rejoin"],
      [{ ...several, ...auto, recovery: "manual" }, "none"],
      [{ ...several, ...auto, recovery: "off" }, "none"],
      [{ sharedLog: "postgres://db" }, "rejoin"],
    ] as const;
    for (const [settings, expected] of cases)
      assert.equal(policyFor(settings).onUnusable, expected, JSON.stringify(settings));
  });

  it("asks the peers only with auto on Raft", () => {
    assert.equal(policyFor(auto).asksPeers, true);
    assert.equal(policyFor({ ...auto, sharedLog: "postgres://db" }).asksPeers, false);
  });
});
