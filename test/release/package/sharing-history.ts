/** Checks what the processes of sharing.ts have recorded. */
import assert from "node:assert/strict";
import {
  History,
  type RegisterCall,
  type RegisterOp,
  type RegisterResult,
} from "../../framework/linearizability/history.ts";
import { checkLinearizable } from "../../framework/linearizability/linearizability.ts";

/** `name` is that of a process. */
export type Line = { readonly name: string } & (
  | { readonly type: "begin"; readonly caller: number; readonly key: string; readonly op: RegisterOp }
  | { readonly type: "end"; readonly caller: number; readonly result: RegisterResult & { revision?: number } }
  | { readonly type: "unknown"; readonly caller: number }
  | { readonly type: "event"; readonly revision: number; readonly key: string; readonly value: string }
  | { readonly type: "elected" | "resigned" | "killing" | "killed" }
  | { readonly type: "error"; readonly text: string }
);

/** Returns a summary. @throws AssertionError if the history breaks a guarantee. */
export function checkHistory(lines: readonly Line[]): string {
  const count = (type: Line["type"]) => lines.filter((line) => line.type === type).length;
  assert.deepEqual(
    lines.filter(({ type }) => type === "error"),
    [],
  );

  const values = checkWatches(lines);
  checkCalls(lines, values);
  checkCounts(lines, values);
  checkUnknownOutcomes(lines);
  checkTerms(lines);
  return `${count("end")} calls, ${count("unknown")} unknown, ${count("killed")} kills, ${count("elected")} terms`;
}

/**
 * Every watch reports each revision once, and all agree. Returns the value that each revision has written.
 */
function checkWatches(lines: readonly Line[]): ReadonlyMap<number, string> {
  const values = new Map<number, string>();
  const lastRevisions = new Map<string, number>();

  for (const line of lines) {
    if (line.type !== "event") continue;
    const { name, revision, value } = line;

    assert.equal(revision, (lastRevisions.get(name) ?? revision - 1) + 1, `the next revision of ${name}`);
    assert.equal(value, values.get(revision) ?? value, `the value at revision ${revision}`);
    lastRevisions.set(name, revision);
    values.set(revision, value);
  }
  return values;
}

function checkCalls(lines: readonly Line[], watched: ReadonlyMap<number, string>): void {
  const history = new History();
  const open = new Map<string, RegisterCall>();

  for (const [at, line] of lines.entries()) {
    if (line.type === "begin") open.set(callerOf(line), history.begin(line.key, 0, line.op, at));
    if (line.type !== "end") continue;

    const call = Object.assign(open.get(callerOf(line))!, { endMs: at, result: line.result });
    const value = watched.get(line.result.revision ?? 0);
    if (call.op.kind === "put" && value !== undefined) assert.equal(value, call.op.value);
  }

  for (const key of history.keys) {
    const verdict = checkLinearizable(history.of(key));
    assert.equal(verdict.kind, "linearizable", `${key}: ${JSON.stringify(verdict)}`);
  }
}

/** Each write has a value of its own. The store has it once if it succeeded, and never twice. */
function checkCounts(lines: readonly Line[], values: ReadonlyMap<number, string>): void {
  const revisions = Map.groupBy(values, ([, value]) => value);
  const open = new Map<string, RegisterOp>();

  for (const line of lines) {
    if (line.type !== "begin" && line.type !== "end") continue;
    if (line.type === "begin") open.set(callerOf(line), line.op);

    const op = open.get(callerOf(line))!;
    if (op.kind !== "put" && op.kind !== "cas") continue;

    const count = revisions.get(op.value)?.length ?? 0;
    assert.ok(count <= 1, `the write of ${op.value} was applied ${count} times`);
    if (line.type === "begin") continue;

    const isRejected = line.result.kind === "cas" && !line.result.succeeded;
    assert.equal(count, isRejected ? 0 : 1, `the number of writes of ${op.value}`);
  }
}

const callerOf = ({ name, caller }: { readonly name: string; readonly caller: number }) =>
  `${name}/${caller}`;

/** An outcome is unknown only if a process was killed since the caller last began a call that succeeded. */
function checkUnknownOutcomes(lines: readonly Line[]): void {
  const begunAt = new Map<string, number>();
  const servedAt = new Map<string, number>();
  let killedAt = -1;

  for (const [at, line] of lines.entries()) {
    if (line.type === "killing") killedAt = Number.POSITIVE_INFINITY;
    if (line.type === "killed") killedAt = at;
    if (line.type === "begin") begunAt.set(callerOf(line), at);
    if (line.type === "end") servedAt.set(callerOf(line), begunAt.get(callerOf(line))!);
    if (line.type !== "unknown") continue;

    const followsKill = killedAt > (servedAt.get(callerOf(line)) ?? -1);
    assert.ok(followsKill, `line ${at + 1}: a call of ${line.name} has failed without a kill`);
  }
}

/** A process that is being killed may still write a line, but nothing depends on its term any more. */
function checkTerms(lines: readonly Line[]): void {
  const doomed = new Set<string>();
  let leader: string | undefined;

  for (const [at, { type, name }] of lines.entries()) {
    if (type === "killing") doomed.add(name);
    if (type === "resigned" && name === leader) leader = undefined;
    if (type !== "elected") continue;

    const isVacant = leader === undefined || doomed.has(leader);
    assert.ok(isVacant, `line ${at + 1}: ${name} is elected while ${leader} leads`);
    leader = name;
  }
}
