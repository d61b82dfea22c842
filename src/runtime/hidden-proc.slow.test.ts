/** The adapters that read /proc, in a container and under systemd's `ProcSubset=pid`. */
import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { fileURLToPath } from "node:url";

const dir = mkdtempSync(join(tmpdir(), "etclite-proc-"));
after(() => rmSync(dir, { recursive: true }));

const program = fileURLToPath(new URL("./testing/print-host-facts.ts", import.meta.url));
const runtime = [process.execPath, ...("deno" in process.versions ? ["run", "-A", "--no-check"] : [])];
const hasFfi = "bun" in process.versions || "deno" in process.versions;

const mountAll = "mount -t proc proc /proc";
const mountSubset = "mount -t proc -o subset=pid,hidepid=invisible proc /proc";
const addRoute =
  "ip link add left type veth peer name right && ip link set left up && ip link set right up && " +
  "ip address add 192.0.2.7/24 dev left && ip route add default dev left";

/** Runs the shell commands `setUp`, and then `command`, in new namespaces. */
function runIsolated(setUp: string, command: readonly string[]) {
  const namespaces = ["--map-root-user", "--mount", "--net", "--pid", "--fork"];
  const args = [...namespaces, "sh", "-c", `${setUp} && exec "$@"`, "-", ...command];
  return spawnSync("unshare", args, { encoding: "utf8" });
}

const canSetUp = (setUp: string): boolean => runIsolated(setUp, ["true"]).status === 0;

function outputOf(setUp: string, ...args: string[]): string {
  const { status, stdout, stderr } = runIsolated(setUp, [...runtime, program, ...args]);
  assert.equal(status, 0, stderr);
  return stdout.trim();
}

/** Returns what the program prints for a file before and while a process outside its namespaces locks it. */
async function lockReports(setUp: string): Promise<string[]> {
  const path = join(dir, "db");
  writeFileSync(path, "");
  const before = outputOf(setUp, path);

  const holder = spawn("flock", ["--no-fork", path, "sh", "-c", "echo; exec cat"]);
  try {
    await once(holder.stdout, "data");
    return [before, outputOf(setUp, path)];
  } finally {
    holder.kill();
    await once(holder, "exit");
  }
}

describe("with a restricted /proc", { skip: !canSetUp(mountSubset) && "needs namespaces of Linux" }, () => {
  it("detects a lock without /proc/locks", { skip: !hasFfi && "needs an FFI" }, async () => {
    assert.deepEqual(await lockReports(mountSubset), ["false", "true"]);
  });

  it("detects the lock of another container", { skip: !hasFfi && "needs an FFI" }, async () => {
    assert.deepEqual(await lockReports(mountAll), ["false", "true"]);
  });

  // "$@" is the program, which strace runs instead of the shell.
  const withoutFlock = `${mountSubset} && exec strace -f -o /dev/null -e trace=flock -e inject=flock:error=ENOLCK "$@"`;
  const cannotInject = !hasFfi || !canSetUp(withoutFlock);

  it("takes no failure of flock for a lock", {
    skip: cannotInject && "needs an FFI and strace",
  }, async () => {
    for (const report of await lockReports(withoutFlock)) assert.match(report, /^cannot check whether etcd/);
  });

  it("names a way out if it cannot detect a lock", { skip: hasFfi && "only without an FFI" }, async () => {
    for (const report of await lockReports(mountSubset)) {
      assert.match(report, /^cannot check whether etcd .*ENOENT.*without ProcSubset=pid/);
    }
  });

  it("finds the default host", { skip: !canSetUp(addRoute) && "needs ip and veth" }, () => {
    assert.equal(outputOf(`${mountSubset} && ${addRoute}`), "192.0.2.7");
  });
});
