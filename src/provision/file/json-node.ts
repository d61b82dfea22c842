/**
 * Reads JSON on demand, without building a tree. `JSON.parse` would lose the positions, the digits of
 * numbers, the order of numeric names, and the first of two members with the same name.
 */
import {
  checkDepth,
  collectionJson,
  duplicateName,
  FileError,
  type FileNode,
  isScalar,
  type Source,
} from "./node.ts";

const literal = /-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?|true|false|null/y;
/** Without escapes or control characters. */
const plainString = /"[ !#-[\]-\uffff]*"/y;
const backslash = 0x5c;
const template = "a template's placeholder: render the template first";

const space = "[ \\n\\r\\t]*";
const plainMember = `${space}${plainString.source}${space}:${space}(?:${plainString.source}|${literal.source})${space}`;
/** A map like the entry of a key. Without the bound, a map of all keys would exhaust the matcher's stack. */
const smallFlatMap = new RegExp(`\\{(?:${plainMember},){0,7}${plainMember}\\}`, "y");

const kinds: Readonly<Record<string, FileNode["kind"]>> = {
  "{": "map",
  "[": "list",
  '"': "string",
  t: "boolean",
  f: "boolean",
  n: "null",
};

/** Its methods throw `FileError` when they reach a mistake. A comma after the last element is none. */
export class JsonNode implements FileNode {
  readonly source: Source;
  readonly at: number;
  readonly kind: FileNode["kind"];
  readonly #json: string;
  readonly #depth: number;
  /** The offset after the value, once it is known. */
  #end: number | undefined;

  constructor(source: Source, json: string, from = 0, depth = 0) {
    this.source = source;
    this.at = skipSpace(json, from);
    this.kind = kinds[json.charAt(this.at)] ?? "number";
    this.#json = json;
    this.#depth = depth;
    checkDepth(this, depth);
  }

  text(): string {
    if (this.kind === "string") return this.#decodeString();
    return isScalar(this) ? this.#json.slice(this.at, this.#findEnd()) : collectionJson(this);
  }

  *items(): Generator<JsonNode, void, undefined> {
    for (let at = this.#elementFrom(this.at + 1, "]"); at !== undefined;) {
      const item = this.#child(at);
      yield item;
      at = this.#next(item, "]");
    }
  }

  members(): Map<string, JsonNode> {
    const members = new Map<string, JsonNode>();
    for (let at = this.#elementFrom(this.at + 1, "}"); at !== undefined;) {
      const name = this.#child(at);
      if (name.kind !== "string") throw this.#invalidName(name);

      const text = name.text();
      if (members.has(text)) throw duplicateName(name);

      const colon = skipSpace(this.#json, name.#findEnd());
      if (this.#json[colon] !== ":") throw this.#invalid(colon, '":"');

      const value = this.#child(colon + 1);
      members.set(text, value);
      at = this.#next(value, "}");
    }
    return members;
  }

  /** Checks that the value is complete, and that nothing follows it. */
  checkIsWholeText(): void {
    const end = skipSpace(this.#json, this.#findEnd());
    if (end === this.#json.length) return;

    const isSecondDocument = this.#json[end] === "{" || this.#json[end] === "[";
    const cause = isSecondDocument
      ? ", but a second document starts here, as in JSON Lines or joined files"
      : "";
    throw this.#invalid(end, `the end of the file${cause}`);
  }

  #child(from: number): JsonNode {
    return new JsonNode(this.source, this.#json, from, this.#depth + 1);
  }

  /** Returns the offset of the element at or after `from`, or undefined if there is none. */
  #elementFrom(from: number, closer: string): number | undefined {
    const at = skipSpace(this.#json, from);
    if (this.#json[at] !== closer) return at;

    this.#end = at + 1;
    return undefined;
  }

  /** Returns the offset of the element after `previous`, or undefined if there is none. */
  #next(previous: JsonNode, closer: string): number | undefined {
    const at = skipSpace(this.#json, previous.#findEnd());
    if (this.#json[at] === ",") return this.#elementFrom(at + 1, closer);
    if (this.#json[at] !== closer) throw this.#invalid(at, `"," or "${closer}"`);

    this.#end = at + 1;
    return undefined;
  }

  #findEnd(): number {
    if (this.#end !== undefined) return this.#end;

    if (this.kind === "map") this.#skipMap();
    else if (this.kind === "list") for (const _ of this.items());
    else this.#end = this.kind === "string" ? this.#stringEnd() : this.#literalEnd();
    return this.#end!;
  }

  /** The entries of a section are skipped before they are read, so `members` would run twice for each. */
  #skipMap(): void {
    smallFlatMap.lastIndex = this.at;
    if (smallFlatMap.test(this.#json)) this.#end = smallFlatMap.lastIndex;
    else this.members();
  }

  #stringEnd(): number {
    const end = stringEnd(this.#json, this.at);
    if (end === undefined) throw this.#invalid(this.#json.length, "a closing quote");
    return end;
  }

  #literalEnd(): number {
    literal.lastIndex = this.at;
    if (!literal.test(this.#json)) throw this.#invalid(this.at, "a value");
    return literal.lastIndex;
  }

  #decodeString(): string {
    const end = this.#findEnd();

    // A slice shares the memory of the file's text, which is kept for the positions anyway.
    plainString.lastIndex = this.at;
    if (plainString.test(this.#json)) return this.#json.slice(this.at + 1, end - 1);

    try {
      return JSON.parse(this.#json.slice(this.at, end));
    } catch {
      throw this.#invalid(this.at, "a string with valid escapes, and without line breaks or tabs");
    }
  }

  #invalidName({ at }: JsonNode): Error {
    const isTemplate = at === this.at + 1 && (this.#json[at] === "{" || this.#json[at] === "%");
    return this.#invalid(at, `a name in double quotes${isTemplate ? `, but found ${template}` : ""}`);
  }

  #invalid(at: number, expected: string): Error {
    const cause = describeFound(this.#json.slice(at, at + 2));
    // Its author may have meant YAML's brackets.
    const hint = /\.ya?ml$/i.test(this.source.name)
      ? ". To have it read as YAML, start the file with ---"
      : "";
    return new FileError({ source: this.source, at }, `invalid JSON: expected ${expected}${cause}${hint}`);
  }
}

/** `found` is the two characters at a mistake. They are not quoted, since they may start a password. */
function describeFound(found: string): string {
  if (found === "") return ", but the file ends here: it may be truncated";
  if (/^(?:\/[/*]|#)/.test(found)) return ", but found a comment, which JSON does not have: remove it";
  return /^(?:<%|\$\{)/.test(found) ? `, but found ${template}` : "";
}

/** Returns the offset after the string that opens at `at`, or undefined if it is not closed. */
export function stringEnd(json: string, at: number): number | undefined {
  for (let quote = json.indexOf('"', at + 1); quote >= 0; quote = json.indexOf('"', quote + 1)) {
    let escapes = 0;
    while (json.charCodeAt(quote - escapes - 1) === backslash) escapes++;
    if (escapes % 2 === 0) return quote + 1;
  }
  return undefined;
}

function skipSpace(json: string, from: number): number {
  for (let at = from; ; at++) {
    const code = json.charCodeAt(at);
    if (code !== 0x20 && code !== 0x0a && code !== 0x0d && code !== 0x09) return at;
  }
}
