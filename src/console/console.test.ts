import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { ClientError } from "../client/client-error.ts";
import { errors } from "../codec/errors/table.ts";
import { fromBinaryKey, toBinaryKey } from "../lib/binary-key.ts";
import { displayKey, fromText, fromUrl, parseKey, prefixEnd, textOf, toUrl } from "./bytes.ts";
import { guessFormat, hexDump, indentJson } from "./decode-value.ts";
import { rowsOf } from "./deletion-rows.ts";
import { errorText, serverText } from "./error-text.ts";
import { comparison } from "./format-value.ts";
import { keyText } from "./key-texts.ts";
import { lineDiff } from "./line-diff.ts";
import { parseMetrics, quantile, rate } from "./metrics-text.ts";
import { fieldTree, readFields } from "./protobuf.ts";
import { humanSeconds } from "./times.ts";

describe("keys as binary strings", () => {
  const keys = [
    "/a/b",
    "",
    "with\\backslash",
    fromText("grüße 👋"),
    "\x00\xff\x80",
    fromText("tab\tnewline\n"),
    "\\x41",
  ];

  it("round-trip through their display form", () => {
    for (const key of keys) assert.equal(parseKey(displayKey(key)), key, JSON.stringify(key));
    assert.equal(displayKey("\x00\xff"), "\\x00\\xff");
    assert.equal(displayKey(fromText("é")), "é");
    assert.equal(displayKey(fromText("é\u0085")), "é\\xc2\\x85");
  });

  it("look different if they are", () => {
    const parts = ["", "a", " ", "\u00a0", "\u200b", "\u00e9", "e\u0301", "\\", "\t"];
    const all = new Set(parts.flatMap((a) => parts.flatMap((b) => parts.map((c) => fromText(a + b + c)))));
    const asRendered = (text: string) =>
      text
        .replaceAll(/\p{Cf}/gu, "")
        .replaceAll(/\s+/g, " ")
        .trim()
        .normalize();

    assert.equal(new Set([...all].map((key) => asRendered(keyText(key)))).size, all.size);
    for (const key of all) assert.equal(parseKey(keyText(key)), key);
    assert.equal(keyText("my key"), "my key");
  });

  it("round-trip through URLs and byte arrays", () => {
    for (const key of keys) {
      assert.equal(fromUrl(toUrl(key)), key);
      assert.equal(toBinaryKey(fromBinaryKey(key)), key);
    }
    assert.equal(textOf("\xff"), undefined);
  });

  it("round-trip through a URL's fragment with any byte", () => {
    const key = `%41${String.fromCharCode(...Array(256).keys())} `;
    const { hash } = new URL(`http://host/#${toUrl(key)}`);
    assert.equal(fromUrl(hash.slice(1)), key);
  });

  it("are written literally in a link", () => {
    assert.equal(fromUrl("greeting"), "greeting");
    assert.equal(toUrl("/config/app.json"), "/config/app.json");
    assert.equal(fromUrl("/a%20b/%C3%A9%"), fromText("/a b/é%"));
  });

  it("have correct prefix range ends", () => {
    assert.equal(prefixEnd("a"), "b");
    assert.equal(prefixEnd("a\xff\xff"), "b");
    assert.equal(prefixEnd("\xff"), "\0");
    assert.equal(prefixEnd(""), "\0");
  });
});

describe("values", () => {
  it("have their format detected", () => {
    assert.equal(guessFormat("plain"), "text");
    assert.equal(guessFormat('{"a": 1}'), "json");
    assert.equal(guessFormat("{not json"), "text");
    assert.equal(guessFormat("\x00\x01"), "hex");
    assert.equal(guessFormat("\xff"), "hex");
    assert.equal(guessFormat("k8s\0nonsense"), "hex");
    assert.equal(guessFormat(""), "text");
  });

  it("are indented as JSON without losing precision", () => {
    assert.equal(
      indentJson('{"a":[1,{}],"n":9007199254740993}'),
      '{\n  "a": [\n    1,\n    {}\n  ],\n  "n": 9007199254740993\n}',
    );
    assert.equal(indentJson('"{,}"'), '"{,}"');
    assert.equal(indentJson("{"), undefined);
    assert.equal(indentJson('[[],{"a":{}},[1]]'), '[\n  [],\n  {\n    "a": {}\n  },\n  [\n    1\n  ]\n]');
  });

  it("are indented quickly when large", () => {
    const large = JSON.stringify(Array.from({ length: 20_000 }, (_, id) => ({ id, tags: [] })));
    const started = performance.now();
    assert.deepEqual(JSON.parse(indentJson(large)!), JSON.parse(large));
    // This takes 20 ms. A quadratic implementation took minutes.
    assert.ok(performance.now() - started < 5_000);
  });

  it("are shown by field number if they are protobuf", () => {
    const value = `\x08\x96\x01\x12\x06\x0a\x02hi\x10\x00\x1d\x01\x00\x00\x80\x22\x02\xff"\x28${"\xff".repeat(9)}\x01`;
    assert.equal(guessFormat(value), "protobuf");
    assert.equal(
      fieldTree(readFields(value)!),
      '1: 150\n2 {\n  1: "hi"\n  2: 0\n}\n3: 0x80000001\n4: "\\xff\\""\n5: -1\n',
    );
    for (const malformed of ["\x08", "\x12\x05abc", "\x0b\x0c", "\x1d\x01"])
      assert.equal(readFields(malformed), undefined);
    // This text is also a well-formed message.
    assert.equal(guessFormat("hi"), "text");
  });

  it("are dumped in hexadecimal", () => {
    assert.equal(
      hexDump("0123456789abcdef\x00\xff"),
      "00000000  30 31 32 33 34 35 36 37  38 39 61 62 63 64 65 66  0123456789abcdef\n" +
        "00000010  00 ff                                             ..",
    );
    assert.match(hexDump("x".repeat(100), 32), /\.\.\. 68 more bytes$/);
  });
});

