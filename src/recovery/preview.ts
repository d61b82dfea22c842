/** Looks ahead in the recovery without performing anything, for `utl check` and the reference table. Pure. */
import { decide } from "./decide.ts";
import type { Facts } from "./facts.ts";
import type { Step } from "./steps.ts";

/**
 * Takes the steps that only record a result. Returns the first other step, and the facts from which it
 * follows.
 */
export function preview(facts: Facts): { readonly step: Step; readonly facts: Facts } {
  const step = decide(facts);
  const { member } = facts;

  if (step.action === "record") return preview({ ...facts, history: step.history });
  if (step.action === "close")
    return preview({ ...facts, member: step.next, history: step.history ?? facts.history });
  if (step.action === "require" && member.state === "serving") {
    return preview({ ...facts, member: { ...member, requiredIndex: step.index } });
  }
  return { step, facts };
}
