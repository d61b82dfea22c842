/**
 * Backs up to an `rclone mount` with its default options, which has no hard links and accepts only sequential
 * writes.
 */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { existsSync, mkdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { exec, killOnExit, mustExec } from "../../framework/exec.ts";
import { skip } from "../../framework/report.ts";
import { ServerProcess } from "../../framework/server-process.ts";
import { TestClient } from "../../framework/test-client.ts";
import { listBackups } from "./restores.ts";

export async function checkRcloneMount(binary: string, dir: string): Promise<void> {
  const version = await exec("rclone", ["version"]).catch(() => undefined);
  if (version?.status !== 0 || !existsSync("/dev/fuse")) return skip("needs rclone and FUSE");
  console.log(`     ${version.stdout.split("\n")[0]}`);

  const [remote, mount] = [join(dir, "remote"), join(dir, "mount")];
  for (const path of [remote, mount]) mkdirSync(path, { recursive: true });
  const rclone = spawn("rclone", ["--config=/dev/null", "mount", remote, mount], { stdio: "ignore" });
  killOnExit(rclone);
  const exited = once(rclone, "exit");

  try {
    await eventually("rclone has mounted the directory", () => statSync(mount).dev !== statSync(dir).dev);
    for (const key of ["first", "second"]) await backUpOneKey(binary, { dir, remote, mount }, key);

    const { stdout } = await mustExec(binary, ["utl", "drill", "--from", mount, "--temp-dir", dir]);
    assert.match(stdout, /^keys: 2$/m);
  } finally {
    // rclone unmounts on SIGTERM.
    rclone.kill();
    await exited;
  }
}

type Paths = Readonly<Record<"dir" | "remote" | "mount", string>>;

async function backUpOneKey(binary: string, { dir, remote, mount }: Paths, key: string): Promise<void> {
  const flags = [`--backup-to=${mount}`, "--backup-delay=500ms"];
  const server = await ServerProcess.ready({ binary, dir, flags });
  const client = new TestClient(server.url);
  try {
    // The file needs several writes.
    const revision = await client.put(key, randomBytes(200_000).toString("hex"));
    const isUploaded = async () =>
      (await listBackups(binary, remote)).chains.at(-1)?.to.revision === revision;
    await eventually(`revision ${revision} is in the remote`, isUploaded, { intervalMs: 500 });
  } finally {
    client.close();
    await server.stop();
  }
}
