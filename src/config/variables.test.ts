// biome-ignore-all lint/suspicious/noTemplateCurlyInString: these strings are configuration files.
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { Prng } from "../lib/testing/prng.ts";
import { type ConfigSources, loadConfig } from "./load.ts";
import { escapeReferences, expand } from "./variables.ts";

async function load(text: string, env: Record<string, string>, more: Partial<ConfigSources> = {}) {
  const loaded = await loadConfig({ args: ["--config-file=c.yml"], env, readFile: () => text, ...more });
  assert.ok("notices" in loaded);
  const config = loaded.kind === "config" ? loaded.config : undefined;
  return { config, messages: JSON.stringify(loaded.notices) };
}

async function configOf(...args: Parameters<typeof load>) {
  const { config, messages } = await load(...args);
  assert.ok(config, messages);
  return config;
}

describe("a reference", () => {
  const variables = { A: "a", EMPTY: "", AGAIN: "${A}$$" };

  it("follows the syntax of Compose", () => {
    for (const [text, expected] of [
      ["x${A}y${A}", "xaya"],
      ["${A:-b} ${B:-b} ${EMPTY:-b} ${B:-}", "a b b "],
      ["${B:-${A}/c} ${A:-${B}}", "a/c a"],
      ["$${A} $A $$ $2a$10$ {a}", "${A} $A $$ $2a$10$ {a}"],
      ["${AGAIN}", "${A}$$"],
      ["${constructor:-none}", "none"],
    ] as const) {
      assert.equal(expand(text, variables).text, expected);
    }
  });

  it("is an error if it is unset or malformed", () => {
    for (const text of ["${B}", "${EMPTY}", "${B:-${C}}"]) {
      assert.throws(() => expand(text, variables), /the variable (B|EMPTY|C) is unset or empty/);
    }
    for (const text of ["${A", "${}", "${A-b}", "${A:?b}", "${A:-b", "${ A }", "${A:-".repeat(100_000)]) {
      assert.throws(() => expand(text, variables), /expected \$\{NAME\} or/);
    }
  });

  it("can be escaped in any text", () => {
    const random = new Prng(1);
    for (let round = 0; round < 2_000; round++) {
      const text = Array.from({ length: 8 }, () => "${}A:-"[random.below(6)]).join("");
      assert.equal(expand(escapeReferences(text), variables).text, text);
    }
  });
});

describe("a reference in a configuration file", () => {
  it("takes the type of its setting", async () => {
    const text = [
      "name: ${NAME}",
      "heartbeat-interval: '${TICK}'",
      "enable-console: ${CONSOLE}",
      "backup-delay: ${DELAY}",
      "recovery: ${RECOVERY}",
      "cors: ['${ORIGINS}', '${NONE:-}']",
      "snapshot-count: ${NONE:-}",
      "client-transport-security: { crl-file: '${NAME}.crl' }",
    ].join("\n");
    const env = { NAME: "007", TICK: "50", CONSOLE: "no", DELAY: "3s", RECOVERY: "off" };
    const config = await configOf(text, { ...env, ORIGINS: "http://a,http://b" });

    const { name, heartbeatIntervalMs, enableConsole, backupDelayMs, recovery, cors } = config;
    assert.deepEqual(
      [name, heartbeatIntervalMs, enableConsole, backupDelayMs, recovery, cors, config.clientCrlFile],
      ["007", 50, false, 3_000, "off", ["http://a", "http://b"], "007.crl"],
    );
    assert.equal(config.snapshotCount, (await configOf("", {})).snapshotCount);
    assert.match((await load("heartbeat-interval: ${A}", { A: "null" })).messages, /found the string/);
  });

  it("cannot add a key", async () => {
    const config = await configOf("data-dir: ${A}", { A: "a\nname: b" });
    assert.deepEqual([config.dataDir, config.name], ["a\nname: b", "default"]);
  });

  it("is reported with its position, also for a setting that may be ignored", async () => {
    const { config, messages } = await load("name: a\nmemory-limit: ${LIMIT}", {});
    assert.equal(config, undefined);
    assert.match(messages, /c\.yml:2:15: memory-limit: the variable LIMIT is unset or empty/);
  });

  it("keeps its variable out of the warning about ignored ones", async () => {
    assert.doesNotMatch(
      (await load("name: ${ETCD_NAME}", { ETCD_NAME: "a" })).messages,
      /are ignored because/,
    );
  });

  it("is not needed by a command that does not use the setting", async () => {
    const text = "name: a\nwitness: ${WITNESS}\nwitness-cacert: ca.crt\n";
    assert.equal((await configOf(text, {}, { uses: ["name"] })).name, "a");
    assert.equal((await load(text, {}, { uses: ["witness"] })).config, undefined);
  });

  it("keeps a pre-shared token out of the configuration", async () => {
    const authToken = async (T: string) => (await configOf("auth-token: ${T:-simple}", { T })).authToken;
    assert.equal(await authToken("some-secret-token"), "${T}");
    assert.equal(await authToken("jwt,sign-method=HS256"), "jwt,sign-method=HS256");
    assert.equal(await authToken(""), "simple");
    assert.equal((await load("auth-token: $${T}", { T: "a" })).config, undefined);
  });

  it("never puts a secret into a message", async () => {
    const templates = [
      "auth-token: ${S}",
      "auth-token: ['${S}']",
      "auth-token: a${S}${",
      "shared-log: ${S}",
      "shared-log: postgres://u:${S}@host/db\nwal-dir: w",
      "shared-log: postgres://u:${S}@host:port/db",
      "shared-log: postgres://host/db?password=${S}",
      "witness: https://u:${S}@host/key",
      "backup-to: '\"s3://key:${S}@bucket\"'",
      "listen-client-urls: http://u:${S}@127.0.0.1:1",
      "discovery-config: { client: { auth: { password: ['${S}'] } } }",
    ];
    const random = new Prng(2);
    const noise = () => Array.from({ length: random.below(3) }, () => `@:/?#%'" \n$\\{=&`[random.below(15)]);

    for (let round = 0; round < 500; round++) {
      const template = templates[round % templates.length]!;
      const S = [...noise(), "hunter", ...noise(), "hunter", ...noise()].join("");
      assert.doesNotMatch(
        (await load(template, { S })).messages,
        /hunter/,
        `${template} ${JSON.stringify(S)}`,
      );
    }
  });
});

describe("a directory that has data under its literal name", () => {
  const withData = (...dirs: string[]) => ({ hasData: async (dir: string) => dirs.includes(dir) });
  const env = { NODE: "a" };

  it("stays in use, and is a problem", async () => {
    for (const [text, field, literal] of [
      ["name: ${NODE}", "dataDir", "${NODE}.etcd"],
      ["data-dir: /d/${NODE}", "dataDir", "/d/${NODE}"],
      ["wal-dir: /w/${NODE}", "walDir", "/w/${NODE}"],
    ] as const) {
      const config = await configOf(text, env, withData(literal));
      assert.equal(config[field], literal);
      assert.match(config.ignoredSettings.find(({ isMistake }) => isMistake)!.text, /rename the directory/);
      assert.equal((await configOf(text, env, withData()))[field], literal.replace("${NODE}", "a"));
    }
  });

  it("is an error if the other one has data too", async () => {
    const { messages } = await load("name: ${NODE}", env, withData("${NODE}.etcd", "a.etcd"));
    assert.match(messages, /c\.yml:1:7: name: both .* have data/);
  });
});
