/** `JSON.parse` cannot pause, and takes up to 0.6 s for the largest request. This module passes it a few members at a time. */
import type { Steps } from "../../../lib/steps.ts";

/** Stands for a container that is already parsed. A client cannot guess it. */
const placeholder = crypto.randomUUID();

/** An object or array whose closing bracket has not been reached. */
interface Container {
  readonly start: number;
  /** The offset of the first member that is not in `value`. */
  from: number;
  /** Undefined while the container is short enough to be parsed with its parent. */
  value: object | undefined;
  /** The container in the current member, if it has been parsed. */
  child: { readonly start: number; readonly end: number; readonly value: object } | undefined;
}

/**
 * Returns what `parse` would for `text`, an object with balanced brackets. Long objects have no prototype.
 * @param batchLength The approximate number of characters for each call of `parse`.
 * @throws SyntaxError
 */
export function* parseInSteps(
  text: string,
  parse: (text: string) => unknown,
  batchLength = 16 * 1024,
): Steps<unknown> {
  const open: Container[] = [];
  for (let at = 0, pauseAt = batchLength, isInString = false; at < text.length; at++) {
    if (at >= pauseAt) {
      pauseAt += batchLength;
      yield;
    }
    const character = text[at]!;
    if (character === '"') isInString = !isInString;
    else if (isInString) at += character === "\\" ? 1 : 0;
    else if (character === "{" || character === "[")
      open.push({ start: at, from: at + 1, value: undefined, child: undefined });
    else if (character === "," || character === "}" || character === "]") {
      const container = open.at(-1)!;
      const isLast = character !== ",";
      if (container.child || at - container.from > batchLength || (isLast && container.value))
        addMembers(container, text, at, parse);
      if (!isLast) continue;
      const { start, value } = open.pop()!;
      const parent = open.at(-1);
      if (parent === undefined) return value ?? parse(text);
      if (parent.child) throw new SyntaxError("expected a comma");
      parent.child = value && { start, end: at + 1, value };
    }
  }
  throw new SyntaxError("unexpected EOF");
}

/** Parses the members before the comma or closing bracket at `end`. */
function addMembers(container: Container, text: string, end: number, parse: (text: string) => unknown): void {
  const { start, from, child } = container;
  const isArray = text[start] === "[";
  const members = child
    ? `${text.slice(from, child.start)}"${placeholder}"${text.slice(child.end, end)}`
    : text.slice(from, end);
  const closer = text[end] !== "," ? text[end] : isArray ? "]" : "}";
  const batch = parse(`${text[start]}${members}${closer}`) as Record<string, unknown>;
  const names = Object.keys(batch);
  if (names.length === 0 && (container.value || text[end] === ",")) throw new SyntaxError("unexpected comma");
  const value = (container.value ?? (isArray ? [] : Object.create(null))) as Record<string, unknown>;
  for (const name of names)
    value[isArray ? (value.length as number) : name] =
      batch[name] === placeholder ? child!.value : batch[name];
  Object.assign(container, { value, from: end + 1, child: undefined });
}
