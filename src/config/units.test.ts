import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { entries } from "./config.ts";
import { configFromObject } from "./from-object.ts";
import { loadInvalid, loadInvalidYaml, loadValid, loadYaml } from "./testing/load.ts";

describe("sizes and durations with a unit", () => {
  const cases = [
    ["quota-backend-bytes", "8GiB", "quotaBackendBytes", 8 * 2 ** 30],
    ["max-request-bytes", "1.5MB", "maxRequestBytes", 1_500_000],
    ["bootstrap-defrag-threshold-megabytes", "1GB", "bootstrapDefragThresholdMegabytes", 954],
    ["election-timeout", "2.5s", "electionTimeoutMs", 2500],
    ["auth-token-ttl", "1d12h", "authTokenTtlSeconds", 129_600],
    ["grpc-keepalive-interval", "7d", "grpcKeepaliveIntervalMs", 604_800_000],
    ["auto-compaction-retention", "7d", "autoCompaction", { mode: "periodic", retentionMs: 604_800_000 }],
    // These are integers in Go, although they look like sizes.
    ["quota-backend-bytes", "0x1B", "quotaBackendBytes", 27],
    ["quota-backend-bytes", "010", "quotaBackendBytes", 8],
  ] as const;
  for (const [flag, text, field, expected] of cases) {
    it(`${flag} takes ${text} as a flag, as a variable and in a file`, async () => {
      const variable = `ETCD_${flag.toUpperCase().replaceAll("-", "_")}`;
      assert.deepEqual((await loadValid({ args: [`--${flag}=${text}`] })).config[field], expected);
      assert.deepEqual((await loadValid({ env: { [variable]: text } })).config[field], expected);
      assert.deepEqual((await loadYaml(`${flag}: ${text}`)).config[field], expected);
    });
  }

  it("are accepted by an embedded server", () => {
    const config = configFromObject({ quotaBackendBytes: "8GiB", grpcKeepaliveIntervalMs: "1d" });
    assert.deepEqual([config.quotaBackendBytes, config.grpcKeepaliveIntervalMs], [8 * 2 ** 30, 86_400_000]);
  });

  it("are rejected if they do not fit the setting", async () => {
    for (const arg of [
      "--max-txn-ops=1k",
      "--quota-backend-bytes=7d",
      "--quota-backend-bytes=08",
      "--auth-token-ttl=1500ms",
      "--auth-token-ttl=-1s",
      "--audit-log-maxsize=8000TiB",
    ]) {
      assert.equal((await loadInvalid({ args: [arg] })).status, 2, arg);
    }
    assert.match((await loadInvalidYaml("quota-backend-bytes: 8 gigs")).error, /or a size such as "8GiB"/);
    assert.match((await loadInvalidYaml("auth-token-ttl: 1500ms")).error, /or a duration in whole seconds/);
  });

  it("are accepted by every integer setting whose name has a unit", () => {
    for (const [field, { kind }] of entries) {
      if (kind.type !== "integer") continue;
      assert.equal(kind.unit !== undefined, /(?:[bB]ytes|Ms|Seconds|Days|Years)$/.test(field), field);
    }
  });
});
