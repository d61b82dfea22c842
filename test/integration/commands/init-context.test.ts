import assert from "node:assert/strict";
import { readlinkSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { it } from "node:test";
import { exec } from "../../framework/exec.ts";
import { freePort } from "../../framework/ports.ts";
import { scratchDir } from "../../framework/scratch.ts";
import { sourceCommand } from "../../framework/source-server.ts";

it("init does not replace a device that is named as the context file", {
  skip: process.platform === "win32" && "needs /dev/null",
}, async () => {
  const dir = scratchDir("init-context", {});
  const link = join(dir, "null");
  symlinkSync("/dev/null", link);

  const { binary, leadingArgs = [] } = sourceCommand();
  const words = ["init", `node1=127.0.0.1:${await freePort()}`, `--config-file=${join(dir, "etclite.yml")}`];
  const { status, stderr } = await exec(binary, [...leadingArgs, ...words], {
    env: { ETCDCTL_CONFIG: link },
  });
  assert.equal(status, 0, stderr);
  assert.match(stderr, /Cannot add a context \(cannot write a context to /);
  assert.equal(readlinkSync(link), "/dev/null");
});
