/** Injects anomalies into histories, which the checker must then reject. */
import type { Random } from "../../framework/random.ts";
import type { MicroOp, Operation } from "./history.ts";

/** An acknowledged append. `at` is the index of its completion in the history. */
interface Append {
  readonly key: number;
  readonly value: number;
  readonly at: number;
}

/**
 * Makes one transaction miss the last append to a key, although that append was acknowledged before the
 * transaction started. Throws if the history has no suitable read.
 */
export function withStaleRead(operations: readonly Operation[], random: Random): Operation[] {
  const appendedAt = new Map(
    acknowledgedAppends(operations).map(({ key, value, at }) => [`${key}/${value}`, at]),
  );
  const invokedAt = new Map<number, number>();
  const candidates: { readonly at: number; readonly key: number }[] = [];
  for (const [at, { type, process, value }] of operations.entries()) {
    if (type === "invoke") invokedAt.set(process, at);
    if (type !== "ok") continue;
    for (const [kind, key, list] of value) {
      if (kind !== "r" || value.some((op) => op[0] === "append" && op[1] === key)) continue;
      const seenAt = appendedAt.get(`${key}/${list?.at(-1)}`);
      if (seenAt !== undefined && seenAt < invokedAt.get(process)!) candidates.push({ at, key });
    }
  }
  const target = pickOne(candidates, random, "read that could be stale");
  return operations.map((operation, at) =>
    at === target.at ? changeReads(operation, target.key, (list) => list.slice(0, -1)) : operation,
  );
}

/** Removes one acknowledged append from all reads. Throws if the history has no suitable append. */
export function withLostAppend(operations: readonly Operation[], random: Random): Operation[] {
  const appends = acknowledgedAppends(operations).filter(
    ({ key, at }) => !operations[at]!.value.some((op) => op[0] === "r" && op[1] === key),
  );
  const { key, value } = pickOne(appends, random, "append that could be lost");
  return operations.map((operation) =>
    changeReads(operation, key, (list) => list.filter((other) => other !== value)),
  );
}

function acknowledgedAppends(operations: readonly Operation[]): Append[] {
  return operations.flatMap(({ type, value }, at) =>
    type === "ok"
      ? value.flatMap((op) => (op[0] === "append" ? [{ key: op[1], value: op[2], at }] : []))
      : [],
  );
}

function changeReads(
  operation: Operation,
  key: number,
  change: (list: readonly number[]) => readonly number[],
): Operation {
  const value = operation.value.map(
    (op): MicroOp => (op[0] === "r" && op[1] === key && op[2] !== null ? ["r", key, change(op[2])] : op),
  );
  return { ...operation, value };
}

function pickOne<T>(items: readonly T[], random: Random, what: string): T {
  if (items.length === 0) throw new Error(`the history has no ${what}`);
  return random.pick(items);
}
