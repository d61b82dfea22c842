/** Cross-checks the suite's own linearizability checker with porcupine, which etcd's robustness tests use. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import type { RegisterCall } from "../../framework/linearizability/history.ts";
import { verdictsOn } from "../../framework/linearizability/porcupine.ts";

/** Minimum fraction of histories that porcupine must decide before its timeout. */
const decidedFractionMin = 0.9;

/**
 * Checks `file`, which has one key's history per line. Rejects if porcupine finds a history illegal or
 * accepts one with an injected stale read.
 */
export async function checkWithPorcupine(file: string): Promise<void> {
  const histories = readFileSync(file, "utf8").trimEnd().split("\n");
  const verdicts = await verdictsOn(histories);
  const firstIllegal = verdicts.indexOf("Illegal");
  assert.ok(firstIllegal < 0, `porcupine rejects line ${firstIllegal + 1} of ${file}`);
  const accepted = histories.filter((_, at) => verdicts[at] === "Ok");
  console.log(`porcupine accepts ${accepted.length} of ${histories.length} keys and rejects none`);
  assert.ok(accepted.length >= decidedFractionMin * histories.length, "porcupine timed out too often");
  const injected = accepted.flatMap((history) => withStaleRead(history) ?? []);
  assert.ok(injected.length > 0, "no history has a read that could be made stale");
  assert.deepEqual(
    new Set(await verdictsOn(injected)),
    new Set(["Illegal"]),
    "injected stale reads were not detected",
  );
  console.log(`porcupine rejects ${injected.length} injected stale reads`);
}

/**
 * Injects a stale read by repeating a read, with its old result, after a later put has completed. Returns
 * undefined if the history has no such pair or has calls without a response.
 */
function withStaleRead(history: string): string | undefined {
  const calls = JSON.parse(history) as RegisterCall[];
  if (calls.some(({ result }) => result === undefined)) return undefined;
  const read = calls.find(({ result }) => result?.kind === "get" && result.seen !== undefined);
  const put = read && calls.find(({ op, startMs }) => op.kind === "put" && startMs > read.endMs);
  return put && JSON.stringify([...calls, { ...read, startMs: put.endMs + 1, endMs: put.endMs + 2 }]);
}
