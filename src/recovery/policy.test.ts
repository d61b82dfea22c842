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
  it("leaves the process of an embedded server to its application", () => {
    assert.equal(policyFor({ library: true }).ownsProcess, false);
  });

  it("keeps stale data only with recovery off", () => {
    const expected = {
      onEmpty: "ignore",
      onStale: "wait",
      mayRepair: true,
      mayLose: false,
      mayRejoin: false,
      isListedAlone: false,
      asksPeers: false,
      mayWait: true,
      ownsProcess: true,
    };
    assert.deepEqual(policyFor(several), expected);
    assert.deepEqual(policyFor({ ...several, recovery: "off" }), {
      ...expected,
      onStale: "keep",
      mayRepair: false,
    });
  });

  it("repairs by default, and gives up writes or the member's ID only on request", () => {
    const cases = [
      [single, "repair"],
      [{ ...single, ...automatic }, "repair lose"],
      [{ ...single, ...automatic, ...auto }, "repair lose rejoin"],
      [{ ...single, recovery: "manual" }, ""],
      [{ ...single, storageBackend: "memory" }, ""],
      [{ ...single, ...automatic, storageBackend: "memory" }, ""],
      [{ ...single, ...automatic, ...auto, storageBackend: "memory" }, "rejoin"],
      [{ ...single, ...automatic, initialClusterState: "existing" }, "repair"],
      [{ ...single, ...auto }, "repair rejoin"],
      [{ ...several, ...auto, recovery: "manual" }, ""],
      [{ ...several, ...auto, recovery: "off" }, ""],
      [{ sharedLog: "postgres://db" }, "rejoin"],
      [{ sharedLog: "postgres://db", recovery: "manual" }, "rejoin"],
    ] as const;
    for (const [settings, expected] of cases) {
      const { mayRepair, mayLose, mayRejoin } = policyFor(settings);
      const permitted = [mayRepair && "repair", mayLose && "lose", mayRejoin && "rejoin"].filter(Boolean);
      assert.equal(permitted.join(" "), expected, JSON.stringify(settings));
    }
  });

  it("restores the backup into an empty directory only on request, and only if there is one", () => {
    const cases = [
      [single, "wait"],
      [{ ...single, ...automatic }, "restore"],
      [{ ...single, ...auto }, "restore"],
      [{ ...single, recovery: "off" }, "ignore"],
      [{ ...single, ...automatic, backupTo: "" }, "ignore"],
    ] as const;
    for (const [settings, expected] of cases)
      assert.equal(policyFor(settings).onEmpty, expected, JSON.stringify(settings));
  });

  it("asks the peers only with auto on Raft", () => {
    assert.equal(policyFor(auto).asksPeers, true);
    assert.equal(policyFor({ ...auto, sharedLog: "postgres://db" }).asksPeers, false);
  });
});
