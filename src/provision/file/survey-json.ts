/** Measures JSON before it is parsed. Unlike the parser, this takes no memory, and accepts any text. */
import { stringEnd } from "./json-node.ts";
import { depthMax } from "./node.ts";

export interface JsonSurvey {
  /** The items of a list, or the entries of all sections of a map. */
  readonly entryCount: number;
  /** The entries whose value is a map or a list. */
  readonly nestedCount: number;
  /** The total length of the entries whose value is no slice of the text. */
  readonly copiedLength: number;
}

/** An escape, or the base64 of an export, of a dump or of Consul. */
const encodedEntry = /\\|"base64"|"mod_revision"|"flags"/;
const nestedEntry = /^\s*"[^"]*"\s*:\s*[[{]/;

export function surveyJson(json: string): JsonSurvey {
  let entryCount = 0;
  let nestedCount = 0;
  let copiedLength = 0;
  for (const entry of entriesOf(json)) {
    const isNested = nestedEntry.test(entry);
    entryCount++;
    if (isNested) nestedCount++;
    if (isNested || encodedEntry.test(entry)) copiedLength += entry.length;
  }
  return { entryCount, nestedCount, copiedLength };
}

/** Returns the largest number of members that a map and the maps around it have together. */
export function openMembersMax(json: string): number {
  const open: { readonly isMap: boolean; count: number; innerMax: number }[] = [];
  let largest = 0;
  const close = (): void => {
    const { count, innerMax } = open.pop()!;
    const parent = open.at(-1);
    if (parent) parent.innerMax = Math.max(parent.innerMax, count + innerMax);
    largest = Math.max(largest, count + innerMax);
  };

  // The parser stops at a greater depth.
  let at = nextPunctuation(json, 0);
  for (; at < json.length && open.length <= depthMax; at = nextPunctuation(json, at + 1)) {
    const innermost = open.at(-1);
    if (json[at] === "{") open.push({ isMap: true, count: 1, innerMax: 0 });
    else if (json[at] === "[") open.push({ isMap: false, count: 0, innerMax: 0 });
    else if (json[at] !== "," && innermost) close();
    else if (innermost?.isMap) innermost.count++;
  }

  while (open.length > 0) close();
  return largest;
}

function* entriesOf(json: string): Generator<string> {
  const entryDepth = /^\s*\[/.test(json) ? 1 : 2;
  let depth = 0;
  let entryStart = 0;

  for (let at = nextPunctuation(json, 0); at < json.length; at = nextPunctuation(json, at + 1)) {
    const opens = json[at] === "[" || json[at] === "{";
    if (opens) depth++;

    if (depth === entryDepth) {
      if (!opens) yield json.slice(entryStart, at);
      entryStart = at + 1;
    }

    const closes = !opens && json[at] !== ",";
    if (closes) depth--;
  }
}

/** Returns the offset of the next bracket or comma outside a string, or the length of the text. */
function nextPunctuation(json: string, from: number): number {
  let at = from;
  while (at < json.length && !"[]{},".includes(json.charAt(at))) {
    at = json[at] === '"' ? (stringEnd(json, at) ?? json.length) : at + 1;
  }
  return at;
}
