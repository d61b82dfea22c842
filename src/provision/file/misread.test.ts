/** Files with a mistake: each gives the result of the clean file, or an error that names the cause. */
// biome-ignore-all lint/suspicious/noTemplateCurlyInString: the files contain references to variables.
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { gzipSync } from "node:zlib";
import { stopSnapshotHeaderBytes } from "../../datadir/stop-snapshot-header.ts";
import { fromText, textOf } from "../../lib/binary-text.ts";
import { Prng } from "../../lib/testing/prng.ts";
import { fileLines } from "./key-list.ts";
import { readFiles, readObject } from "./read-files.ts";
import { isJson } from "./syntax.ts";

const read = (text, variables = {}) => readFiles(["-"], variables, async () => Buffer.from(text));
const pairsOf = ({ keys }) => Object.fromEntries(keys.map(({ key, value }) => [textOf(key), textOf(value)]));

async function assertRejected(table) {
  for (const [text, problem] of table) await assert.rejects(read(text), problem, String(text));
}

describe("JSON", () => {
  it("is recognized by its name, or by the quotes of its first name or item", () => {
    for (const text of ['{"a', '\n[ {\n"a', '// note\n{/* "b" */ "a"', '# note\n["a"', "[\n", "[]"])
      assert.ok(isJson("file", text), text);
    for (const text of ["{keys: {/a: b}}", '"keys": {}', '---\n{"a": 1}', "[{key: a}]", "", '# {"a"'])
      assert.ok(!isJson("file", text), text);
    assert.ok(isJson("FILE.JSON", "keys: {}"));
  });

  it("has its mistakes named", () =>
    assertRejected([
      ['{"keys": {\n// old\n"/a": "1"}}', /:2:1: invalid JSON: .* found a comment/],
      ['{"keys": {"/a": 1 /* old */}}', /found a comment/],
      ['# old\n{"keys": {"/a": 1}}', /:1:1: .* found a comment/],
      ['{"key": "a", "value": "1"}\n{"key": "b", "value": "2"}', /:2:1: .* a second document/],
      ['[\n{"key":"a","value":"b', /may be truncated/],
      [Buffer.from('[{"key":"ü').subarray(0, -1), /ends within a character: it may be truncated/],
      ['{"keys": {"/a": {{ port }}}}', /a template's placeholder/],
      ['{"keys": {"/a": <%= port %>}}', /a template's placeholder/],
      ['{"keys": {"/a": True}}', /invalid JSON: expected a value/],
      ['{"keys": {"/a": [,]}}', /invalid JSON: expected a value/],
    ]));

  it("may have trailing commas", async () => {
    assert.deepEqual(pairsOf(await read('{"keys": {"/a": [1, ],\n},}')), { "/a": "[1]" });
  });

  const insertions = [
    "",
    ..."{}[]\",:\\/#&*!|>?%@`'-.0ex \t\n",
    "// c\n",
    "/* c */",
    "# c\n",
    "---\n",
    "null",
  ];

  function validFile(random) {
    const values = ["a b", 'q"\\', "ü", "", 10, -1.5, true, null, [1, "x"], { n: { m: [] } }];
    const pairs = Array.from({ length: 1 + random.below(3) }, (_, at) => [`/k${at}`, random.pick(values)]);
    const list = pairs.map(([key, value]) => ({ key, value: String(value) }));
    const content = random.pick([list, { keys: list }, { keys: Object.fromEntries(pairs) }]);
    return JSON.stringify(content, undefined, random.below(3));
  }

  function assertMeans(json, found, about) {
    const withoutTrailingCommas = json.replace(/("(?:[^"\\]|\\.)*")|(?<![[{,]\s*),(?=\s*[\]}])/gs, "$1");
    const parsed = JSON.parse(withoutTrailingCommas);
    const keys = Array.isArray(parsed) ? parsed : parsed.keys;
    const expected = Array.isArray(keys) ? keys.map(({ key, value }) => [key, value]) : Object.entries(keys);

    const stored = pairsOf(found);
    assert.equal(found.keys.length, expected.length, about);
    for (const [key, value] of expected)
      assert.deepEqual(typeof value === "string" ? stored[key] : JSON.parse(stored[key]), value, about);
  }

  it("is rejected after one edit, or gives what JSON.parse gives", async () => {
    for (let seed = 1; seed <= 40; seed++) {
      const random = new Prng(seed);
      const valid = validFile(random);
      assertMeans(valid, await read(valid), `seed ${seed}`);

      for (let round = 0; round < 100; round++) {
        const at = random.below(valid.length + 1);
        const edited = valid.slice(0, at) + random.pick(insertions) + valid.slice(at + random.below(2));
        const found = await read(edited).catch(() => undefined);

        // An edit of the first characters can make it YAML, which must then mean what the original does.
        if (found) assertMeans(isJson("", edited) ? edited : valid, found, `seed ${seed}: ${edited}`);
      }
    }
  });
});

describe("YAML's punctuation", () => {
  it("swallows no text", () =>
    assertRejected([
      ["keys:\n  /a: &x7Gq\n  /b: 1", /:2:\d+: .* anchor, which no alias uses.* quotes/],
      ["keys:\n  /a: &copy; 2027", /anchor, which no alias uses/],
      ["keys:\n  /a: &x 1\n  /b: &x 2\n  /c: *x", /:2:\d+: .* anchor/],
      ["keys:\n  /a: {x:1, y:2}", /:2:8: expected a colon, a space and a value/],
      ["keys:\n  /a: {text: one, two}", /expected a colon/],
      ["keys:\n  /a: >5\n  /b: 1", /:2:7: .* this one is empty/],
      ["{keys: {\n  //old\n  /a: 1}}", /:2:3: an unquoted key must be on one line/],
      ['{keys: {/* old */ "/a": 1}}', /has a comment/],
      ["{'keys': {/*prod*/ '/a': 1}}", /has a comment/],
      ['{keys: {/*prod*/"/a": 1}}', /has a comment/],
      ["{keys: {\n//old: 1,\n/a: 1}}", /has a comment/],
      ["{keys: {/a: 81 // was 80\n}}", /has a comment/],
      ["keys:\n  /a\u00a0: 1", /no-break space/],
      ["keys:\n  /a: 1\n  \ufeff/b: 1", /byte order mark/],
      ["keys:\n  /a:\n    b:\u00a01", /:3:5: this line has a no-break space/],
      ["keys:\n  /a:\n  \u00a0\u00a0b: 1", /:3:3: this line has a no-break space/],
      ["keys:\n  /a:\u00a01\n  /b: 2", /:2:3: this line has a no-break space/],
      ["keys:\n  /a: !vault x", /is a tag/],
      ["keys:\n  /a: {{ name }}", /a template's placeholder/],
      ["keys:\n  /a: {{ host }}:80", /a template's placeholder/],
      ["keys:\n{% for a in b %}\n  /a: 1", /a template's placeholder/],
    ]));

  it("keeps its uses", async () => {
    const text =
      'keys:\n  a: &m {x: , y: "{{ y }}"}\n  b: &q "1"\n  c: &p 2\n  d: *p\n  ? e\n    f\n  : 3\n  g: h:\u00a0i';
    const expected = { a: '{"x":null,"y":"{{ y }}"}', b: "1", c: "2", d: "2", "e f": "3", g: "h:\u00a0i" };
    assert.deepEqual(pairsOf(await read(text)), expected);

    const paths = await read("keys: {/*: //cdn, /u: http://h/*, ? # comment\n  l\n  m : 1}");
    assert.deepEqual(pairsOf(paths), { "/*": "//cdn", "/u": "http://h/*", "l m": "1" });
  });
});

describe("a password", () => {
  const passwordOf = async (password, P) =>
    (await read(JSON.stringify({ users: { u: { password } } }), { P })).users.get("u").password;

  it("is no placeholder, unless a variable holds it", async () => {
    const forms = ["{{ pw }}", "{{.Pw}}\n", "$pw", "$(PW)", "%PW%", "<%= pw %>", "((pw))", "op://a/b/c"];
    for (const form of [...forms, "%env(PW)%", "%(pw)s", "@db.password@", "{cipher}ab"]) {
      await assert.rejects(passwordOf(form), /placeholder would be the password/, form);
      assert.equal(await passwordOf("${P}", form), form.trim());
    }
    await assert.rejects(passwordOf("${P:-$OTHER}"), /placeholder/);
    for (const real of ["pa$word", "$2x!", "100%", "a{{b}}"]) assert.equal(await passwordOf(real), real);
  });

  it("loses its final line ends, and has nothing else that is invisible", async () => {
    assert.equal(await passwordOf("${P}", "a b\r\n"), "a b");
    assert.equal(await passwordOf("a\n"), "a");
    await assert.rejects(passwordOf("${P}", "a "), /the password starts or ends with white space/);
    await assert.rejects(passwordOf("${P}x", "a\r"), /the password has a second line/);
  });
});

describe("a list of keys", () => {
  it("may be Consul's export", async () => {
    const entries = [
      { key: "app/", flags: 0, value: "" },
      { key: "app/size", flags: 0, value: "MTI=", namespace: "default" },
    ];
    assert.deepEqual(pairsOf(await read(JSON.stringify(entries))), { "app/": "", "app/size": "12" });

    const withThird = (entry) => JSON.stringify([...entries, { key: "c", ...entry }]);
    await assertRejected([
      [withThird({ flags: 42, value: "" }), /entry 3 needs "flags": 0/],
      [withThird({ value: "text" }), /entry 3 needs "flags": 0/],
      [withThird({ flags: 0, value: "on" }), /entry 3 is not valid base64 .* Consul/],
      ['[{"LockIndex": 0, "Key": "a"}]', /consul kv export/],
    ]);

    const { warnings } = await read(JSON.stringify(entries.map(({ key, value }) => ({ key, value }))));
    assert.match(warnings[0], /all values look like base64/);
  });

  it("is rejected if its paths would be decoded, or would stay in base64", () =>
    assertRejected([
      ["- {key: /site/icon12, value: AAEC, encoding: base64}", /:1:3: the key looks like a path/],
      ["- {key: a, value: b}\n- {key: site/ico, value: AAEC, encoding: base64}", /:2:3: the key looks like/],
      ['[{"key": "L2EvYg==", "value": "MQ=="}]', /look like paths in base64/],
    ]));

  it("gets only a warning for that if it may be an export", async () => {
    const binary = { key: atob("/site/icon12"), value: "" };
    for (const keys of [[binary], [{ key: "/a", value: "\xff" }, binary], [{ key: "L2EvYg==", value: "" }]]) {
      const found = await read(`[\n${fileLines(keys).join(",\n")}\n]\n`);
      assert.deepEqual(
        found.keys.map(({ key, value }) => ({ key, value })),
        keys,
      );
      assert.match(found.warnings.join(), /^standard input:\d:1: the keys? looks? like/);
    }

    const ordinary = [
      { key: fromText("/ü"), value: "\xff" },
      { key: "/b", value: "MQ==" },
    ];
    assert.deepEqual((await read(`[${fileLines(ordinary)}]`)).warnings, []);
  });
});

it("the content of a program is rejected with the key whose value JSON cannot hold", () => {
  for (const value of [
    new Set([1]),
    Buffer.from("a"),
    { in: [Buffer.from("a")] },
    Number.NaN,
    1n,
    undefined,
  ]) {
    const read = () => readObject("seed", { keys: { "/a": "", "/b": value } }, {});
    assert.throws(read, /seed: the key "\/b": value must be serializable/);
  }
  assert.throws(
    () => readObject("seed", { keys: new Map([["/a", "1"]]) }, {}),
    /seed: .* at value\["keys"\]/,
  );
  assert.equal(
    readObject("seed", { keys: { "/a": { b: undefined } }, users: undefined }, {}).keys[0].value,
    "{}",
  );
});

it("a binary file is named, also if it is too large", async () => {
  const withBytes = (at, bytes) => Buffer.concat([Buffer.alloc(at), bytes, Buffer.alloc(100)]);
  for (const [bytes, problem] of [
    [gzipSync("keys: {}"), /compressed with gzip/],
    [withBytes(257, Buffer.from("ustar")), /a tar archive/],
    [withBytes(16, Buffer.from("edda0ced", "hex")), /is a snapshot/],
    [withBytes(stopSnapshotHeaderBytes + 16, Buffer.from("edda0ced", "hex")), /is a snapshot/],
    [withBytes(0, Buffer.from("SQLite format 3")), /an SQLite database/],
  ]) {
    await assert.rejects(read(bytes), problem);

    const large = async (check) => check({ bytes: 2 ** 30, head: bytes, isPipe: false });
    await assert.rejects(readFiles(["-"], {}, large), problem);
  }
});
