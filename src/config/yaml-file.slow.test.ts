import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { exampleFile } from "../../scripts/settings-reference.ts";
import { entries } from "./config.ts";
import { load, loadInvalidYaml, loadValid, loadYaml, warnings } from "./testing/load.ts";

const error = async (text: string) => (await loadInvalidYaml(text)).error;

describe("a configuration file", () => {
  it("loads a typical configuration", async () => {
    const { config } = await loadYaml(`
name: 'node1'
data-dir: '/var/lib/etcd'
listen-client-urls: 'http://localhost:2379'
advertise-client-urls: 'http://localhost:2379'
listen-peer-urls: 'http://localhost:2380'
initial-advertise-peer-urls: 'http://localhost:2380'
initial-cluster: 'node1=http://localhost:2380'
initial-cluster-token: 'etcd-cluster'
initial-cluster-state: 'new'
auto-compaction-mode: 'periodic'
auto-compaction-retention: '1h'
`);
    assert.equal(config.name, "node1");
    assert.equal(config.dataDir, "/var/lib/etcd");
    assert.equal(config.initialCluster, "node1=http://localhost:2380");
    assert.deepEqual(config.autoCompaction, { mode: "periodic", retentionMs: 3_600_000 });
  });

  it("loads the keys of etcd's sample file", async () => {
    const { config, notices } = await loadYaml(`
name: 'default'
data-dir:
wal-dir:
cors:
discovery:
discovery-fallback: 'proxy'
discovery-proxy:
discovery-srv:
initial-cluster:
strict-reconfig-check: false
enable-pprof: true
client-transport-security:
  cert-file:
  client-cert-auth: false
  auto-tls: false
peer-transport-security:
  allowed-cn:
  allowed-hostname:
self-signed-cert-validity: 1
log-level: debug
logger: zap
log-outputs: [stderr]
force-new-cluster: false
auto-compaction-mode: periodic
auto-compaction-retention: "1"
cipher-suites: [
  TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,
  TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384
]
tls-min-version: 'TLS1.2'
tls-max-version: 'TLS1.3'
`);
    assert.deepEqual(config.autoCompaction, { mode: "periodic", retentionMs: 3_600_000 });
    assert.equal(config.cipherSuites.length, 2);
    assert.deepEqual(config.logging, { level: "debug", format: "json", outputs: ["stderr"] });
    assert.ok(warnings(notices).includes("discovery-fallback has no effect: only 'exit' is supported"));
    assert.ok(
      !warnings(notices).some((line) => line.includes('"discovery"')),
      "an empty key produces no warning",
    );
  });

  it("may be JSON, or empty", async () => {
    assert.equal((await loadYaml('{"name": "x", "pre-vote": false}')).config.preVote, false);
    for (const text of ["", "# nothing\n", "---\n", "~"]) {
      assert.equal((await loadYaml(text)).config.name, "default", JSON.stringify(text));
    }
  });

  it("with all defaults is equivalent to no file", async () => {
    const {
      explicit: _a,
      configFile: _b,
      locations: _p,
      ...fromFile
    } = (await loadYaml(exampleFile())).config;
    const { explicit: _c, configFile: _d, locations: _q, ...fromNothing } = (await loadValid({})).config;
    assert.deepEqual(fromFile, fromNothing);
    const { config } = await loadYaml(exampleFile());
    const withKeys = entries.filter(([, { yaml }]) => yaml !== undefined).map(([, { flag }]) => flag);
    assert.deepEqual(config.explicit, withKeys.sort());
  });
});

