/** A second judge of linearizability: porcupine, which etcd's robustness tests use. The suite's own judge was written here. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { mustExec } from "../../support/exec.ts";
import type { RegisterCall } from "../../support/linearizability/history.ts";
import { goProgram } from "../../support/tools.ts";

/** The part of the histories that porcupine has to decide in its time. */
const decidedPartMin = 0.9;

/** `file` has the calls to one key in each line. Rejects if porcupine refuses a history, or accepts a falsified one. */
export async function judgeByPorcupine(file: string): Promise<void> {
  const histories = readFileSync(file, "utf8").trimEnd().split("\n");
  const verdicts = await verdictsOn(histories);
  const refused = verdicts.indexOf("Illegal");
  assert.ok(refused < 0, `porcupine refuses line ${refused + 1} of ${file}`);
  const accepted = histories.filter((_, at) => verdicts[at] === "Ok");
  console.log(`porcupine accepts ${accepted.length} of ${histories.length} keys, and refuses none`);
  assert.ok(accepted.length >= decidedPartMin * histories.length, "porcupine ran out of time too often");
  const planted = accepted.flatMap((history) => withStaleRead(history) ?? []);
  assert.ok(planted.length > 0, "no history has a read that could be made stale");
  assert.deepEqual(
    new Set(await verdictsOn(planted)),
    new Set(["Illegal"]),
    "planted stale reads were missed",
  );
  console.log(`porcupine refuses ${planted.length} planted stale reads`);
}

async function verdictsOn(histories: readonly string[]): Promise<string[]> {
  const program = await goProgram("test/tools/porcupine");
  const { stdout } = await mustExec(program, [], { input: histories.join("\n"), timeoutMs: 3_600_000 });
  return stdout.trimEnd().split("\n");
}

/** Repeats a read, with its old answer, after a later put has ended. Undefined if there are no such calls, or unanswered ones. */
function withStaleRead(history: string): string | undefined {
  const calls = JSON.parse(history) as RegisterCall[];
  if (calls.some(({ result }) => result === undefined)) return undefined;
  const read = calls.find(({ result }) => result?.kind === "get" && result.seen !== undefined);
  const put = read && calls.find(({ op, startMs }) => op.kind === "put" && startMs > read.endMs);
  return put && JSON.stringify([...calls, { ...read, startMs: put.endMs + 1, endMs: put.endMs + 2 }]);
}
