import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { Prng } from "../../lib/testing/prng.ts";
import { readFiles } from "./read-files.ts";

const read = (text, prefix = "/p/", memory = undefined) =>
  readFiles(["-"], {}, async () => Buffer.from(text), memory, prefix);
const stored = async (text, prefix) =>
  Object.fromEntries((await read(text, prefix)).keys.map(({ key, value }) => [key, value]));

describe("a file below a prefix", () => {
  it("has a key for each leaf, with its value as it is typed", async () => {
    assert.deepEqual(await stored("keys: {a: 007, b: [1.10, {c: no}]}\nusers: ~\nd:\ne: {}\nf: []"), {
      "/p/keys/a": "007",
      "/p/keys/b/0": "1.10",
      "/p/keys/b/1/c": "no",
      "/p/users": "~",
      "/p/d": "",
      "/p/e": "{}",
      "/p/f": "[]",
    });
  });

  it("has the same leaves in both syntaxes as JSON.parse finds", async () => {
    const leavesOf = (value, path) => {
      const children = typeof value === "object" && value !== null ? Object.entries(value) : [];
      if (children.length > 0) return children.flatMap(([name, child]) => leavesOf(child, `${path}/${name}`));
      return [[path, typeof value === "string" ? value : JSON.stringify(value)]];
    };

    for (let seed = 1; seed <= 200; seed++) {
      const random = new Prng(seed);
      const any = (depth) => {
        if (depth > 3 || random.chance(0.4)) return random.pick(['a"\n', "", 1.5, null, false]);
        const items = Array.from({ length: random.below(4) }, () => any(depth + 1));
        return random.chance(0.5) ? items : Object.fromEntries(items.map((item, at) => [`n${at}`, item]));
      };

      const tree = { top: any(0) };
      for (const start of ["", "---\n"]) {
        const expected = Object.fromEntries(leavesOf(tree, "/p"));
        assert.deepEqual(await stored(start + JSON.stringify(tree)), expected, `seed ${seed}`);
      }
    }
  });

  it("has one slash after the prefix", async () => {
    for (const prefix of ["/p", "/p/"])
      assert.deepEqual(await stored("a: 1\n/b: 2", prefix), { "/p/a": "1", "/p/b": "2" });
  });

  it("merges maps, and prefers its own members and then the first", async () => {
    const found = await stored("a: &a {x: 1, y: 1}\nb: &b {<<: *a, y: 2, z: 2}\nc: {z: 3, <<: [*b, *a]}");
    assert.deepEqual([found["/p/c/x"], found["/p/c/y"], found["/p/c/z"]], ["1", "2", "3"]);
    assert.equal(Object.keys(found).length, 8);
  });

  it("is rejected with the cause", async () => {
    for (const [text, problem] of [
      ["a: {b: 1}\na/b: 1", /:2:6: the key \/p\/a\/b is also that of the value at standard input:1:8/],
      ["# nothing", /the file is empty/],
      ["A=1", /expected a map or a list, but the file is a string/],
      ["a: {<<: b}", /expected a map or a list of maps after <</],
      ["a: &a {<<: *a}", /at most 100 levels/],
      ['{"a": 1 // b\n}', /found a comment/],
      ['[{"key": "a", "value": "1"}, {"key": "b"}]', /entry 2 needs/],
    ]) {
      await assert.rejects(read(text), problem, text);
    }
  });

  it("keeps the meaning of a list of keys", async () => {
    const entries = [{ key: "YQ==", value: "/w==", encoding: "base64" }];
    for (const content of [
      entries,
      { keys: entries },
      { keys: entries, roles: {}, users: { u: {} } },
      { header: { revision: 2 }, kvs: [{ key: "YQ==", value: "/w==" }], count: 1 },
      [{ key: "a", flags: 0, value: "/w==" }],
    ]) {
      assert.deepEqual(await stored(JSON.stringify(content)), { "/p/a": "\xff" });
    }

    const { users, warnings } = await read(JSON.stringify({ keys: entries, users: { u: {} } }));
    assert.match(warnings.join(), /without roles or users/);
    assert.equal(users.size, 0);
    assert.equal((await read('[{"key": "a", "value": "", "lease": "1f"}]')).keys[0].lease, 31n);
  });

  it("stores no password of an import's users", async () => {
    const users = "users: {app: {password: secret}}";
    await assert.rejects(read(`keys: {a: b}\n${users}`), /:2:\d+: .* would store this password/);
    assert.deepEqual(await stored(`keys: [{key: a, value: b}]\nroles:\n${users}`), { "/p/a": "b" });
    assert.equal((await stored(`port: 1\n${users}`))["/p/users/app/password"], "secret");
  });

  it("is data if it only resembles such a list", async () => {
    for (const text of [
      "[{key: a, value: b, label: c}]",
      "keys: [{kty: RSA}]",
      "kvs: [a]",
      "header: {a: b}",
      "{keys: [], users: [a]}",
    ])
      assert.match(
        Object.keys(await stored(text))[0],
        /^\/p\/(0\/key|keys\/0\/kty|kvs\/0|header\/a|keys)$/,
        text,
      );
  });

  it("is named as the remedy for an unknown section", () =>
    assert.rejects(
      readFiles(["-"], {}, async () => Buffer.from("db: {}")),
      /unknown section "db".* --under PREFIX/,
    ));
});

describe("a file below a prefix with 1 MiB of spare memory", () => {
  const small = (text) => read(text, "/p/", { bytes: () => 1024 * 1024, makeRoom() {} });
  const tooLarge = /the file needs more than the 1 MiB/;
  const list = (count) => new Array(count).fill(1);

  it("is rejected by the number of its leaves, and the length of their keys", async () => {
    await small(JSON.stringify({ a: { b: list(2_000) } }));
    await assert.rejects(small(JSON.stringify({ a: { b: list(3_000) } })), tooLarge);
    await assert.rejects(small(JSON.stringify({ ["a".repeat(10_000)]: list(200) })), tooLarge);
  });

  it("is rejected by the size of a map before that is parsed", async () => {
    const duplicates = `{"a": [{${'"b": 1,'.repeat(3_000)}}]}`;
    await assert.rejects(small(duplicates), tooLarge);
  });

  it("is rejected by the keys of its list, which are copied", async () => {
    const entries = (count) => JSON.stringify(list(count).map((_, at) => ({ key: `k${at}`, value: "" })));
    await small(entries(1_500));
    await assert.rejects(small(entries(2_000)), tooLarge);
  });

  it("is rejected by what its aliases repeat", async () => {
    const levels = list(40).map((_, at) => `k${at + 1}: &a${at + 1} [*a${at}, *a${at}]\n`);
    await assert.rejects(small(`k0: &a0 [x]\n${levels.join("")}`), tooLarge);
  });
});
