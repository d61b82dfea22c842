/** Flags, variables and keys that etclite does not use: which cause a warning, and which prevent a start. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { checkIgnoredSettings } from "./ignored-settings.ts";
import { type LoadInput, loadInvalid, loadInvalidYaml, loadValid } from "./testing/load.ts";

const file = (text: string): LoadInput => ({ args: ["--config-file=c.yml"], files: { "c.yml": text } });
const textsOf = async (given: LoadInput) =>
  (await loadValid(given)).config.ignoredSettings.map(({ text }) => text);

describe("a member without data", () => {
  const cluster = "default=http://localhost:2380,b=http://b:2380";

  it("rejects an ignored setting that decides its cluster, its role or its directory", async () => {
    const cases: [LoadInput, RegExp][] = [
      [file("name: a\ndiscovery: http://d/token"), /c\.yml:2:1: "discovery" .*use --initial-cluster/],
      [{ args: ["--discovery", "http://d/token"] }, /--discovery is not/],
      [{ env: { ETCD_NAME: "a", ETCD_DISCOVERY: "http://d/token" } }, /ETCD_DISCOVERY has no effect/],
      [file("proxy: on"), /"proxy"/],
      [{ args: ["--proxy=readonly", `--initial-cluster=${cluster}`] }, /--proxy/],
      [{ env: { ETCD_PROXY: "on" } }, /ETCD_PROXY/],
      [file(`initial_cluster: ${cluster}`), /did you mean "initial-cluster"/],
      [file("discovery-endpoints: [d]"), /did you mean "discovery-config.client.endpoints"/],
      [file("initial-cluster-stat: existing"), /did you mean "initial-cluster-state"/],
      [file(`ETCD_INITIAL_CLUSTER: ${cluster}`), /did you mean "initial-cluster"/],
      [file("dataDir: /d"), /did you mean "data-dir"/],
      [file("shared-logs: postgres://h/d"), /did you mean "shared-log"/],
      [{ env: { ETCD_INITAL_CLUSTER: cluster } }, /did you mean ETCD_INITIAL_CLUSTER\?/],
      [{ env: { ETCD_WALDIR: "/w" } }, /did you mean ETCD_WAL_DIR\?/],
    ];
    for (const [given, message] of cases) {
      const { config } = await loadValid(given);
      assert.throws(() => checkIgnoredSettings(config), message, JSON.stringify(given));
    }
  });

  it("accepts one that is off, overridden or about something else", async () => {
    const cases: LoadInput[] = [
      file("discovery: ''\nproxy: 'off'\nproxy-failure-wait: 5000\ndiscovery-proxy: http://p"),
      file(`discovery: http://d/token\ninitial-cluster: ${cluster}`),
      file("initial-cluster-stat: new"),
      file("datadir: /d\ndata-dir: /e"),
      file("advertise-peer-urls: http://a:2380\nlog-dir: /l"),
      { args: ["--proxy", "off", "--discovery=", "--enable-v2", "--discovery-fallback=proxy"] },
      { env: { ETCD_PROXY: "http://squid:3128" } },
      { env: { ETCD_INITIAL_CLUSTER_SIZE: "3", ETCD_DISCOVERY_PORT: "tcp://10.0.0.1:2379" } },
    ];
    for (const given of cases) checkIgnoredSettings((await loadValid(given)).config);
  });
});

describe("an unknown key", () => {
  it("is reported with its line and a suggestion", async () => {
    assert.deepEqual(await textsOf(file("port: 5\nheartbeat-intervall: 1\nsocket-reuse-port: true")), [
      'c.yml:1:1: unknown key "port"',
      'c.yml:2:1: unknown key "heartbeat-intervall"; did you mean "heartbeat-interval"?',
      'c.yml:3:1: unknown key "socket-reuse-port"; did you mean "socket-options.reuse-port"?',
    ]);
  });

  it("is an error if it requests protection that no accepted key provides", async () => {
    for (const text of [
      "client-cert-auth: true",
      "ca-file: a",
      "client-transport-security: { cert-fiel: a }",
      "client-transport-securty: { trusted-ca-file: a }",
      "peer-transport-security: { cert-allowed-cn: a }",
      "peer-transport-security: { trusted-ca: a }\nclient-transport-security: { trusted-ca-file: a }",
      "enable-auth: true",
      "backup_to: /b",
      "backup: { to: /b }",
      "witnes: https://w/site",
    ])
      assert.match((await loadInvalidYaml(text)).error, /^c\.yml:1:\d+: unknown key .*protection/, text);
  });

  it("that names a CA file is traced to the section that it was meant for", async () => {
    for (const text of [
      "ETCD_TRUSTED_CA_FILE: a",
      "client-transport-security: { cacert: a }",
      "client-transport-security: { ca-cert-file: a }",
      "client-transport-security: { client-ca-file: a }",
    ])
      assert.match(
        (await loadInvalidYaml(text)).error,
        /mean "client-transport-security.trusted-ca-file"/,
        text,
      );
  });

  it("is not reported if it only holds an anchor that a known section uses", async () => {
    const anchor = "x-tls: &tls { cert-file: a, key-file: b }\n";
    assert.deepEqual(await textsOf(file(`${anchor}peer-transport-security: { <<: *tls }`)), []);
    assert.match((await loadInvalidYaml(anchor)).error, /unknown key "x-tls.cert-file"/);
  });

  it("is shown without a value that has run into it", async () => {
    const texts = await textsOf(file("login: {password:hunter2}"));
    assert.equal(texts.length, 1);
    assert.doesNotMatch(texts[0]!, /hunter2/);
  });

  it("is a warning if it is off, or if an accepted key provides the protection", async () => {
    for (const text of [
      "client-cert-auth: false",
      "ca-file: a\nclient-transport-security: { trusted-ca-file: a }",
      "client-cert-auth: true\nclient-transport-security: { trusted-ca-file: a }",
      "insecure-skip-verify: true",
    ])
      assert.equal((await textsOf(file(text))).length, 1, text);
  });
});

describe("a variable", () => {
  it("for tuning is ignored if its value is malformed or out of range", async () => {
    const { config: defaults } = await loadValid({});
    for (const limit of ["512m", "512"]) {
      const env = { ETCD_BACKUP_RETENTION: "5", ETCD_MEMORY_LIMIT: limit, ETCD_BACKUP_KEEP: "7" };
      const { config } = await loadValid({ env });
      assert.deepEqual(
        [config.backupRetentionMs, config.memoryLimitBytes, config.backupKeep],
        [defaults.backupRetentionMs, defaults.memoryLimitBytes, 7],
      );
      const names = config.ignoredSettings.map(({ text }) => text.split(" ")[0]);
      assert.deepEqual(names.sort(), ["ETCD_BACKUP_RETENTION", "ETCD_MEMORY_LIMIT"]);
    }
  });

  it("of etcd, or for security, must be valid", async () => {
    for (const name of ["ETCD_MAX_WALS", "ETCD_ENABLE_AUTHORIZATION", "ETCD_ENABLE_CONSOLE"])
      assert.match((await loadInvalid({ env: { [name]: "nope" } })).error, /^invalid value "nope"/);
  });

  it("that resembles no setting is only logged", async () =>
    assert.deepEqual(await textsOf({ env: { ETCD_SERVICE_HOST: "10.0.0.1" } }), []));
});

describe("an invalid value", () => {
  it("is ignored in a variable or key that some etcd does not read", async () => {
    const cases: [LoadInput, RegExp][] = [
      [{ env: { ETCD_LOG_FORMAT: "text" } }, /^ETCD_LOG_FORMAT is ignored.*unknown log format: text/],
      [{ env: { ETCD_WITNESS: "false" } }, /^ETCD_WITNESS is ignored/],
      [{ env: { ETCD_MAX_LEARNERS: "many" } }, /^ETCD_MAX_LEARNERS is ignored/],
      [{ env: { ETCD_EXPERIMENTAL_COMPACT_HASH_CHECK_TIME: "0s" } }, /^ETCD_EXPERIMENTAL_\w+ is ignored/],
      [file("name: a\nmemory-limit: 512m"), /^c\.yml:2:15: "memory-limit" is ignored/],
      [file("memory-limit: 512"), /^c\.yml:1:15: memory-limit is ignored.*at least/],
      [file("experimental-compact-hash-check-time: 0"), /^c\.yml:1:39: .* is ignored.*must be >0/],
      [file("backup-retention: five"), /"backup-retention" is ignored/],
      [file("witness: no"), /"witness" is ignored/],
    ];
    const { config: defaults } = await loadValid({});
    for (const [given, message] of cases) {
      const { config } = await loadValid(given);
      assert.match(config.ignoredSettings.map(({ text }) => text).join("\n"), message);
      for (const field of ["memoryLimitBytes", "compactHashCheckTimeMs", "witness", "logFormat"] as const)
        assert.equal(config[field], defaults[field]);
    }
  });

  it("of recovery is an error without a backup too, because the default may replace data", async () => {
    for (const given of [file("recovery: false"), { env: { ETCD_RECOVERY: "wait" } }])
      assert.match((await loadInvalid(given)).error, /recovery/i);
  });

  it("is an error in a flag, in a setting that is switched on, and in the retention of a backup", async () => {
    const cases: [LoadInput, RegExp][] = [
      [{ args: ["--log-format=text"] }, /unknown log format: text, supported values json, console/],
      [
        { args: ["--compact-hash-check-time=0s"], env: { ETCD_EXPERIMENTAL_COMPACT_HASH_CHECK_TIME: "1m" } },
        /must be >0/,
      ],
      [{ env: { ETCD_WITNESS: "true" } }, /--witness/],
      [{ env: { ETCD_BACKUP_RETENTION: "365", ETCD_BACKUP_TO: "/b" } }, /ETCD_BACKUP_RETENTION/],
      [{ args: ["--backup-to=/b"], env: { ETCD_BACKUP_RETENTION: "365" } }, /ETCD_BACKUP_RETENTION/],
      [{ args: ["--backup-to=/b"], env: { ETCD_BACKUP_RETENTION: "-1h" } }, /must not be negative/],
      [file("backup-retention: a year\nbackup-to: /b"), /^c\.yml:1:19: backup-retention/],
      [{ env: { ETCD_STORAGE_BACKEND: "memory", ETCD_BACKUP_TO: "/b" } }, /requires a WAL/],
    ];
    for (const [given, message] of cases) assert.match((await loadInvalid(given)).error, message);
  });
});

it("log-output has an effect only as a flag", async () => {
  for (const given of [file("log-output: /no/log"), { env: { ETCD_LOG_OUTPUT: "/no/log" } }]) {
    assert.deepEqual((await loadValid(given)).config.logging.outputs, ["stderr"]);
    assert.match((await textsOf(given)).join(), /did you mean .*log.outputs/i);
  }

  assert.deepEqual((await loadValid({ args: ["--log-output=stdout"] })).config.logging.outputs, ["stdout"]);
});
