/**
 * Runs the npm package on Node on CPUs that the binary does not support, under QEMU's user-mode emulation.
 */
import assert from "node:assert/strict";
import { existsSync, mkdirSync, readdirSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { findEmulator } from "../../../scripts/release/emulation.ts";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { mustExec } from "../../framework/exec.ts";
import { toolsDir } from "../../framework/paths.ts";
import { type Report, skip } from "../../framework/report.ts";
import { fetchBinary, node } from "../../framework/runtimes.ts";
import { ServerProcess } from "../../framework/server-process.ts";
import { TestClient } from "../../framework/test-client.ts";
import { prepareOnce } from "../../framework/tools.ts";

/** The first Debian release whose Node is recent enough. The npm registry has no such Node for 32-bit ARM. */
const debianRelease = "forky";
const keyring = "/usr/share/keyrings/debian-archive-keyring.gpg";
const timeoutMs = 900_000;

/** `dir` is a project in which the package is installed. */
export async function checkCpus(dir: string, report: Report): Promise<void> {
  const launcher = join(dir, "node_modules", "etclite", "src/cmd/npm/etclite.cjs");
  const native = [await fetchBinary(node), launcher];

  const on32BitArm = async () => {
    const emulator = findEmulator("arm") ?? skip("qemu-user-static is not installed");
    if (!existsSync(keyring)) skip("debian-archive-keyring is not installed");
    const root = await debianNodeForArm();
    // The CPU of a Raspberry Pi 2.
    const emulated = [emulator, "-cpu", "cortex-a7", "-L", root, join(root, "usr/bin/node"), launcher];

    const { stdout } = await mustExec(emulator, [...emulated.slice(1), "--version"], { timeoutMs });
    assert.match(stdout, /^Go OS\/Arch: linux\/arm$/m);
    console.log(`  ${/Node [\d.]+/.exec(stdout)?.[0]}`);
    await serveInTurns(join(dir, "arm"), [emulated, emulated, native, emulated]);
  };
  await report.check(
    "serves on 32-bit ARM, and exchanges its data with a 64-bit host",
    on32BitArm,
    timeoutMs,
  );

  const onOldX64 = async () => {
    if (process.arch !== "x64") skip("this host's Node is not for x86-64");
    const emulator = findEmulator("x86_64") ?? skip("qemu-user-static is not installed");
    await serveInTurns(join(dir, "x64"), [[emulator, "-cpu", "qemu64", ...native], native]);
  };
  await report.check("serves on an x86-64 CPU without SSE4.2", onOldX64, timeoutMs);
}

/**
 * Runs each command as the server of one data directory. Each must serve all earlier writes, and is killed
 * after its own.
 */
async function serveInTurns(dir: string, commands: readonly (readonly string[])[]): Promise<void> {
  const written = new Map<string, string>();
  const leases: bigint[] = [];
  let revision = 1;
  let hash: string | undefined;

  for (const [turn, [binary = "", ...leadingArgs]] of commands.entries()) {
    const server = await ServerProcess.start({ binary, leadingArgs, dir });
    await server.ready(timeoutMs, 100);
    const client = new TestClient(server.url);

    for (const [key, value] of written) assert.ok((await client.get(key)) === value, key);
    for (const lease of leases) assert.equal(await client.renew(lease), 3600);
    if (hash !== undefined) assert.equal(await client.hashKv(revision), hash);

    const watched: string[] = [];
    client.watchAll(1, ({ events }) =>
      watched.push(...events.map(({ kv }) => Buffer.from(kv!.key).toString())),
    );

    // The ID needs all 63 bits, and the values take the paths for short and for long checksums.
    const lease = await client.grant(3600, 0x7fff_ffff_ffff_fff0n + BigInt(turn));
    leases.push(lease);
    for (const bytes of [1, 5_000, 1_000_000]) {
      const [key, value] = [`${turn}/${bytes}`, "".padEnd(bytes, `${turn} abcdefghi`)];
      assert.equal(await client.put(key, value, { lease }), ++revision);
      written.set(key, value);
    }
    await eventually("the watcher has every write", async () => watched.length >= written.size);
    assert.deepEqual(watched, [...written.keys()]);

    hash = await client.hashKv(revision);
    client.close();
    await server.kill();
  }
}

/**
 * Returns a directory with Debian's `nodejs` for armhf and its dependencies. The host's own package database
 * is not changed.
 */
async function debianNodeForArm(): Promise<string> {
  const root = join(toolsDir, `node-${debianRelease}-armhf`);
  await prepareOnce("Node for 32-bit ARM", root, async () => {
    const apt = join(root, "apt");
    for (const name of ["lists/partial", "archives/partial", "empty"])
      mkdirSync(join(apt, name), { recursive: true });
    writeFileSync(join(apt, "status"), "");
    writeFileSync(
      join(apt, "sources.list"),
      `deb [signed-by=${keyring}] http://deb.debian.org/debian ${debianRelease} main\n`,
    );

    const options = [
      `Dir::State=${apt}`,
      `Dir::State::status=${apt}/status`,
      `Dir::Cache=${apt}`,
      `Dir::Etc::SourceList=${apt}/sources.list`,
      `Dir::Etc::SourceParts=${apt}/empty`,
      "APT::Architecture=armhf",
      "APT::Architectures=armhf",
      "APT::Install-Recommends=false",
      "Acquire::Languages=none",
      "Debug::NoLocking=true",
    ].map((option) => `--option=${option}`);
    await mustExec("apt-get", [...options, "update"], { timeoutMs });
    await mustExec("apt-get", [...options, "install", "--yes", "--download-only", "nodejs"], { timeoutMs });

    const packages = readdirSync(join(apt, "archives")).filter((name) => name.endsWith(".deb"));
    for (const name of packages) await mustExec("dpkg-deb", ["--extract", join(apt, "archives", name), root]);
    symlinkSync("usr/lib", join(root, "lib"));
    rmSync(apt, { recursive: true });
  });
  return root;
}
