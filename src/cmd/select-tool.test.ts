import assert from "node:assert/strict";
import { it } from "node:test";
import { selectTool } from "./select-tool.ts";

it("selects the tool by the executable's name", () => {
  const cases: [string, string[], string, string[]][] = [
    ["/usr/bin/etclite", ["--name", "a"], "server", ["--name", "a"]],
    ["etcd", ["--name", "a"], "server", ["--name", "a"]],
    ["./bin/etcdctl", ["get", "a"], "ctl", ["get", "a"]],
    ["C:\\bin\\etcdutl.EXE", ["snapshot"], "utl", ["snapshot"]],
    ["etcdctl", ["utl"], "ctl", ["utl"]],
    ["bun", [], "server", []],
    ["constructor", ["toString"], "server", ["toString"]],
  ];
  for (const [argv0, args, name, rest] of cases) {
    const isNamed = /etc(?:d|dctl|dutl)(?:\.exe)?$/i.test(argv0);
    assert.deepEqual(selectTool(argv0, args), { name, args: rest, isNamed });
  }
});

it("ignores etclite's subcommands when invoked as etcd", () => {
  assert.equal(selectTool("etclite", ["run", "true"]).name, "run");
  assert.equal(selectTool("etcd", ["run", "true"]).name, "server");
});

it("selects the tool by the first argument", () => {
  assert.deepEqual(selectTool("etclite", ["ctl", "get", "a"]), {
    name: "ctl",
    args: ["get", "a"],
    isNamed: false,
  });
  assert.deepEqual(selectTool("etclite", ["utl"]), { name: "utl", args: [], isNamed: false });
  assert.deepEqual(selectTool("etcd", ["gateway", "start"]), {
    name: "gateway",
    args: ["start"],
    isNamed: false,
  });
  assert.deepEqual(selectTool("etcd", ["--name", "ctl"]), {
    name: "server",
    args: ["--name", "ctl"],
    isNamed: true,
  });
});
