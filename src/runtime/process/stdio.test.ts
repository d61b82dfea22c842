import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { describe, it } from "node:test";

const isNode = !("bun" in process.versions || "deno" in process.versions);

describe("exitProcess", { skip: !isNode && "only Node replaces its process" }, () => {
  it("keeps its status if a file call is in flight, and the executable is gone", () => {
    const script = `
      import { stat } from "node:fs";
      import { exitProcess } from ${JSON.stringify(new URL("stdio.ts", import.meta.url))};
      process.execPath += ".missing";
      stat(".", () => {});
      exitProcess(3);`;
    assert.equal(spawnSync(process.execPath, ["--input-type=module", "--eval", script]).status, 3);
  });

  it("does not replace the process for the file call that has just completed", () => {
    const script = `
      import { writeSync } from "node:fs";
      import { stat } from "node:fs/promises";
      import { exitAfterCallback } from ${JSON.stringify(new URL("stdio.ts", import.meta.url))};
      process.execve = () => writeSync(1, "replaced");
      await stat(".");
      exitAfterCallback(3);`;
    const { status, stdout } = spawnSync(process.execPath, ["--input-type=module", "--eval", script]);
    assert.deepEqual([status, String(stdout)], [3, ""]);
  });
});
