/**
 * Decides whether a file is JSON or YAML, before it is parsed. YAML would accept most mistakes in JSON, and
 * give them another meaning.
 */
import { encodingOf } from "../../lib/user-files.ts";

/** The comments are those of YAML and JavaScript. One token at a time keeps the matcher's stack small. */
const skipped = /\s+|(?:\/\/|#)[^\r\n]*|\/\*[\s\S]*?(?:\*\/|$)/y;
const punctuation = /[[\]{},]+/y;

const hasJsonName = (name: string): boolean => /\.json$/i.test(name);

/** JSON has that extension, or its first name or item is in double quotes within brackets. */
export function isJson(name: string, text: string): boolean {
  if (hasJsonName(name)) return true;

  const start = skip(text, 0, [skipped]);
  if (!isOpening(text.charAt(start))) return false;

  // A file with nothing but brackets may be the start of an export.
  const first = text.charAt(skip(text, start, [skipped, punctuation]));
  return first === '"' || first === "";
}

/** Whether the first bytes of a file rule out JSON. */
export function startsAsYaml(name: string, head: Uint8Array): boolean {
  // With `stream`, half a character at the end is no character.
  const text = new TextDecoder(encodingOf(head)).decode(head, { stream: true });
  const first = text.charAt(skip(text, 0, [skipped]));
  return !hasJsonName(name) && first !== "" && !isOpening(first);
}

const isOpening = (character: string): boolean => character === "[" || character === "{";

/** Returns the first offset at which no pattern matches. */
function skip(text: string, from: number, patterns: readonly RegExp[]): number {
  for (let at = from; ;) {
    const matching = patterns.find((pattern) => {
      pattern.lastIndex = at;
      return pattern.test(text);
    });
    if (matching === undefined) return at;
    at = matching.lastIndex;
  }
}
