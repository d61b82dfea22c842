/** Validates values that appear to be JSON or YAML. */

type Kind = "JSON" | "YAML" | undefined;

/** Matches a document marker, mapping key or list item after any comments and blank lines. */
const yamlStart = /^(?:[ \t\r]*(?:#.*)?\n)*(?:---|[\w.-]+:(?:\s|$)|- )/;

/**
 * Infers the intended format from the key's extension, else from the previous value, else from the new value.
 */
async function kindOf(key: string, value: string, before?: string): Promise<Kind> {
  const [, suffix] = /\.(json|ya?ml)$/i.exec(key) ?? [];
  if (suffix) return suffix.toLowerCase() === "json" ? "JSON" : "YAML";
  const known = before ?? value;
  if (/^\s*[[{]/.test(known))
    return before === undefined || jsonProblem(before) === undefined ? "JSON" : undefined;
  const looksLikeYaml = yamlStart.test(known) && known.trim().includes("\n");
  if (!looksLikeYaml) return undefined;
  return before === undefined || (await yamlProblem(before)) === undefined ? "YAML" : undefined;
}

function jsonProblem(text: string): string | undefined {
  try {
    JSON.parse(text);
    return undefined;
  } catch (error) {
    return (error as Error).message;
  }
}

/** The YAML library is loaded on demand. */
async function yamlProblem(text: string): Promise<string | undefined> {
  const { problemInYaml } = await import("./yaml/problem-in-yaml.ts");
  return problemInYaml(text);
}

/**
 * Returns the syntax error in a value that is meant to be JSON or YAML, or undefined if it is valid or is
 * neither.
 */
export async function problemOf(
  key: string,
  value: string,
  before?: string,
): Promise<{ readonly kind: Kind; readonly text: string } | undefined> {
  const kind = await kindOf(key, value, before);
  const text = kind === "JSON" ? jsonProblem(value) : kind === "YAML" ? await yamlProblem(value) : undefined;
  return text === undefined ? undefined : { kind, text };
}
