import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { load, loadValid } from "./testing/load.ts";

const shadowed =
  "conflicting environment variable is shadowed by corresponding command-line flag (either unset environment variable or disable flag))";

describe("ETCD_ variables", () => {
  it("are logged individually", async () => {
    const { config, notices } = await loadValid({ env: { ETCD_NAME: "a", ETCD_MAX_WALS: "7" } });
    assert.deepEqual([config.name, config.maxWals, config.explicit], ["a", 7, ["max-wals", "name"]]);
    assert.deepEqual(
      notices.slice(0, 2).map(({ level, message, fields }) => [level, message, fields]),
      [
        [
          "info",
          "recognized and used environment variable",
          { "variable-name": "ETCD_MAX_WALS", "variable-value": "7" },
        ],
        [
          "info",
          "recognized and used environment variable",
          { "variable-name": "ETCD_NAME", "variable-value": "a" },
        ],
      ],
    );
  });

  it("fail startup if the flag is also on the command line, as in etcd", async () => {
    for (const value of ["a", "b", ""]) {
      const loaded = await load({ args: ["--name", "b"], env: { ETCD_NAME: value } });
      assert.equal(loaded.kind, "invalid");
      if (loaded.kind !== "invalid") return;
      assert.equal(loaded.exitStatus, 1);
      assert.deepEqual(loaded.notices.at(-1), {
        level: "fatal",
        message: shadowed,
        fields: { "environment-variable": "ETCD_NAME" },
      });
    }
  });

  it("are ignored if empty", async () => {
    const { config, notices } = await loadValid({ env: { ETCD_NAME: "", ETCD_LISTEN_CLIENT_URLS: "" } });
    assert.deepEqual([config.name, config.explicit], ["default", []]);
    assert.ok(!notices.some(({ message }) => message.includes("environment")));
  });

  it("are reported if unknown, with advice for removed ones", async () => {
    const env = { ETCD_NOPE: "a", ETCD_ENABLE_V2: "true", ETCDCTL_API: "3", PATH: "/bin" };
    const { notices } = await loadValid({ env });
    const unknown = notices.filter(({ message }) => message === "unrecognized environment variable");
    assert.deepEqual(
      unknown.map(({ level, fields }) => [level, fields]),
      [
        ["warn", { "environment-variable": "ETCD_NOPE=..." }],
        [
          "warn",
          { "environment-variable": "ETCD_ENABLE_V2=...", advice: "the v2 API was removed; remove it" },
        ],
      ],
    );
  });

  it("warn about ETCD_ROOT_PASSWORD without logging its value", async () => {
    const { notices } = await loadValid({ env: { ETCD_ROOT_PASSWORD: "hush" } });
    const fields = notices.find(({ message }) => message === "unrecognized environment variable")?.fields;
    assert.equal(fields?.["environment-variable"], "ETCD_ROOT_PASSWORD=...");
    assert.match(String(fields?.["advice"]), /^no password is set/);
  });

  it("cannot set --version", async () => {
    const { notices } = await loadValid({ env: { ETCD_VERSION: "3" } });
    assert.deepEqual(notices[0], {
      level: "warn",
      message: "cannot set special environment variable",
      fields: { key: "ETCD_VERSION", value: "3" },
    });
  });

  it("are logged without secrets", async () => {
    const env = { ETCD_DISCOVERY_PASSWORD: "hunter2", ETCD_DISCOVERY_USER: "me:hunter2" };
    const { config, notices } = await loadValid({ env });
    assert.equal(config.discoveryPassword, "hunter2");
    assert.ok(!JSON.stringify(notices).includes("hunter2"));
  });

  it("are accepted for ignored flags", async () => {
    const { notices } = await loadValid({ args: ["--vv", "--force=anything"], env: { ETCD_V: "1" } });
    assert.equal(notices[0]?.fields?.["variable-name"], "ETCD_V");
  });
});

describe("values", () => {
  it("accumulate for feature gates; otherwise the last one wins", async () => {
    const { config } = await loadValid({
      args: [
        "--feature-gates=PriorityRequest=true",
        "--name=a",
        "--name=b",
        "--feature-gates=LeaseCheckpoint=true,PriorityRequest=false",
      ],
    });
    assert.equal(config.name, "b");
    assert.deepEqual(
      [config.featureGates.PriorityRequest, config.featureGates.LeaseCheckpoint],
      [false, true],
    );
  });

  it("of AllAlpha and AllBeta do not override named gates", async () => {
    const { config } = await loadValid({
      args: ["--feature-gates=LeaseCheckpoint=true,AllAlpha=false,AllBeta=false,FastLeaseKeepAlive=true"],
    });
    assert.equal(config.featureGates.LeaseCheckpoint, true);
    assert.equal(config.featureGates.FastLeaseKeepAlive, true);
    assert.equal(config.featureGates.TxnModeWriteWithSharedBuffer, false);
  });

  it("keep the previous URLs if empty", async () => {
    const { config } = await loadValid({
      args: [
        "--listen-peer-urls=http://127.0.0.1:1",
        "--listen-peer-urls=",
        "--initial-advertise-peer-urls=",
      ],
    });
    assert.deepEqual(
      [config.listenPeerUrls, config.initialAdvertisePeerUrls].map((urls) => urls.map(({ href }) => href)),
      [["http://127.0.0.1:1"], ["http://localhost:2380"]],
    );
  });
});
