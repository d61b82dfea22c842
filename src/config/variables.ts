/** References to environment variables in the values of a configuration file, with the syntax of Compose. */
import type { Environment } from "./environment.ts";

/** Its message names the variable, and quotes no other text. */
export class UnsetVariable extends Error {
  constructor(name: string) {
    super(`the variable ${name} is unset or empty: set it, or add a default, as in \${${name}:-text}`);
  }
}

export interface Expanded {
  readonly text: string;
  /** The variables whose contents are in the text, by name. */
  readonly contents: ReadonlyMap<string, string>;
}

/** Whether `expand` could change the text. */
export const hasReference = (text: string): boolean => text.includes("${");

/** Returns what `expand` turns into `text`. */
export const escapeReferences = (text: string): string => text.replaceAll("${", () => "$${");

const malformed = (): Error =>
  // biome-ignore lint/suspicious/noTemplateCurlyInString: it shows the syntax of a reference.
  new Error("expected ${NAME} or ${NAME:-default}; write $${ for a literal ${");

/** An escape, the start of a reference with its name and what follows that, or the end of a default. */
const syntax = /\$\$\{|\$\{(?:([A-Za-z_]\w*)(\}|:-))?|\}/g;
const depthMax = 10;

interface Reference {
  readonly name: string;
  readonly fallback: Part[] | undefined;
}

type Part = string | Reference;

/**
 * Replaces each `${NAME}` and `${NAME:-default}`. A default may contain references. The contents of a
 * variable are not expanded again.
 * @throws UnsetVariable, or an Error that does not quote the text if a reference is malformed.
 */
export function expand(text: string, variables: Environment): Expanded {
  const contents = new Map<string, string>();
  const textOf = (part: Part): string => {
    if (typeof part === "string") return part;

    const { name, fallback } = part;
    const content = Object.hasOwn(variables, name) ? variables[name] : undefined;
    if (content) contents.set(name, content);
    else if (fallback === undefined) throw new UnsetVariable(name);
    return content || fallback!.map(textOf).join("");
  };
  return { text: partsOf(text).map(textOf).join(""), contents };
}

function partsOf(text: string): Part[] {
  /** The parts of the whole text, and then those of each open default. */
  const open: Part[][] = [[]];
  let at = 0;

  for (const { 0: token, 1: name, 2: after, index } of text.matchAll(syntax)) {
    const parts = open.at(-1)!;
    parts.push(text.slice(at, index));
    at = index + token.length;

    if (after === "}") parts.push({ name: name!, fallback: undefined });
    else if (after === ":-") {
      open.push([]);
      parts.push({ name: name!, fallback: open.at(-1) });
    } else if (token === "}" && open.length > 1) open.pop();
    else parts.push(token.replace("$$", "$"));

    if (token === "${" || open.length > depthMax) throw malformed();
  }

  if (open.length > 1) throw malformed();
  return [...open[0]!, text.slice(at)];
}
