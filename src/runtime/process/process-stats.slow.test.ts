import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { it } from "node:test";
import { fileURLToPath } from "node:url";

const script = fileURLToPath(new URL("../testing/measure-without-descriptors.ts", import.meta.url));
const deno = "deno" in process.versions ? ["run", "-A", "--no-check"] : [];

it("keeps the previous measurement of memory while no file can be opened", {
  timeout: 60_000,
  skip: process.platform !== "linux" && "only Linux measures through files",
}, () => {
  const args = ["-c", 'ulimit -n 128; exec "$@"', "sh", process.execPath, ...deno, script];
  const { status, stdout, stderr } = spawnSync("sh", args, { encoding: "utf8" });
  assert.equal(status, 0, stderr);
  assert.ok(Number(stdout) > 1024 * 1024, stdout);
});
