import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { describeFlags, type Flag, FlagError, parseArgv } from "./flags.ts";

const flags: readonly Flag[] = [
  { name: "write-out", short: "w", kind: "string", default: "simple", usage: "set the output format" },
  { name: "debug", short: "d", kind: "bool", default: false, usage: "say more" },
  { name: "limit", kind: "uint", default: 0n, usage: "how many" },
  { name: "timeout", kind: "duration", default: 5000, usage: "how long" },
];

function parsed(...argv: string[]) {
  const { values, args } = parseArgv(argv, flags);
  return {
    args,
    format: values.string("write-out"),
    debug: values.bool("debug"),
    limit: values.uint("limit"),
    timeoutMs: values.durationMs("timeout"),
  };
}

const defaults = { args: [], format: "simple", debug: false, limit: 0n, timeoutMs: 5000 };

describe("flags", () => {
  it("have defaults", () => assert.deepEqual(parsed(), defaults));

  it("read a list as CSV", () => {
    const list: Flag = { name: "list", kind: "strings", default: [], usage: "some items" };
    const items = (text: string) => parseArgv(["--list", text], [list]).values.strings("list");
    assert.deepEqual(items('"a,b",c,"d""e",'), ["a,b", "c", 'd"e', ""]);
  });

  it("accept long and short forms", () => {
    for (const argv of [
      ["-w", "json"],
      ["-wjson"],
      ["-w=json"],
      ["--write-out", "json"],
      ["--write-out=json"],
    ]) {
      assert.deepEqual(parsed(...argv), { ...defaults, format: "json" }, argv.join(" "));
    }
    assert.deepEqual(parsed("-dw", "json"), { ...defaults, debug: true, format: "json" });
    assert.deepEqual(parsed("--write-out="), { ...defaults, format: "" });
  });

  it("may be interspersed with arguments until --", () => {
    const argv = ["a", "--debug", "b", "-w", "json", "--", "--limit", "-x"];
    assert.deepEqual(parsed(...argv), {
      ...defaults,
      args: ["a", "b", "--limit", "-x"],
      debug: true,
      format: "json",
    });
    assert.deepEqual(parsed("-", "x").args, ["-", "x"]);
  });

  it("do not consume the next argument if boolean", () => {
    assert.deepEqual(parsed("--debug", "false"), { ...defaults, debug: true, args: ["false"] });
    assert.deepEqual(parsed("--debug=false"), defaults);
  });

  it("parse numbers and durations in Go syntax", () => {
    assert.equal(parsed("--limit", "18446744073709551615").limit, 2n ** 64n - 1n);
    assert.equal(parsed("--limit=0x10").limit, 16n);
    assert.equal(parsed("--timeout", "1m30s").timeoutMs, 90_000);
  });

  it("are rejected with pflag's messages", () => {
    const cases: [string[], string][] = [
      [["--nope"], "unknown flag: --nope"],
      [["--nope=1"], "unknown flag: --nope"],
      [["-x"], "unknown shorthand flag: 'x' in -x"],
      [["-dx"], "unknown shorthand flag: 'x' in -x"],
      [["--limit"], "flag needs an argument: --limit"],
      [["-w"], "flag needs an argument: 'w' in -w"],
      [["---limit"], "bad flag syntax: ---limit"],
      [["--=1"], "bad flag syntax: --=1"],
      [
        ["--limit", "-1"],
        'invalid argument "-1" for "--limit" flag: strconv.ParseUint: parsing "-1": invalid syntax',
      ],
      [
        ["--limit", "99999999999999999999"],
        'invalid argument "99999999999999999999" for "--limit" flag: strconv.ParseUint: parsing "99999999999999999999": value out of range',
      ],
      [
        ["-d=7"],
        'invalid argument "7" for "-d, --debug" flag: strconv.ParseBool: parsing "7": invalid syntax',
      ],
      [["--timeout", "5"], 'invalid argument "5" for "--timeout" flag: time: missing unit in duration "5"'],
    ];
    for (const [argv, message] of cases) {
      assert.throws(() => parsed(...argv), FlagError, argv.join(" "));
      assert.throws(() => parsed(...argv), { message }, argv.join(" "));
    }
  });

  it("are listed by name with their non-zero defaults", () => {
    assert.equal(
      describeFlags(flags),
      [
        "  -d, --debug              say more",
        "      --limit uint         how many",
        "      --timeout duration   how long (default 5s)",
        '  -w, --write-out string   set the output format (default "simple")',
        "",
      ].join("\n"),
    );
  });
});
