/** Asks for confirmation before saving a value that should be JSON or YAML but does not parse. */
import { showDialog } from "./dom.ts";
import { problemOf } from "./value-problem.ts";

/** Rejects with the syntax error unless the value is valid or the user chooses to save it anyway. */
export async function checkBeforeSaving(key: string, value: string, before?: string): Promise<void> {
  const problem = await problemOf(key, value, before);
  if (problem === undefined) return;
  const { kind, text } = problem;
  let isConfirmed = false;
  await showDialog({
    title: `Invalid ${kind}`,
    text,
    button: "Save anyway",
    danger: true,
    submit: async () => {
      isConfirmed = true;
    },
  });
  if (!isConfirmed) throw new Error(`not saved: ${text}`);
}