describe("unquoted scalars", () => {
  // Expected values were observed by running etcd 3.7.4.
  it("are booleans as in YAML 1.1", async () => {
    for (const word of ["y", "on", "TRUE", "yes", '!!bool "true"']) {
      assert.equal((await loadYaml(`force-new-cluster: ${word}`)).config.forceNewCluster, true, word);
    }
    for (const word of ["n", "Off", "No", "false"]) {
      assert.equal((await loadYaml(`pre-vote: ${word}`)).config.preVote, false, word);
    }
    for (const word of ["~", "null", ""]) {
      assert.equal((await loadYaml(`pre-vote: ${word}`)).config.preVote, true, word);
    }
    assert.equal(
      await error("pre-vote: tRUE"),
      'c.yml:1:11: pre-vote: expected true or false, found the string "tRUE"',
    );
  });

  it("are numbers as in Go", async () => {
    const cases: [string, number][] = [
      ["0o17", 15],
      ["017", 15],
      ["0x1F", 31],
      ["1_00", 100],
      ["+5", 5],
      ['!!int "5"', 5],
      ["5.0", 5],
      ["1e2", 100],
    ];
    for (const [word, value] of cases) {
      assert.equal((await loadYaml(`heartbeat-interval: ${word}`)).config.heartbeatIntervalMs, value, word);
    }
    const wanted =
      'c.yml:1:21: heartbeat-interval: expected an integer, 0 or more, or a duration in whole milliseconds such as "2s", found';
    assert.equal(await error("heartbeat-interval: .inf"), `${wanted} the number .inf`);
    assert.equal(await error("heartbeat-interval: 12:30"), `${wanted} the string "12:30"`);
    assert.equal(await error("heartbeat-interval: 1.5"), `${wanted} the number 1.5`);
  });

  it("remain strings if they look like dates or paths", async () => {
    for (const word of ["2020-01-01", "/root", "=", "1:30", "<<", "a b"]) {
      assert.equal((await loadYaml(`initial-cluster-token: ${word}`)).config.initialClusterToken, word);
    }
    assert.equal((await loadYaml("initial-cluster-token: !!str 5")).config.initialClusterToken, "5");
  });

  it("produce a hint to add quotes if a string is expected", async () => {
    assert.equal(
      await error("name: 5"),
      "c.yml:1:7: name: expected a string, found the number 5; put it in quotes: '5'",
    );
    assert.equal(
      await error("initial-cluster-token: yes"),
      "c.yml:1:24: initial-cluster-token: expected a string, found the boolean yes; put it in quotes: 'yes'",
    );
  });
});

describe("values", () => {
  it("turn automatic compaction off if its mode is empty, as in etcd 3.5", async () => {
    const { config, notices } = await loadYaml("auto-compaction-mode: ''\nauto-compaction-retention: '1'");
    assert.equal(config.autoCompaction, undefined);
    assert.ok(notices.some(({ message }) => message.includes("automatic compaction is off")));
  });

  it("of durations are nanoseconds or Go duration strings", async () => {
    assert.equal((await loadYaml("corrupt-check-time: 5000000000")).config.corruptCheckTimeMs, 5_000);
    assert.equal((await loadYaml("corrupt-check-time: 1h30m")).config.corruptCheckTimeMs, 5_400_000);
    assert.equal(
      await error("grpc-keepalive-timeout: 5y"),
      'c.yml:1:25: grpc-keepalive-timeout: time: unknown unit "y" in duration "5y"',
    );
    assert.match(await error("grpc-keepalive-timeout: 1.5"), /expected a duration.*, found the number 1\.5$/);
  });

  it("of lists are sequences or comma-separated strings", async () => {
    assert.deepEqual((await loadYaml("log-outputs: stderr")).config.logOutputs, ["stderr"]);
    assert.deepEqual((await loadYaml("log-outputs: [b, a]")).config.logOutputs, ["a", "b"]);
    assert.deepEqual((await loadYaml("log-outputs: []")).config.logging.outputs, ["stderr"]);
    const urls = (await loadYaml("listen-client-urls:\n- http://127.0.0.1:2\n- http://127.0.0.1:1")).config;
    assert.deepEqual(
      urls.listenClientUrls.map(({ port }) => port),
      [1, 2],
    );
    assert.match(
      await error("log-outputs: [a, 5]"),
      /^c\.yml:1:14: log-outputs: expected a list of strings, found the number 5$/,
    );
    assert.match(await error("log-outputs: [a, y]"), /found the boolean y$/);
    assert.match(await error("name: [a]"), /^c\.yml:1:7: name: expected a string, found a list$/);
  });

  it("of URLs are validated", async () => {
    assert.equal(
      await error("name: a\nlisten-client-urls: http://x"),
      'c.yml:2:21: listen-client-urls: URL address does not have the form "host:port": http://x',
    );
  });

  it("keep the default if empty, where etcd does", async () => {
    const { config } = await loadYaml(
      'listen-client-urls: ""\nlisten-peer-urls:\ncors: ""\ninitial-cluster-state: ""\nself-signed-cert-validity: 0',
    );
    assert.equal(config.listenClientUrls[0]?.port, 2379);
    assert.equal(config.listenPeerUrls[0]?.port, 2380);
    assert.equal(config.initialClusterState, "new");
    assert.equal(config.selfSignedCertValidityYears, 1);
  });

  it("are rejected if out of range", async () => {
    assert.match(await error("snapshot-count: 18446744073709551616"), /expected an integer, 0 or more/);
    assert.match(await error("max-concurrent-streams: 4294967296"), /at most 4294967295$/);
    assert.match(
      await error("heartbeat-interval: -1"),
      /expected an integer, 0 or more, or a duration in whole milliseconds such as "2s"$/,
    );
    assert.match(await error("heartbeat-interval: '100'"), /found the string "100"$/);
    assert.equal((await loadYaml("snapshot-count: 18446744073709551615")).config.snapshotCount, 2 ** 53 - 1);
  });

  it("may be a bare number for the retention", async () => {
    const { config } = await loadYaml("auto-compaction-mode: revision\nauto-compaction-retention: 1000");
    assert.deepEqual(config.autoCompaction, { mode: "revision", retentionRevisions: 1_000 });
  });
});

