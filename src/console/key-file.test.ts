import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { fromText, toBase64 } from "./bytes.ts";
import { fileLines, parseKeyFile } from "./key-file.ts";

describe("keys in an export file", () => {
  const keys = [
    { key: "/a", value: "b" },
    { key: fromText("/grüße"), value: fromText('👋 "\\"\n') },
    { key: "/binary", value: "\x00\xff" },
    { key: "\xff", value: "" },
  ];

  it("round-trip", () => {
    const text = `[\n${fileLines(keys).join(",\n")}\n]\n`;
    assert.deepEqual(parseKeyFile(text), keys);
    assert.match(text, /\{"key":"\/a","value":"b"\}/);
  });

  it("are parsed from etcdctl's JSON output", () => {
    const kvs = keys.map(({ key, value }) => ({
      key: toBase64(key),
      mod_revision: 3,
      ...(value && { value: toBase64(value) }),
    }));
    assert.deepEqual(parseKeyFile(JSON.stringify({ header: {}, kvs, count: 4 })), keys);
  });

  it("are rejected with the reason and the entry number", () => {
    for (const [text, problem] of [
      ["{", /^invalid JSON: /],
      ['{"a": 1}', /^expected a list/],
      ['[{"key": "/a", "value": "b"}, {"key": "/c"}]', /^entry 2 needs a "key" and a "value"/],
      ["[null]", /^entry 1 needs/],
      ['[{"key": "", "value": "b"}]', /^entry 1 needs/],
      ['[{"key": "/a", "value": "b"}, {"key": "/a", "value": "c"}]', /^entry 2 has a duplicate key/],
      ['[{"key": "?", "value": "b", "encoding": "base64"}]', /^entry 1 is not valid base64/],
      ['[{"key": "a", "value": "b", "encoding": "hex"}]', /^entry 1 has the encoding "hex"/],
    ] as const) {
      assert.throws(() => parseKeyFile(text), { message: problem }, text);
    }
  });
});
