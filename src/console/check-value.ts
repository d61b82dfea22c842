/** Asks for confirmation before saving a value that should be JSON or YAML but does not parse. */
import { userConfirms } from "./dom.ts";
import { problemOf } from "./value-problem.ts";

/** Rejects with the syntax error unless the value is valid or the user chooses to save it anyway. */
export async function checkBeforeSaving(key: string, value: string, before?: string): Promise<void> {
  const problem = await problemOf(key, value, before);
  if (problem === undefined) return;
  const { kind, text } = problem;
  if (!(await userConfirms({ title: `Invalid ${kind}`, text, button: "Save anyway" })))
    throw new Error(`not saved: ${text}`);
}
