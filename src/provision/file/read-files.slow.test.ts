import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { fromText } from "../../lib/binary-text.ts";
import { fileLines } from "./key-list.ts";
import { readFiles } from "./read-files.ts";

const dir = mkdtempSync(join(tmpdir(), "etclite-seed-"));
after(() => rmSync(dir, { recursive: true }));
const path = join(dir, "seed");

async function read(content: string | Uint8Array) {
  writeFileSync(path, content);
  const { keys } = await readFiles([path], {});
  return keys.map(({ key, value }) => ({ key, value }));
}

describe("a file of keys", () => {
  const keys = [
    { key: "/a", value: fromText("grüße\n") },
    { key: "\xff", value: "\x00" },
  ];

  it("is the console's export, or the same in YAML", async () => {
    assert.deepEqual(await read(`[\n${fileLines(keys).join(",\n")}\n]\n`), keys);
    assert.deepEqual(
      await read("- key: /a\n  value: |\n    grüße\n- { key: /w==, value: AA==, encoding: base64 }\n"),
      keys,
    );
  });

  it("is rejected with the position and what was expected", async () => {
    for (const [content, problem] of [
      ["", ":1:1: the file is empty"],
      ["# keys\n/a: b\n", ':2:5: unknown section "/a"'],
      [
        "- key: /a\n  value: 8080\n",
        ':2:10: entry 1 needs a "key" and a "value", both strings, but "value" is a number',
      ],
      ['[\n{"key": "a", "value": ""},\n{"key": "b"}\n]', ':3:1: entry 2 needs a "key" and a "value"'],
      ['[\n{"key": "a", "value": ""},\n{"key": "a", "value": ""}\n]', ":3:9: entry 2 has a duplicate key"],
      [
        '[\n{"key": "a", "value": ""}\n{"key": "b", "value": ""}\n]',
        ':3:1: invalid JSON: expected "," or "]"',
      ],
      [
        "- key: a\n  value: Yg==\n  encodng: base64\n",
        ':3:12: entry 1 has the unknown field "encodng", expected only key, value, encoding',
      ],
      ['{"kvs": [\n{"key": "YQ==", "lease": 1, "ttl": 5}]}', ':2:36: entry 1 has the unknown field "ttl"'],
      ['{"kvs": [\n{"key": "?"}]}', ":2:9: entry 1 is not valid base64"],
      ["- key: a\n  value: b\n  value: c\n", ":3:3: duplicate key"],
      ["- key: a\n  value: !b c\n", ':2:10: a word that starts with "!" is a tag'],
    ] as const) {
      await assert.rejects(read(content), ({ message }: Error) => {
        assert.equal(message.slice(0, path.length + problem.length), path + problem);
        return true;
      });
    }
    await assert.rejects(readFiles([join(dir, "absent")], {}), /absent: no such file or directory/);
  });

  it("quotes no value in a syntax error", async () => {
    for (const value of [
      "!s3cret",
      "*s3cret",
      "|s3cret",
      ">s3cret",
      '"\\Us3cret00"',
      "!s3cret!",
      "!<s3cret",
    ]) {
      await assert.rejects(read(`keys:\n  /token: ${value}\n`), ({ message }) => {
        assert.match(message, /:2:\d+: .*in quotes$/);
        assert.doesNotMatch(message, /s3cret/);
        return true;
      });
    }
  });

  it("may be UTF-16, but not another encoding", async () => {
    const text = "- key: /a\n  value: grüße\n";
    const expected = [{ key: "/a", value: fromText("grüße") }];
    assert.deepEqual(await read(Buffer.from(`\ufeff${text}`, "utf16le")), expected);
    await assert.rejects(read(Buffer.from(text, "latin1")), /seed: line 2 is not UTF-8 text/);
  });

  it("may use one anchor many times", async () => {
    const entries = Array.from({ length: 300 }, (_, i) => `- { key: k${i}, value: *v }\n`);
    const found = await read(`- { key: a, value: &v same }\n${entries.join("")}`);
    assert.deepEqual(new Set(found.map(({ value }) => value)), new Set(["same"]));
    assert.equal(found.length, 301);
  });

  it("is rejected if its aliases expand beyond the limit", async () => {
    const entries = Array.from({ length: 5_500 }, (_, i) => `- { key: k${i}, value: *v }\n`);
    const text = `- { key: a, value: &v ${"v".repeat(100_000)} }\n${entries.join("")}`;
    await assert.rejects(read(text), /aliases expanded: the file is larger than the limit of 500 MiB/);
  });

  it("is rejected if nested aliases make a value beyond the limit", async () => {
    const levels = Array.from({ length: 40 }, (_, i) => `  k${i + 1}: &a${i + 1} [*a${i}, *a${i}]\n`);
    await assert.rejects(
      read(`keys:\n  k0: &a0 [x]\n${levels.join("")}`),
      /aliases expanded: the file is larger/,
    );
  });

  it("is rejected if nested merges repeat empty maps beyond the limit", async () => {
    const levels = Array.from({ length: 40 }, (_, i) => `k${i + 1}: &a${i + 1} {<<: [*a${i}, *a${i}]}\n`);
    writeFileSync(path, `k0: &a0 {}\n${levels.join("")}`);
    await assert.rejects(
      readFiles([path], {}, undefined, undefined, "/"),
      /aliases expanded: the file is larger/,
    );
  });

  it("does not print a list of aliases in an error", async () => {
    const text = "- { key: a, value: b, lease: [&a [x, x], &b [*a, *a], [*b, *b]] }\n";
    await assert.rejects(read(text), /has the lease a list, expected/);
  });

  it("is not parsed as YAML above the limit", async () => {
    const entries = Array.from({ length: 40_000 }, (_, i) => ({ key: `k${i}`, value: "v" }));
    const yaml = entries.map(({ key, value }) => `- key: ${key}\n  value: ${value}\n`).join("");
    await assert.rejects(read(yaml), /seed: a file in YAML is limited .*: write it as JSON/);

    const json = JSON.stringify([...entries, { key: "last", value: 1 }], undefined, 2);
    await assert.rejects(read(json), /seed:160004:14: entry 40001 needs a "key" and a "value"/);
    await assert.rejects(read(json.slice(0, -30)), /seed:160003:\d+: invalid JSON: .* truncated/);
  });
});
