/**
 * Measures a server while it uploads a large snapshot and reads it back, without and with encryption. Linux
 * only.
 */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { existsSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { generateKeyFile } from "../../../src/backup/keys.ts";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { ServerProcess } from "../../framework/server-process.ts";
import { TestClient } from "../../framework/test-client.ts";
import { delayText } from "./scale.ts";

const mebibyte = 1024 * 1024;

export async function checkLargeUpload(binary: string, dir: string, mebibytes: number): Promise<void> {
  const first = await ServerProcess.ready({ binary, dir });
  const client = new TestClient(first.url);
  const value = randomBytes(mebibyte / 8).toString("hex");
  for (let i = 0; i < 4 * mebibytes; i++) await client.put(`key ${i}`, value, { timeoutMs: 60_000 });
  client.close();
  await first.stop(120_000);
  const [target, keyFile] = [join(dir, "target"), join(dir, "backup.key")];
  const position = join(first.dataDir, "member", "snap", "etclite", "backup-position");
  writeFileSync(keyFile, await generateKeyFile());

  /** `peak` is that of the anonymous memory, in MiB. */
  const measure = async (name: string, ...flags: string[]) => {
    const { clientPort, peerPort } = first;
    const server = await ServerProcess.ready({
      binary,
      dir,
      clientPort,
      peerPort,
      flags: [`--backup-to=${target}`, ...flags],
    });
    let peak = 0;
    const isVerified = () => {
      peak = Math.max(peak, Math.round(server.anonymousBytes() / mebibyte));
      return existsSync(position) && readFileSync(position, "utf8").includes('"verified"');
    };
    await eventually("the snapshot is verified", isVerified, { intervalMs: 50, timeoutMs: 600_000 });
    const delays = delayText(await (await fetch(`${server.url}/metrics`)).text());
    const cpuSeconds = server.cpuSeconds();
    console.log(`     ${name}: ${cpuSeconds} s of CPU, ${peak} MiB; event loop delay: ${delays}`);
    await server.stop();
    for (const path of [target, position]) rmSync(path, { recursive: true });
    return { peak, cpuSeconds };
  };
  const { peak: plainPeak } = await measure("plaintext");
  const { peak, cpuSeconds } = await measure("encrypted", `--backup-key-file=${keyFile}`);
  assert.ok(peak <= plainPeak + 64, `encryption needs ${peak - plainPeak} MiB`);
  // Such a member compiles nothing but the cipher, which is many times slower in the interpreter.
  const small = await measure("encrypted at 64 MiB", `--backup-key-file=${keyFile}`, "--memory-limit=64MiB");
  assert.ok(small.cpuSeconds < 3 * cpuSeconds, `${small.cpuSeconds} s of CPU against ${cpuSeconds} s`);
}
