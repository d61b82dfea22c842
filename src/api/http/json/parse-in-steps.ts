/**
 * `JSON.parse` cannot pause, and takes up to 0.6 s for the largest request. This module passes it a few
 * members at a time.
 */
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
  const containers = new OpenContainers(text, parse, batchLength);
  let pauseAt = batchLength;
  let isInString = false;

  for (let at = 0; at < text.length; at++) {
    if (at >= pauseAt) {
      pauseAt += batchLength;
      yield;
    }

    const character = text[at]!;
    if (isInString) {
      // An escaped character cannot end the string.
      if (character === "\\") at++;
      isInString = character !== '"';
      continue;
    }

    switch (character) {
      case '"':
        isInString = true;
        break;
      case "{":
      case "[":
        containers.open(at);
        break;
      case ",":
        containers.endMember(at);
        break;
      case "}":
      case "]": {
        const value = containers.close(at);
        if (containers.isEmpty) return value ?? parse(text);
      }
    }
  }
  throw new SyntaxError("unexpected EOF");
}

/** The containers that enclose the current offset. Each method takes the offset of a bracket or a comma. */
class OpenContainers {
  readonly #text: string;
  readonly #parse: (text: string) => unknown;
  readonly #batchLength: number;
  /** The innermost container is the last. */
  readonly #stack: Container[] = [];

  constructor(text: string, parse: (text: string) => unknown, batchLength: number) {
    this.#text = text;
    this.#parse = parse;
    this.#batchLength = batchLength;
  }

  get isEmpty(): boolean {
    return this.#stack.length === 0;
  }

  open(at: number): void {
    this.#stack.push({ start: at, from: at + 1, value: undefined, child: undefined });
  }

  endMember(at: number): void {
    const container = this.#stack.at(-1)!;
    if (this.#isBatchDue(container, at)) this.#parseBatch(container, at);
  }

  /** Returns the container's value, or undefined if it is short enough to be parsed with its parent. */
  close(at: number): object | undefined {
    const container = this.#stack.pop()!;
    const isPartlyParsed = container.value !== undefined;
    if (isPartlyParsed || this.#isBatchDue(container, at)) this.#parseBatch(container, at);

    const { start, value } = container;
    const parent = this.#stack.at(-1);
    if (parent !== undefined) {
      if (parent.child) throw new SyntaxError("expected a comma");
      parent.child = value && { start, end: at + 1, value };
    }
    return value;
  }

  /** A batch ends after a parsed child, because it can have only one placeholder. */
  #isBatchDue(container: Container, at: number): boolean {
    return container.child !== undefined || at - container.from > this.#batchLength;
  }

  /** Adds the members before the comma or closing bracket at `end` to the container's value. */
  #parseBatch(container: Container, end: number): void {
    const isArray = this.#text[container.start] === "[";
    const batch = this.#parse(this.#batchText(container, end)) as Record<string, unknown>;
    const names = Object.keys(batch);

    const touchesComma = container.value !== undefined || this.#text[end] === ",";
    if (names.length === 0 && touchesComma) throw new SyntaxError("unexpected comma");

    container.value ??= isArray ? [] : Object.create(null);
    const value = container.value as Record<string, unknown>;
    for (const name of names) {
      const key = isArray ? (value.length as number) : name;
      value[key] = batch[name] === placeholder ? container.child!.value : batch[name];
    }

    container.from = end + 1;
    container.child = undefined;
  }

  /** The unparsed members before `end`, as a JSON container of their own. */
  #batchText({ start, from, child }: Container, end: number): string {
    const text = this.#text;
    const members = child
      ? `${text.slice(from, child.start)}"${placeholder}"${text.slice(child.end, end)}`
      : text.slice(from, end);

    // The last batch keeps the text's own bracket, so that `parse` rejects one that does not match.
    const opener = text[start];
    const matchingCloser = opener === "[" ? "]" : "}";
    const closer = text[end] === "," ? matchingCloser : text[end];
    return `${opener}${members}${closer}`;
  }
}
