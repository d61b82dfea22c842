/** A separate bundle that is loaded only when YAML is saved. See scripts/console.ts. */
import { parseAllDocuments } from "yaml";

/** Returns the first YAML syntax error with its position, or undefined if the text is valid. */
export function problemInYaml(text: string): string | undefined {
  const documents = parseAllDocuments(text);
  if (!Array.isArray(documents)) return undefined;
  // Drop the source excerpt after the first line, which is formatted for a terminal.
  return documents
    .flatMap(({ errors }) => errors)[0]
    ?.message.split("\n")[0]
    ?.replace(/:$/, "");
}
