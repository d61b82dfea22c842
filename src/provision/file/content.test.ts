// biome-ignore-all lint/suspicious/noTemplateCurlyInString: the files contain references to variables.
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { textOf } from "../../lib/binary-text.ts";
import { Prng } from "../../lib/testing/prng.ts";
import type { Content } from "./content.ts";
import { merge } from "./merge.ts";
import { readFiles } from "./read-files.ts";

const read = (text: string): Promise<Content> =>
  readFiles(["-"], { SET: "secret" }, async () => Buffer.from(text));

async function storedAs(written: string): Promise<string | undefined> {
  return textOf((await read(`keys:\n  k: ${written}\n`)).keys[0]!.value);
}

describe("a value in a map of keys", () => {
  it("is stored as it is typed", async () => {
    for (const typed of [
      "004711",
      "1.10",
      "1e3",
      "0x1F",
      "no",
      "True",
      "null",
      "~",
      "",
      "2027-01-08",
      "${SET}",
    ]) {
      assert.equal(await storedAs(typed), typed);
    }
    assert.equal(await storedAs('"a\\tü"'), "a\tü");
    assert.equal(await storedAs("|\n    a\n    b"), "a\nb\n");
  });

  it("is stored as JSON if it is a map or a list, with every digit and in its order", async () => {
    assert.equal(
      await storedAs("{b: 12345678901234567890, 2: 1.10, 1: [007, '1', True, ~, no], __proto__: {}}"),
      '{"b":12345678901234567890,"2":1.10,"1":["007","1",true,null,"no"],"__proto__":{}}',
    );
    const { keys } = await read('{"keys": {"a": {"b": 12345678901234567890, "2": [ 1.10 ]}, "b": 1.0}}');
    assert.deepEqual(
      keys.map(({ value }) => value),
      ['{"b":12345678901234567890,"2":[1.10]}', "1.0"],
    );
  });

  it("equals what JSON.parse reads", async () => {
    const random = new Prng(1);
    const text = (): string =>
      Array.from({ length: random.below(4) }, () => '"\\\n],ü:'[random.below(7)]).join("");
    const any = (depth: number): unknown => {
      const some = (): unknown[] => Array.from({ length: random.below(4) }, () => any(depth + 1));
      const scalars = [text, () => random.below(1000) / -8 || 0, () => null, () => true];
      const makers =
        depth > 3
          ? scalars
          : [...scalars, some, () => Object.fromEntries(some().map((item) => [text(), item]))];
      return makers[random.below(makers.length)]!();
    };

    for (let round = 0; round < 300; round++) {
      const value = [any(0), any(0)];
      const json = JSON.stringify({ keys: { k: value } }, undefined, round % 3);
      for (const file of [json, `---\n${json}`]) {
        assert.equal(textOf((await read(file)).keys[0]!.value), JSON.stringify(value), file);
      }
    }
  });
});

