/**
 * Checks a history with `adya`, which searches for dependency cycles between transactions like Jepsen's Elle.
 */

import { once } from "node:events";
import { createWriteStream } from "node:fs";
import { exec } from "../../framework/exec.ts";
import type { Operation } from "./history.ts";

export interface Verdict {
  readonly isAccepted: boolean;
  /** The checker's output. For a rejected history it lists each anomaly type with an example. */
  readonly text: string;
  /** The checker's summary of anomaly counts by type; empty if there are none. */
  readonly found: string;
}

/** The timeout is generous, because a search that times out is inconclusive. */
const searchTimeoutMs = 60_000;

/** Checks whether a history is strictly serializable. The history is written to `file`, which is kept. */
export async function checkHistory(
  binary: string,
  operations: readonly Operation[],
  file: string,
): Promise<Verdict> {
  await writeHistory(file, operations);
  const timeout = `--cycle-search-timeout=${searchTimeoutMs}`;
  const args = ["check", "--model=list-append", "--consistency-models=strict-serializable", timeout, file];
  const { status, stdout, stderr } = await exec(binary, args, { timeoutMs: 10 * searchTimeoutMs });
  if (status > 1 || status < 0)
    throw new Error(`the checker returned no verdict for ${file}:\n${stderr}${stdout}`);
  return { isAccepted: status === 0, text: stdout, found: /^Found (.*)\.$/m.exec(stdout)?.[1] ?? "" };
}

/** Writes one JSON operation per line. */
export async function writeHistory(file: string, operations: readonly Operation[]): Promise<void> {
  const stream = createWriteStream(file);
  for (const operation of operations) {
    if (!stream.write(`${JSON.stringify(operation)}\n`)) await once(stream, "drain");
  }
  stream.end();
  await once(stream, "finish");
}
