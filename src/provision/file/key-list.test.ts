import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { fromText, toBase64 } from "../../lib/binary-text.ts";
import { parseJson } from "./content.ts";
import { fileLines, type KeyAndValue } from "./key-list.ts";

const parseKeyFile = (text: string): KeyAndValue[] =>
  parseJson({ name: "file" }, text).keys.map(({ key, value, lease }) => ({
    key,
    value,
    ...(lease !== undefined && { lease }),
  }));

describe("keys in an export file", () => {
  const keys = [
    { key: "/a", value: "b" },
    { key: fromText("/grüße"), value: fromText('👋 "\\"\n') },
    { key: "/binary", value: "\x00\xff" },
    { key: "\xff", value: "" },
    { key: "/leased", value: "", lease: 7587890765432101001n },
    { key: "/negative", value: "", lease: -5n },
  ];

  it("round-trip", () => {
    const text = `[\n${fileLines(keys).join(",\n")}\n]\n`;
    assert.deepEqual(parseKeyFile(text), keys);
    assert.match(text, /\{"key":"\/a","value":"b"\}/);
  });

  it("are parsed from etcdctl's JSON output", () => {
    const kvs = keys.map(({ key, value, lease }) => ({
      key: toBase64(key),
      mod_revision: 3,
      lease: lease?.toString(),
      ...(value && { value: toBase64(value) }),
    }));
    const gatewayText = JSON.stringify({ header: {}, kvs, count: 6 });
    assert.deepEqual(parseKeyFile(gatewayText), keys);
    assert.deepEqual(parseKeyFile(gatewayText.replaceAll(/"lease":"(.*?)"/g, '"lease":$1')), keys);
  });

  it("are rejected with the reason and the entry number", () => {
    for (const [text, problem] of [
      ["{", /^file: invalid JSON: /],
      ['{"a": 1}', /^file: unknown section "a": expected/],
      ['[{"key": "/a", "value": "b"}, {"key": "/c"}]', /^file: entry 2 needs a "key" and a "value"/],
      ["[null]", /^file: entry 1 needs/],
      ['[{"key": "", "value": "b"}]', /^file: entry 1 needs/],
      ['[{"key": "/a", "value": "b"}, {"key": "/a", "value": "c"}]', /^file: entry 2 has a duplicate key/],
      ['[{"key": "?", "value": "b", "encoding": "base64"}]', /^file: entry 1 is not valid base64/],
      ['[{"key": "a", "value": "b", "encoding": "hex"}]', /^file: entry 1 has the encoding "hex"/],
      ['[{"key": "a", "value": "b", "lease": 10}]', /^file: entry 1 has the lease 10, expected up to 16 hex/],
      ['{"kvs": [{"key": "YQ==", "lease": 9999999999999999999}]}', /expected a 64-bit decimal number/],
    ] as const) {
      assert.throws(() => parseKeyFile(text), { message: problem }, text);
    }
  });
});

describe("a dump", () => {
  const header = { revision: "2" };
  const parse = (fields: object) => parseKeyFile(JSON.stringify({ header, ...fields }));
  const kv = { key: "YQ==", value: "Yg==" };

  it("may have no keys, or some without a value", () => {
    assert.deepEqual(parse({}), []);
    assert.equal(parse({ kvs: [kv, { key: "Yg==" }], count: 2 }).length, 2);
    assert.throws(() => parse({ members: [] }), /unknown section/);
  });

  it("is rejected if it is incomplete", () => {
    assert.throws(() => parse({ kvs: [kv], more: true }), /without --limit/);
    assert.throws(() => parse({ kvs: [{ key: "YQ==" }] }), /without --keys-only/);
    assert.throws(() => parse({ count: "3" }), /without --count-only/);
  });

  it("is rejected if it was decoded", () => {
    assert.throws(
      () => parse({ kvs: [{ key: "/app/debug", value: "true" }] }),
      /not valid base64.*keys=utf8/,
    );
    assert.throws(() => parse({ kvs: [{ key: "/app/log", value: "info" }] }), /paths instead of base64/);
    assert.equal(parse({ kvs: [{ key: "/w==", value: "info" }] }).length, 1);
  });
});