describe("a file", () => {
  it("is rejected with the position and what was expected", async () => {
    for (const [text, problem] of [
      ["# nothing\n", /:1:1: the file is empty/],
      ["{}", /:1:1: expected the sections/],
      ["keys: {a: 1}\nuser: {}", /:2:7: unknown section "user"/],
      ["keys: a", /:1:7: expected a map of keys/],
      ["keys:\n  1: a\n  '1': b", /:3:3: duplicate key/],
      ['{"keys": {"a": 1,\n"\\u0061": 2}}', /:2:1: duplicate key/],
      ['keys: {"": a}', /expected a key that is not empty/],
      ["keys: {a: &a {b: 1}, c: {<<: *a}}", /:1:26: maps cannot be merged/],
      ["keys: {a: &a [*a]}", /at most 100 levels/],
      ["[".repeat(100_000), /at most 100 levels/],
      ["- ".repeat(300), /standard input:1:1: values are nested too deeply$/],
      ["roles: {r: [/config/]}", /:1:13: expected a grant like read:PREFIX/],
      ["roles: {r: [{access: read, key: b, range-end: a}]}", /sorts after the key/],
      ["roles: {r: [{access: read, key: a, prefix: true}]}", /:1:44: expected a grant/],
      ['roles: {root: ["read:/"]}', /the role root has every permission/],
      ["users: {root: {absent: true}}", /the user root cannot be absent/],
      ["roles: {root: {absent: true}}", /the role root cannot be absent/],
      ["roles: {r: {absent: false}}", /expected a list like .* or \{absent: true\}/],
      ["users: {u: {absent: yes}}", /expected true or false/],
      ["users: {u: {absent: true, roles: []}}", /no other field beside absent/],
      [
        "roles: {r: {absent: true}}\nusers: {u: {roles: [r]}}",
        /:2:12: the user u has the role r, but it is absent at .*:1:12/,
      ],
      ["users: {u: {password: a, no-password: true}}", /not both/],
      ['users: {u: {password: ""}}', /1 to 72 bytes/],
      [`users: {u: {password: ${"ü".repeat(37)}}}`, /1 to 72 bytes/],
    ] as const) {
      await assert.rejects(read(text), problem, text.slice(0, 80));
    }
  });

  it("never has its passwords quoted in an error", async () => {
    for (const user of [
      "hunter2",
      "{password:hunter2}",
      "{password: a,hunter2}",
      "{password: *hunter2}",
      "{password: !hunter2 a}",
      '{password: "${hunter2"}',
    ]) {
      await assert.rejects(
        read(`users:\n  u: ${user}`),
        ({ message }: Error) => !message.includes("hunter2"),
      );
    }
  });

  it("never has the values quoted that a missing quote has made part of a name", async () => {
    for (const [text, problem] of [
      ['users":{"u":{"password":"hunter2","roles": []', /unknown section "users\\":\.\.\."/],
      ["- {key: a, value:hunter2}", /:1:12: expected a colon, a space and a value [^2]*$/],
      ["- {key: a, value:hunter2: b}", /unknown field "value:\.\.\."/],
    ] as const) {
      await assert.rejects(read(text), problem);
    }
  });

  it("is invalid if it is any part of an export", async () => {
    const keys = '[\n{"key":"a","value":"]"},\n{"key":"b","value":"}"}\n]';
    for (const whole of [keys, `{"keys":${keys},\n"roles":{\n"r":[]\n},\n"users":{\n\n}}`]) {
      assert.equal((await read(whole)).keys.length, 2);
      for (let end = 0; end < whole.length; end++) await assert.rejects(read(whole.slice(0, end)));
    }
  });
});

describe("several files", () => {
  const merged = async (...texts: string[]): Promise<Content> => merge(await Promise.all(texts.map(read)));

  it("may repeat a definition, or add a password", async () => {
    const first = 'keys: {a: 1}\nroles: {r: ["read:/", "write:/"]}\nusers: {u: {roles: [r]}}';
    const second = 'keys: {a: "1", b: 2}\nroles: {r: ["readwrite:/"]}\nusers: {u: {password: "${SET}"}}';
    const { keys, users } = await merged(first, second);
    assert.deepEqual([keys.length, users.get("u")!.password, users.get("u")!.roles], [2, "secret", ["r"]]);
  });

  it("may not define what another says is absent", async () => {
    const absent = "users: {u: {absent: true}}\nroles: {r: {absent: true}}";
    assert.deepEqual([...(await merged(absent, "keys: {}", absent)).absent.users.keys()], ["u"]);
    for (const other of ["users: {u: {absent: false}}", "roles: {r: []}", "users: {v: {roles: [r]}}"])
      await assert.rejects(merged(other, absent), /but it is absent at/);
  });

  it("may not differ", async () => {
    for (const [first, second] of [
      ["keys: {a: 1}", "keys: {a: 2}"],
      ['roles: {r: ["read:/"]}', 'roles: {r: ["write:/"]}'],
      ["users: {u: {roles: []}}", "users: {u: {roles: [r]}}"],
      ["users: {u: {password: a}}", "users: {u: {no-password: true}}"],
    ] as const) {
      await assert.rejects(
        merged(first, `\n${second}`),
        /input:2:\d+: .* differs from that at standard input:1:/,
      );
    }
  });
});

it("rejects what would silently mean something else than its author intended", async () => {
  await assert.rejects(
    read("keys:\n  color: #ff0000\n"),
    /:2:\d+: a value that starts with "#" needs quotes/,
  );
  await assert.rejects(read("roles:\n  r: [read:/config/*]\n"), /a prefix, not a pattern/);
  await assert.rejects(read("users:\n  u: { password: $SET }\n"), /put braces around/);
  await assert.rejects(read('roles:\n  r: ["read: /config/"]\n'), /no space between/);
  await assert.rejects(storedAs("!!binary aGVsbG8="), /expected no tag/);
  await assert.rejects(storedAs('"\\ud800"'), /lone surrogate/);
  assert.equal(await storedAs("# Empty."), "");
});
