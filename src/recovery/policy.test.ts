import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { configFromObject } from "../config/from-object.ts";
import { policyOf } from "./policy.ts";

const policyFor = (settings: object) => policyOf({ ...configFromObject({}), ...settings });
const single = { backupTo: "backups", initialCluster: "a=http://a:2380" };
const several = { backupTo: "backups", initialCluster: "a=http://a:2380,b=http://b:2380" };
const auto = { initialClusterState: "auto" };
const restore = { backupOnEmpty: "restore" };

describe("policyOf", () => {
  it("keeps stale data only with an explicit ignore", () => {
    const expected = {
      onEmpty: "ignore",
      onStale: "wait",
      onUnusable: "none",
      asksPeers: false,
      mayWait: true,
    };
    assert.deepEqual(policyFor(several), expected);
    assert.deepEqual(policyFor({ ...several, backupOnEmpty: "ignore" }), { ...expected, onStale: "keep" });
  });

  it("heals only a single member with an explicit restore, and otherwise rejoins if it can", () => {
    const cases = [
      [{ ...single, ...restore }, "heal"],
      [{ ...single, ...restore, ...auto }, "heal"],
      [{ ...single, ...restore, replaceCorruptData: false }, "none"],
      [{ ...single, ...restore, initialClusterState: "existing" }, "none"],
      [{ ...single, ...auto }, "rejoin"],
      [{ ...several, ...restore, ...auto }, "rejoin"],
      [{ ...several, ...auto, replaceCorruptData: false }, "none"],
      [{ sharedLog: "postgres://db", replaceCorruptData: false }, "rejoin"],
    ] as const;
    for (const [settings, expected] of cases)
      assert.equal(policyFor(settings).onUnusable, expected, JSON.stringify(settings));
  });

  it("asks the peers only with auto on Raft", () => {
    assert.equal(policyFor(auto).asksPeers, true);
    assert.equal(policyFor({ ...auto, sharedLog: "postgres://db" }).asksPeers, false);
  });
});
