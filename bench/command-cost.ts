/** The CPU time and the peak memory of a command. Its output is the file `log` in its directory. */
import assert from "node:assert/strict";
import { ServerProcess } from "../test/framework/server-process.ts";
import { mebibytes, sleep } from "./context.ts";

const sampleIntervalMs = 10;

/** Samples a command until it has succeeded. */
export async function costOf(binary: string, baseFlags: readonly string[], dir: string) {
  const command = await ServerProcess.start({ binary, baseFlags, dir });
  const cost = { cpuSeconds: 0, anonymousMiB: 0 };

  while (command.exit === undefined) {
    try {
      cost.cpuSeconds = command.cpuSeconds();
      cost.anonymousMiB = Math.max(cost.anonymousMiB, mebibytes(command.anonymousBytes()));
    } catch {
      // The process has just ended.
    }
    await sleep(sampleIntervalMs);
  }

  if (command.exit.status !== 0) assert.fail(command.logTail());
  return cost;
}
