/** Kills a WAL writer process at random times and verifies the recovered WAL. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import type { RaftIndex } from "../../../src/lib/ids.ts";
import { Prng } from "../../../src/lib/testing/prng.ts";
import { openWal } from "../../../src/storage/wal/open.ts";

export const killMetadata = Uint8Array.from([7]);
export const killSegmentBytes = 512 * 1024;

/** Returns the payload of an entry, derived only from its index. */
export function contentOf(index: number): Uint8Array {
  const data = new Uint8Array(index % 700);
  for (let i = 0; i < data.length; i++) data[i] = (index * 31 + i) & 255;
  return data;
}

/** Kills a writer `rounds` times, reusing the same WAL in each round. Throws on the first violation. */
export async function walKillTrials(
  seed: number,
  rounds: number,
): Promise<{ entries: number; repaired: number }> {
  const random = new Prng(seed);
  const root = mkdtempSync(join(tmpdir(), "wal-kill-"));
  const dir = join(root, "log");
  let repaired = 0;
  let entries = 0;
  try {
    for (let round = 0; round < rounds; round++) {
      const acknowledged = await runAndKill(dir, seed + round, 20 + random.below(150));
      const onWarning = (message: string) => {
        if (message.startsWith("repaired")) repaired++;
      };
      const options = { dir, metadata: killMetadata, segmentBytes: killSegmentBytes, onWarning };
      const { wal, contents } = await openWal(options, 0 as RaftIndex);
      await wal.close();
      if (contents.lastIndex < acknowledged) {
        throw new Error(
          `seed ${seed}, round ${round}: ${acknowledged} acknowledged, ${contents.lastIndex} found`,
        );
      }
      for (const { index, data } of contents.entries) {
        if (!Buffer.from(data).equals(contentOf(index)))
          throw new Error(`seed ${seed}: entry ${index} differs`);
      }
      if (contents.entries.length !== contents.lastIndex)
        throw new Error(`seed ${seed}: entries are missing`);
      entries = contents.lastIndex;
    }
  } finally {
    rmSync(root, { recursive: true, force: true });
  }
  return { entries, repaired };
}

/** Returns the last index that the child reported as acknowledged. */
async function runAndKill(dir: string, seed: number, afterMs: number): Promise<number> {
  const script = fileURLToPath(new URL("./wal-child.ts", import.meta.url));
  const deno = process.versions["deno"] !== undefined;
  const args = deno ? ["run", "-A", "--no-check", script] : [script];
  const child = spawn(process.execPath, [...args, dir, String(seed)], {
    stdio: ["ignore", "pipe", "inherit"],
  });
  let output = "";
  child.stdout.on("data", (chunk) => {
    output += chunk;
  });
  // Start the timer only once the child is writing.
  await once(child.stdout, "data");
  setTimeout(() => child.kill("SIGKILL"), afterMs);
  const [code] = await once(child, "close");
  if (code !== null) throw new Error(`seed ${seed}: writer exited unexpectedly with status ${code}`);
  // A killed process may have written half of its last line.
  const lines = output.slice(0, output.lastIndexOf("\n")).split("\n");
  return Number(lines.at(-1));
}
