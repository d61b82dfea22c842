/** The judge of a history: `adya`, which searches it for cycles between transactions, as Jepsen's Elle does. */

import { once } from "node:events";
import { createWriteStream } from "node:fs";
import { exec } from "../../support/exec.ts";
import type { Operation } from "./history.ts";

export interface Verdict {
  readonly isAccepted: boolean;
  /** What the judge said: of a refused history the kinds of anomalies, each with an example. */
  readonly text: string;
  /** How many anomalies of which kinds; empty if there are none. */
  readonly found: string;
}

/** A search that ends early says nothing. */
const searchTimeoutMs = 60_000;

/** Whether a history is strictly serializable. Writes it to `file`, and leaves it there. */
export async function judge(
  binary: string,
  operations: readonly Operation[],
  file: string,
): Promise<Verdict> {
  await writeHistory(file, operations);
  const timeout = `--cycle-search-timeout=${searchTimeoutMs}`;
  const args = ["check", "--model=list-append", "--consistency-models=strict-serializable", timeout, file];
  const { status, stdout, stderr } = await exec(binary, args, { timeoutMs: 10 * searchTimeoutMs });
  if (status > 1 || status < 0) throw new Error(`the judge gave no verdict on ${file}:\n${stderr}${stdout}`);
  return { isAccepted: status === 0, text: stdout, found: /^Found (.*)\.$/m.exec(stdout)?.[1] ?? "" };
}

/** One operation a line. */
export async function writeHistory(file: string, operations: readonly Operation[]): Promise<void> {
  const stream = createWriteStream(file);
  for (const operation of operations) {
    if (!stream.write(`${JSON.stringify(operation)}\n`)) await once(stream, "drain");
  }
  stream.end();
  await once(stream, "finish");
}
