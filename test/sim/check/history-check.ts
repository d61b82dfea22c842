/** Checks that the calls to each key are linearizable. */
import type { History } from "../../framework/linearizability/history.ts";
import { checkLinearizable } from "../../framework/linearizability/linearizability.ts";
import { Violation } from "./violation.ts";

export function checkHistories(history: History): void {
  for (const key of history.keys) {
    const verdict = checkLinearizable(history.of(key));
    if (verdict.kind !== "impossible") continue;
    const stuck = verdict.stuck
      .map(({ client, op, startMs, endMs, result }) => JSON.stringify({ client, op, startMs, endMs, result }))
      .join("\n    ");
    throw new Violation("linearizable", `calls to ${key} have no valid linearization:\n    ${stuck}`);
  }
}
