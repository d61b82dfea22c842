/** Validates values that appear to be JSON or YAML. */
import { apparentSyntax } from "./decode-value.ts";

type Kind = "JSON" | "YAML" | undefined;

/**
 * Infers the intended format from the key's extension, else from the previous value, else from the new value.
 */
async function kindOf(key: string, value: string, before?: string): Promise<Kind> {
  const [, suffix] = /\.(json|ya?ml)$/i.exec(key) ?? [];
  if (suffix) return suffix.toLowerCase() === "json" ? "JSON" : "YAML";
  const kind = apparentSyntax(before ?? value);
  if (kind === undefined || before === undefined) return kind;
  return (kind === "JSON" ? jsonProblem(before) : await yamlProblem(before)) === undefined ? kind : undefined;
}

export function jsonProblem(text: string): string | undefined {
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
