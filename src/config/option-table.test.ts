import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { describe, it } from "node:test";
import { entries, options } from "./config.ts";
import { type Kind, variableOf } from "./option.ts";
import { adviceFor, ignoredFlags, ignoredKeys, removedFlags } from "./removed-flags.ts";

/**
 * A dump of etcd 3.7.4's flag set: name, Go type, whether it is boolean, and default. etcd registers a few
 * more flags elsewhere: those in `addedElsewhere`, and config-file and version, which are not settings.
 */
const etcdFlagSet = readFileSync(new URL("./testdata/etcd-3.7.4-flags.txt", import.meta.url), "utf8")
  .trim()
  .split("\n")
  .map((line) => line.split("|") as [string, string, string, string]);
const addedElsewhere = ["discovery-fallback", "initial-cluster-state", "v2-deprecation"];

const kindsOfGo: Readonly<Record<string, (kind: Kind) => boolean>> = {
  "*flag.stringValue": ({ type }) => type === "text" || type === "retention",
  "*flag.boolValue": ({ type }) => type === "bool",
  "*flag.intValue": (kind) => kind.type === "integer" && kind.go === "int",
  "*flag.int64Value": (kind) => kind.type === "integer" && kind.go === "int64",
  "*flag.uintValue": (kind) => kind.type === "integer" && kind.go === "uint",
  "*flag.uint64Value": (kind) => kind.type === "integer" && kind.go === "uint64",
  "*flags.uint32Value": (kind) => kind.type === "integer" && kind.go === "uint32",
  "*flag.durationValue": ({ type }) => type === "duration",
  "*flags.UniqueURLs": ({ type }) => type === "urls" || type === "origins",
  "*flags.UniqueStringsValue": ({ type }) => type === "set",
  "*flags.StringsValue": ({ type }) => type === "list",
  "*featuregate.featureGate": ({ type }) => type === "gates",
};

/** etcd declares zero or empty defaults for these flags; these are the effective values. */
const spelledOut: Readonly<Record<string, string>> = {
  "backend-bbolt-freelist-type": "map",
  "compaction-batch-limit": "1000",
  "compaction-sleep-interval": "10ms",
  "data-dir": "<name>.etcd",
  "watch-progress-notify-interval": "10m0s",
};

describe("the option tables", () => {
  const byFlag = new Map(entries.map(([, option]) => [option.flag, option]));

  it("contain all of etcd's flags, and otherwise only marked extensions", () => {
    const etcd = [...etcdFlagSet.map(([name]) => name), ...addedElsewhere].sort();
    const etcdFlags = entries.filter(([, option]) => !option.isExtension).map(([, option]) => option.flag);
    assert.deepEqual(etcdFlags.sort(), etcd);
    assert.equal(byFlag.size, entries.length, "duplicate flag");
  });

  it("have etcd's types and defaults", () => {
    for (const [name, goType, isBool, byDefault] of etcdFlagSet) {
      const option = byFlag.get(name);
      assert.ok(option);
      assert.ok(kindsOfGo[goType]?.(option.kind), `${name}: ${goType} is not ${option.kind.type}`);
      assert.equal(option.kind.type === "bool", isBool === "true", name);
      assert.equal(option.defaultText, spelledOut[name] ?? byDefault, name);
    }
  });

  it("assign each YAML key to one setting", () => {
    const keys = entries.flatMap(([, { yaml }]) => yaml ?? []);
    assert.equal(new Set(keys).size, keys.length);
    const sections = new Set(
      keys.flatMap((key) => (key.includes(".") ? [key.slice(0, key.indexOf("."))] : [])),
    );
    for (const key of keys) assert.ok(!sections.has(key), `${key} is both a key and a section`);
    for (const key of Object.keys(ignoredKeys)) assert.ok(!keys.includes(key), key);
  });

  it("include the unit in field names", () => {
    for (const [field, option] of entries) {
      if (option.kind.type === "duration") assert.match(field, /Ms$/);
      if (option.flag.endsWith("-bytes")) assert.match(field, /Bytes$/);
    }
    assert.equal(options.heartbeatIntervalMs.flag, "heartbeat-interval");
    assert.equal(options.authTokenTtlSeconds.flag, "auth-token-ttl");
  });

  it("have one-line help texts", () => {
    for (const [field, option] of entries) {
      assert.match(option.help, /^[^\n]{10,130}[.)]$/, field);
      if (option.status.is === "accepted") assert.ok(option.status.why.length > 5, field);
    }
  });

  it("have frozen defaults", () => {
    for (const [field, { default: value }] of entries) {
      if (typeof value === "object") assert.ok(Object.isFrozen(value), field);
    }
  });
});

describe("removed flags", () => {
  it("do not overlap with current flags", () => {
    const now = new Set(entries.map(([, { flag }]) => flag));
    for (const flag of [...Object.keys(removedFlags), ...ignoredFlags]) assert.ok(!now.has(flag), flag);
  });

  it("have advice that names only current flags", () => {
    const now = new Set(entries.map(([, { flag }]) => flag));
    for (const advice of Object.keys(removedFlags).map((flag) => adviceFor(flag) ?? "")) {
      for (const [, flag] of advice.matchAll(/--([a-z0-9-]+)/g)) assert.ok(now.has(flag as string), advice);
    }
    assert.equal(adviceFor("constructor"), undefined);
  });
});

it("a variable is named after its flag", () => {
  assert.equal(variableOf("listen-client-urls"), "ETCD_LISTEN_CLIENT_URLS");
});
