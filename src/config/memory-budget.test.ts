import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { configFromObject } from "./from-object.ts";
import { followMemoryBudget, memoryBudget } from "./memory-budget.ts";
import { loadInvalid, loadValid, loadYaml } from "./testing/load.ts";

const MiB = 1024 * 1024;

describe("--memory-limit", () => {
  it("accepts bytes, and binary and decimal units", async () => {
    const sizes = {
      "134217728": 128 * MiB,
      "128MiB": 128 * MiB,
      "0.25Gi": 256 * MiB,
      "500MB": 5e8,
      "1G": 1e9,
    };
    for (const [text, bytes] of Object.entries(sizes)) {
      assert.equal((await loadValid({ env: { ETCD_MEMORY_LIMIT: text } })).config.memoryLimitBytes, bytes);
      assert.equal((await loadYaml(`memory-limit: ${text}`)).config.memoryLimitBytes, bytes);
    }
  });

  it("rejects other text with an example", async () => {
    for (const text of ["", "MiB", "-1", "1.5", "128m", "128MiBs", "99999999TiB"]) {
      assert.match((await loadInvalid({ args: [`--memory-limit=${text}`] })).error, /such as "128MiB"/);
    }
  });

  it("rejects a limit that is too small for the runtime or for the largest request", async () => {
    assert.match((await loadInvalid({ args: ["--memory-limit=63MiB"] })).error, /at least 64MiB/);
    const args = ["--memory-limit=128MiB", `--max-request-bytes=${10 * MiB}`];
    assert.match((await loadInvalid({ args })).error, /at least 132MiB/);
  });
});

describe("memoryBudget", () => {
  it("prefers the flag to the system's memory", () => {
    const explicit = memoryBudget(configFromObject({ memoryLimitBytes: "200MiB" }), 8192 * MiB);
    assert.deepEqual(explicit, memoryBudget(configFromObject({}), 200 * MiB));
  });

  it("leaves 64 MiB of any limit to the runtime", () => {
    for (const limitMiB of [128, 256, 1024, 65_536]) {
      const {
        limitBytes,
        collectAboveBytes,
        mayCompile: _,
        // A threshold for an error, not a share.
        heldResponseBytes: _held,
        stateBytes: _state,
        importKeysMax: _keys,
        ...budgets
      } = memoryBudget(configFromObject({}), limitMiB * MiB);
      const totalBytes = Object.values(budgets).reduce((sum, bytes) => sum + bytes);
      assert.ok(totalBytes <= limitBytes - 64 * MiB, `${totalBytes} of ${limitBytes} bytes`);
      assert.ok(collectAboveBytes < limitBytes);
    }
  });

  it("disables the JIT below 96 MiB", () => {
    const budgets = [64, 95, 96].map((limitMiB) => memoryBudget(configFromObject({}), limitMiB * MiB));
    assert.deepEqual(
      budgets.map(({ mayCompile }) => mayCompile),
      [false, false, true],
    );
  });

  it("follows the system's memory, unless --memory-limit is set", () => {
    let systemBytes = 128 * MiB;
    const following = followMemoryBudget({ memoryLimitBytes: 0 }, () => systemBytes);
    const fixed = followMemoryBudget({ memoryLimitBytes: 200 * MiB }, () => systemBytes);
    const first = fixed();
    for (const limitMiB of [1024, 64]) {
      systemBytes = limitMiB * MiB;
      assert.deepEqual(following(), memoryBudget({ memoryLimitBytes: 0 }, systemBytes));
      assert.equal(following(), following());
      assert.equal(fixed(), first);
    }
  });

  it("uses the budgets of the smallest limit in a smaller cgroup", () => {
    const [tiny, smallest] = [16, 64].map((limitMiB) => memoryBudget(configFromObject({}), limitMiB * MiB));
    assert.deepEqual({ ...tiny, limitBytes: 0 }, { ...smallest, limitBytes: 0 });
  });
});
