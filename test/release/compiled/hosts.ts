/** Runs the binary on hosts that restrict it: it must serve, or name the cause and the remedy. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { findEmulator } from "../../../scripts/release/emulation.ts";
import { exec } from "../../framework/exec.ts";
import { repository } from "../../framework/paths.ts";
import { skip } from "../../framework/report.ts";
import { ServerProcess } from "../../framework/server-process.ts";
import { TestClient } from "../../framework/test-client.ts";

/** A wrapper script would apply the restriction to an emulator instead. */
function requireLinuxExecutable(binary: string): void {
  const isElf = readFileSync(binary).toString("latin1", 0, 4) === "\x7fELF";
  if (!isElf) skip("the server is not a Linux executable");
}

export const hostChecks: Record<string, (binary: string, dir: string) => Promise<void>> = {
  async "names the missing features of an old CPU, and runs on the oldest supported one"(binary) {
    requireLinuxExecutable(binary);
    if (process.arch !== "x64") skip("the server is not for x86-64");
    const emulator = findEmulator("x86_64") ?? skip("qemu-user-static is not installed");
    const runOn = (cpu: string) => exec(emulator, ["-cpu", cpu, binary, "--version"]);

    const missingByCpu = {
      qemu64: "SSSE3 SSE4.1 SSE4.2 POPCNT",
      kvm64: "SSSE3 SSE4.1 SSE4.2 POPCNT",
      Penryn: "SSE4.2 POPCNT",
    };
    for (const [cpu, missing] of Object.entries(missingByCpu)) {
      const { status, stderr } = await runOn(cpu);
      assert.equal(status, 1, stderr);
      assert.ok(stderr.includes(`features: ${missing}\n`), stderr);
      assert.match(stderr, /change the CPU type .* to host or x86-64-v2/);
    }
    assert.match((await runOn("Nehalem")).stdout, /^etclite Version: /m);
  },

  // The data limit counts the same reservations as vm.overcommit_memory=2, but applies to one process.
  async "serves under a limit on reserved memory, and logs the limit"(binary, dir) {
    requireLinuxExecutable(binary);
    const unit = readFileSync(join(repository, "deploy/systemd/etclite.service"), "utf8");
    const minimalSizes = unit.match(/BUN_JSC_\w+=\d+/g) ?? [];

    // With the last two limits, Bun's own choice of sizes crashes the machine-code build.
    for (const mebibytes of [330, 460, 720]) {
      const leadingArgs = [`--data=${mebibytes * 2 ** 20}`, "env", ...minimalSizes, binary];
      const server = await ServerProcess.ready({ binary: "prlimit", leadingArgs, dir });
      const client = new TestClient(server.url);
      await client.put("key", `${mebibytes}`);
      assert.equal(await client.get("key"), `${mebibytes}`);

      // The unit's sizes are enough to start, but not for heavy load.
      const environment = readFileSync(`/proc/${server.pid}/environ`, "utf8").split("\0");
      assert.deepEqual(
        minimalSizes.filter((variable) => environment.includes(variable)),
        [],
      );

      await server.logged(new RegExp(`"setting":"ulimit -d","available":"${mebibytes}MiB"`));
      await server.logged(new RegExp(`"memory-limit":"${mebibytes / 2}MiB"`));
      await server.stop();
    }
  },
};
