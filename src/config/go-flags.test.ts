import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { readGoFlags } from "./go-flags.ts";

function read(...args: string[]) {
  const set: [string, string][] = [];
  const flag = (name: string, isBool: boolean) => ({
    name,
    isBool,
    set(value: string) {
      if (value === "bad") throw new Error("parse error");
      set.push([name, value]);
    },
  });
  const flags = new Map(
    [flag("name", false), flag("n", false), flag("on", true)].map((one) => [one.name, one]),
  );
  const { rest, help } = readGoFlags(args, (name) => flags.get(name));
  return { set, rest, help };
}

describe("readGoFlags", () => {
  it("accepts one or two dashes, and a space or an equals sign", () => {
    const { set, rest } = read("-name", "a", "--name", "b", "-name=c", "--name=d=e", "-n", "-x", "--n=");
    assert.deepEqual(set, [
      ["name", "a"],
      ["name", "b"],
      ["name", "c"],
      ["name", "d=e"],
      ["n", "-x"],
      ["n", ""],
    ]);
    assert.deepEqual(rest, []);
  });

  it("does not consume the next argument for a boolean", () => {
    assert.deepEqual(read("--on", "-on=false", "--on=T"), {
      set: [
        ["on", "true"],
        ["on", "false"],
        ["on", "T"],
      ],
      rest: [],
      help: false,
    });
    assert.deepEqual(read("--on", "false", "--name", "a").rest, ["false", "--name", "a"]);
  });

  it('stops at "--", "-" or a non-flag argument', () => {
    assert.deepEqual(read("--name", "a", "--", "--name", "b").rest, ["--name", "b"]);
    assert.deepEqual(read("-", "--name", "b").rest, ["-", "--name", "b"]);
    assert.deepEqual(read("word", "--name", "b").rest, ["word", "--name", "b"]);
    assert.deepEqual(read("--").rest, []);
    assert.deepEqual(read("--name", "--").set, [["name", "--"]]);
  });

  it("recognizes the help flags", () => {
    for (const word of ["-h", "--h", "-help", "--help", "--help=1"]) {
      assert.deepEqual(read("--name", "a", word, "--nonsense").help, true, word);
    }
  });

  // The messages of Go's flag package.
  const errors: [string[], string][] = [
    [["--nope"], "flag provided but not defined: -nope"],
    [["-nope=1"], "flag provided but not defined: -nope"],
    [["--name"], "flag needs an argument: -name"],
    [["---name"], "bad flag syntax: ---name"],
    [["--=x"], "bad flag syntax: --=x"],
    [["-=x"], "bad flag syntax: -=x"],
    [["--name", "bad"], 'invalid value "bad" for flag -name: parse error'],
    [["--name=bad"], 'invalid value "bad" for flag -name: parse error'],
    [["--on=bad"], 'invalid boolean value "bad" for -on: parse error'],
  ];
  for (const [args, message] of errors) {
    it(`rejects ${args.join(" ")}`, () => {
      assert.throws(() => read(...args), { name: "UsageError", message });
    });
  }

  it("sets the flags that precede an error", () => {
    const seen: string[] = [];
    const find = (name: string) =>
      name === "name" ? { name, isBool: false, set: (value: string) => seen.push(value) } : undefined;
    assert.throws(() => readGoFlags(["--name", "a", "--nope"], find));
    assert.deepEqual(seen, ["a"]);
  });
});
