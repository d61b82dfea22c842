// biome-ignore-all lint/suspicious/noTemplateCurlyInString: these strings are the contents of files.
import assert from "node:assert/strict";
import { truncateSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { scratchDir } from "../../../test/framework/scratch.ts";
import { configFromObject, type SettingsInput } from "../../config/from-object.ts";
import { loadValid } from "../../config/testing/load.ts";
import { readSeed } from "./read-seed.ts";

const file = join(scratchDir("read-seed"), "seed");

function read(content: unknown, settings: SettingsInput = {}) {
  writeFileSync(file, typeof content === "string" ? content : JSON.stringify(content));
  return readSeed(configFromObject({ seedFile: [file], ...settings }), {});
}

const keysOf = (count: number) => Array.from({ length: count }, (_, at) => ({ key: `/${at}`, value: "" }));

describe("readSeed", () => {
  const mistakes: Record<string, [string, RegExp]> = {
    "no key": ["users: {app: {password: p}}", /at least one key/],
    "a repeated key": ['[{"key": "a", "value": "1"}, {"key": "a", "value": "2"}]', /seed:1:\d+/],
    "an empty key": ['[{"key": "", "value": "1"}]', /seed:1:\d+/],
    "an unknown role": ["keys: {a: 1}\nusers: {app: {password: p, roles: [r]}}", /seed:2:\d+: .*the role r/],
    "a user without a password": ["keys: {a: 1}\nusers: {root: {roles: [root]}}", /expected a password/],
    "an unset variable": ['keys: {a: 1}\nusers: {app: {password: "${UNSET}"}}', /UNSET/],
  };
  for (const [name, [text, message]] of Object.entries(mistakes))
    it(`rejects ${name}`, () => assert.rejects(read(text), { name: "ConfigError", message }));

  it("expects root to exist with --enable-authorization", async () => {
    const settings = { enableAuthorization: true };
    await read("keys: {a: 1}\nusers: {root: {roles: [root]}}", settings);
    await assert.rejects(
      read("keys: {a: 1}\nusers: {root: {roles: []}}", settings),
      /must keep the role root/,
    );
  });

  it("warns of keys with a lease", async () => {
    const { warnings } = await read([{ key: "/a", value: "", lease: "1f" }]);
    assert.match(warnings.join(), /leased keys \(1\) will not expire/);
  });

  it("takes 15,000 keys with the smallest memory limit", async () => {
    assert.equal((await read(keysOf(15_000), { memoryLimitBytes: "64MiB" })).keyCount, 15_000);
  });

  it("names the limit that the keys exceed, and `ctl import`", async () => {
    await assert.rejects(read(keysOf(16_300)), /16300 keys .* 16384 operations.*ctl import/);
    await assert.rejects(read(keysOf(5), { maxTxnOps: 4 }), /--max-txn-ops 4.*ctl import/);

    const raisedFlag = { maxTxnOps: 1024, memoryLimitBytes: "64MiB" };
    await assert.rejects(read(keysOf(17_000), raisedFlag), /16384 operations.*ctl import/);

    const large = { keys: { a: "x".repeat(1000) } };
    await assert.rejects(read(large, { maxRequestBytes: 1040 }), /--max-request-bytes is 1040.*ctl import/);
  });

  it("names `ctl import` for a file beyond the parser's limit", () =>
    assert.rejects(read(`keys: {a: ${"x".repeat(17 * 1024 * 1024)}}`), /in YAML is limited.*ctl import/));

  it("rejects a huge file without reading it", async () => {
    writeFileSync(file, "");
    truncateSync(file, 30_000_000);
    await assert.rejects(readSeed(configFromObject({ seedFile: [file] }), {}), /30000000 bytes.*ctl import/);
  });

  it("rejects roles beyond the limits on a request and on memory", async () => {
    const roles = (count: number, prefixLength: number) => ({
      keys: { a: "1" },
      roles: { r: Array.from({ length: count }, (_, at) => `read:${at}${"x".repeat(prefixLength)}`) },
    });
    await assert.rejects(read(roles(1, 1000), { maxRequestBytes: 1000 }), /a role or a user takes/);
    await assert.rejects(read(roles(40, 100_000), { memoryLimitBytes: "64MiB" }), /admits 12MiB/);
  });
});

it("a repeated --seed-file adds its files", async () => {
  const { config } = await loadValid({ args: ["--seed-file=a,b", "--seed-file=c"] });
  assert.deepEqual(config.seedFile, ["a", "b", "c"]);
});
