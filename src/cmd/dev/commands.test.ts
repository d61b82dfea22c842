import assert from "node:assert/strict";
import { it } from "node:test";
import { runLocal } from "./commands.ts";

it("etclite dev rejects a mistyped command line with what was expected", async () => {
  for (const [line, message] of [
    ["dev kil leader --port=1", /unknown command "kil", expected kill, pause/],
    ["dev stop", /unknown command "stop", expected kill, .*Ctrl\+C/],
    ["dev --memebrs 3", /unknown flag: --memebrs; did you mean --members\?/],
    ["dev --port abc", /invalid syntax; expected an integer/],
  ] as const) {
    const [name, ...args] = line.split(" ");
    let printed = "";
    const status = await runLocal(name!, args, { out: assert.fail, err: (text) => (printed += text) });
    assert.notEqual(status, 0);
    assert.match(printed, message);
  }
});