describe("sections", () => {
  it("set options through nested keys", async () => {
    const { config } = await loadYaml(`
client-transport-security: {cert-file: a, client-cert-auth: true}
peer-transport-security:
  cert-file: b
  allowed-cn: [x, z]
discovery-config:
  token: t
  client:
    endpoints: [e]
    dial-timeout: 1000000000
    max-recv-bytes: 5
    secure: {insecure-transport: false, cacert: c}
    auth: {username: u, password: p}
socket-options: {reuse-port: true}
`);
    assert.deepEqual([config.certFile, config.clientCertAuth, config.peerCertFile], ["a", true, "b"]);
    assert.deepEqual(config.peerCertAllowedCn, ["x", "z"]);
    assert.deepEqual([config.discoveryToken, config.discoveryEndpoints], ["t", ["e"]]);
    assert.deepEqual([config.discoveryDialTimeoutMs, config.discoveryInsecureTransport], [1_000, false]);
    assert.deepEqual([config.discoveryUser, config.discoveryPassword], ["u", "p"]);
    assert.deepEqual([config.socketReusePort, config.initialCluster], [true, ""]);
  });

  it("may be empty but not scalar", async () => {
    await loadYaml("peer-transport-security:\nclient-transport-security: {}");
    assert.equal(
      await error("client-transport-security: x"),
      'c.yml:1:28: client-transport-security: expected a section with nested keys, found the string "x"',
    );
  });

  it("may come from an anchor", async () => {
    const { config } = await loadYaml(
      "client-transport-security: &tls {cert-file: a, auto-tls: true}\npeer-transport-security:\n  <<: *tls\n  cert-file: b",
    );
    assert.deepEqual([config.peerCertFile, config.peerAutoTls, config.certFile], ["b", true, "a"]);
  });
});