describe("a diff", () => {
  it("keeps unchanged lines", () => {
    const lines = lineDiff("a\nb\nc\nd", "a\nx\nc\nd\ne").map(({ kind, text }) => `${kind} ${text}`);
    assert.deepEqual(lines, ["same a", "removed b", "added x", "same c", "same d", "added e"]);
  });

  it("shows where long lines differ", () => {
    const [removed, added] = lineDiff(`${"x".repeat(5_000)}a`, `${"x".repeat(5_000)}b`);
    assert.match(removed!.text, /^\[4920 equal characters\]…x{80}a$/);
    assert.match(added!.text, /xb$/);
  });

  it("compares the stored texts if only their formatting differs", async () => {
    const values = ['{"a":1}', '{ "a": 1 }'] as const;
    assert.deepEqual((await comparison(values, false)).texts, values);
    assert.equal((await comparison([values[0], values[0]], false)).note, undefined);
  });

  it("folds distant context and truncates long output", () => {
    const many = Array.from({ length: 100 }, (_, i) => `line ${i}`);
    const changed = many.with(50, "x".repeat(5_000));
    const shown = lineDiff(many.join("\n"), changed.join("\n"));
    assert.equal(shown.length, 10);
    assert.deepEqual(shown[0], { kind: "folded", text: "… 47 lines unchanged" });
    assert.deepEqual(shown[4], { kind: "removed", text: "line 50" });
    assert.deepEqual(shown[5], { kind: "added", text: `${"x".repeat(2_000)}…[3000 more characters]` });
    assert.deepEqual(shown[9], { kind: "folded", text: "… 46 lines unchanged" });
    const all = Array.from({ length: 50_000 }, (_, i) => i).join("\n");
    assert.deepEqual(lineDiff("none", all).at(-1), { kind: "folded", text: "… 48001 lines more" });
    assert.deepEqual(lineDiff(all, all), [{ kind: "folded", text: "… 50000 lines unchanged" }]);
    // Two distant changes in a long text.
    const kinds = lineDiff(all, `first\n${all}\nlast`).map(({ kind }) => kind);
    assert.equal(kinds.join(), "added,same,same,same,folded,same,same,same,added");
  });
});

describe("metrics", () => {
  const first = parseMetrics(
    '# HELP x\nputs{a="1"} 1\nputs{a="2"} 2\nt_bucket{le="0.1"} 5\nt_bucket{le="1"} 5\nt_bucket{le="+Inf"} 5\n',
  );
  const second = parseMetrics(
    'puts{a="1"} 11\nputs{a="2"} 12\nt_bucket{le="0.1"} 10\nt_bucket{le="1"} 15\nt_bucket{le="+Inf"} 15\n',
  );

  it("give rates over all labels", () => {
    assert.equal(rate(first, second, "puts", 2), 10);
    assert.equal(rate(second, first, "puts", 2), undefined);
    assert.equal(rate(first, second, "none", 2), undefined);
  });

  it("give quantiles of the observations between two scrapes", () => {
    assert.equal(quantile(first, second, "t", 0.5), 0.1);
    assert.ok(Math.abs(quantile(first, second, "t", 0.75)! - 0.55) < 1e-9);
    assert.equal(quantile(second, second, "t", 0.5), undefined);
  });
});

it("words the errors of browsers, sockets and etcd", () => {
  assert.match(errorText(new TypeError("Failed to fetch")), /^a request has failed/);
  assert.equal(errorText(new ClientError(errors.futureRev())), "that revision does not exist yet");
  assert.equal(serverText("m2 failed: write EPIPE"), "m2 failed: the connection was closed");
});

it("rounds a duration of a few hours to minutes", () => {
  assert.deepEqual([8_999, 9_000, 10_800].map(humanSeconds), ["2 h 30 min", "2 h 30 min", "3 h"]);
});

it("gives a large deletion its own row among thousands of small ones", () => {
  const deletions = Array.from({ length: 5_000 }, (_, revision) => ({
    revision,
    keys: revision === 3_000 ? ["a", "b", "c"] : ["a"],
    time: undefined,
  }));
  assert.deepEqual(
    rowsOf(deletions).map(({ length }) => length),
    [1, 2_999, 1, 1_998, 1],
  );
});
