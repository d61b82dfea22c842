/**
 * Runs the npm package on Node on a CPU that the binary does not support, under QEMU's user-mode emulation.
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import { findEmulator } from "../../../scripts/release/emulation.ts";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { type Report, skip } from "../../framework/report.ts";
import { fetchBinary, node } from "../../framework/runtimes.ts";
import { ServerProcess } from "../../framework/server-process.ts";
import { TestClient } from "../../framework/test-client.ts";

const timeoutMs = 900_000;

/** `dir` is a project in which the package is installed. */
export async function checkCpus(dir: string, report: Report): Promise<void> {
  const launcher = join(dir, "node_modules", "etclite", "src/cmd/npm/etclite.cjs");
  const native = [await fetchBinary(node), launcher];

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