describe("keys", () => {
  it("are all reported if several are invalid", async () => {
    assert.equal(
      await error("name: b\npre-vote: 1\nmax-wals: x"),
      "c.yml:2:11: pre-vote: expected true or false, found the number 1; " +
        'c.yml:3:11: max-wals: expected an integer, 0 or more, found the string "x"',
    );
    const many = Array.from({ length: 13 }, (_, i) => `zzz${i}-tls: 1`).join("\n");
    assert.match(await error(many), /zzz9-tls"[^;]*; and 3 more$/);
  });

  it("are ignored with a warning if removed without a replacement", async () => {
    const { notices } = await loadYaml("enable-v2: true");
    assert.equal(
      warnings(notices)[0],
      '"enable-v2" is not in etcd 3.7 and has no effect: the v2 API was removed; remove it',
    );
  });

  it("are case-insensitive, as in Go", async () => {
    assert.equal((await loadYaml("Name: bb")).config.name, "bb");
  });

  it("produce a warning if duplicated, and the last one wins", async () => {
    const { config, notices } = await loadYaml("name: a\nname: b");
    assert.equal(config.name, "b");
    assert.deepEqual(notices.find(({ message }) => message.includes("duplicate key"))?.fields, {
      at: "c.yml:2:1",
    });
  });
});

describe("initial-cluster-state", () => {
  it("rejects standby and recommends a learner", async () => {
    const { status, error: why } = await loadInvalidYaml("initial-cluster-state: standby");
    assert.equal(status, 1);
    assert.match(
      why,
      /^c\.yml:1:24: initial-cluster-state: expected "new" or "existing" or "auto"; .*learner/,
    );
  });
});

describe("syntax that etcd accepts beyond YAML 1.2", () => {
  // Each form was compared with etcd 3.7.5.
  it("keeps its meaning and the line numbers", async () => {
    const cases: [string, string][] = [
      ["name: 'a#b'#c", "a#b"],
      ['name: "a"#c', "a"],
      ["name: |-#c\n  a", "a"],
      ["name: 'a\nb\n\nc'", "a b\nc"],
      ['name: "a\\\'b"', "a'b"],
      ["max-wals: 5\rname: a", "a"],
      ["log-outputs: [#c\nstderr,#c\nstdout\n]#c\nname: a", "a"],
      ["socket-options: {\nreuse-port: true\n}\nname: a", "a"],
    ];
    for (const [text, name] of cases) {
      const { config } = await loadYaml(`${text}\nport: 1`);
      const line = text.split(/[\r\n]/).length + 1;
      assert.equal(config.name, name, text);
      assert.equal(config.ignoredSettings[0]?.text, `c.yml:${line}:1: unknown key "port"`, text);
    }
  });

  it("includes an IPv4 address in brackets", async () => {
    const { config } = await loadYaml("listen-client-urls: http://[127.0.0.1]:1");
    assert.equal(config.listenClientUrls[0]?.href, "http://127.0.0.1:1");
  });

  it("excludes indentation that makes etcd drop the rest of the file", async () =>
    assert.match(await error("  name: a\ndata-dir: d"), /^c\.yml:2:1: /));
});

describe("malformed YAML", () => {
  it("is rejected with its location", async () => {
    for (const text of ["a: [\nb", "\ta: b", 'name: "a', "name: *nowhere"]) {
      assert.match(await error(text), /^c\.yml:\d+:\d+: ./, JSON.stringify(text));
    }
    assert.match(await error("- a"), /^c\.yml:1:1: expected a map of keys to values, found a list$/);
    assert.match(await error("a"), /^c\.yml:1:1: expected a map of keys to values, found a string$/);
    assert.match(await error("? [a]\n: 5"), /a key must be a string$/);
  });

  it("cannot exhaust memory", async () => {
    const levels = Array.from({ length: 12 }, (_, i) => `z${i + 1}: &a${i + 1} [${`*a${i},`.repeat(9)}]`);
    assert.match(await error(`z0: &a0 [x]\n${levels.join("\n")}`), /more than 10000 values/);
    assert.match(await error(`a: [${"x,".repeat(100_000)}]`), /^c\.yml:1:1: more than 10000 values/);
    assert.match(await error("a: &a [*a]"), /values are nested more than 50 levels deep$/);
  });

  it("cannot overflow the stack", async () => {
    assert.match(await error("- ".repeat(60)), /values are nested more than 50 levels deep$/);
    assert.match(await error("- ".repeat(300)), /^c\.yml:1:1: values are nested more than 50 levels deep$/);
    for (const end of ["", "\n- a"]) {
      const text = "- ".repeat(50_000) + end;
      assert.match(await error(text), /^c\.yml:\d+:\d+: values are nested more than 50 levels deep$/, end);
    }
  });

  it("is read only to the end of the first document", async () => {
    const { config, notices } = await loadYaml("name: a\n---\nname: b");
    assert.equal(config.name, "a");
    assert.ok(warnings(notices).includes("only the first document in the file is used"));
  });
});

describe("with a configuration file", () => {
  const files = { "c.yml": "name: fromfile" };

  it("flags and variables are ignored and listed in one warning", async () => {
    const env = { ETCD_NAME: "x", ETCD_MAX_WALS: "nonsense", ETCD_DATA_DIR: "", OTHER: "1" };
    const args = ["--config-file", "c.yml", "--name", "y", "--pre-vote=false"];
    const { config, notices } = await loadValid({ args, env, files });
    assert.deepEqual([config.name, config.preVote, config.configFile], ["fromfile", true, "c.yml"]);
    const ignored = notices.filter(({ message }) => message.includes("ignored because"));
    assert.deepEqual(
      ignored.map(({ fields }) => fields),
      [
        {
          path: "c.yml",
          flags: ["--name", "--pre-vote"],
          "environment-variables": ["ETCD_MAX_WALS", "ETCD_NAME"],
        },
      ],
    );
  });

  it("there is no warning if no flags or variables are set", async () => {
    const { notices } = await loadValid({ args: ["--config-file=c.yml"], files });
    assert.ok(!notices.some(({ message }) => message.includes("ignored because")));
    assert.equal(
      notices[0]?.message,
      "loaded server configuration, other configuration command line flags and environment variables will be ignored if provided",
    );
  });

  it("the path may come from the environment, and the flag takes precedence", async () => {
    const env = { ETCD_CONFIG_FILE: "c.yml" };
    assert.equal((await loadValid({ env, files })).config.name, "fromfile");
    const other = { ...files, "d.yml": "name: other" };
    const { config } = await loadValid({ args: ["--config-file", "d.yml"], env, files: other });
    assert.equal(config.name, "other");
    const missing = await load({ env: { ETCD_CONFIG_FILE: "nowhere" }, files });
    assert.equal(missing.kind, "invalid");
  });

  it("an invalid flag still exits with status 2", async () => {
    const loaded = await load({ args: ["--config-file", "c.yml", "--max-wals", "x"], files });
    assert.equal(loaded.kind, "usage");
  });
});
