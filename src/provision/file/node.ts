/** The syntax of a file, in the same form for JSON and YAML, so that one set of rules validates both. */
import { fromText } from "../../lib/binary-text.ts";

export interface Source {
  readonly name: string;
  /** Absent for content that a program has passed. */
  readonly text?: string;
}

export interface SourceLocation {
  readonly source: Source;
  /** An offset in the text. */
  readonly at: number;
}

export interface FileNode extends SourceLocation {
  readonly kind: "map" | "list" | "string" | "number" | "boolean" | "null";
  /** A scalar as it was typed, without its quotes and escapes. A map or a list as JSON. */
  text(): string;
  /** The items of a list. */
  items(): Iterable<FileNode>;
  /**
   * The members of a map, in the order of the file.
   * @throws FileError if a name is repeated.
   */
  members(): ReadonlyMap<string, FileNode>;
}

/** Maps and lists may be nested this deeply. */
export const depthMax = 100;

/** Returns `NAME:LINE:COLUMN`, or the name of a source without a text. */
export function describeLocation({ source: { name, text }, at }: SourceLocation): string {
  if (text === undefined) return name;

  let line = 1;
  let lineStart = 0;
  for (let end = text.indexOf("\n"); end >= 0 && end < at; end = text.indexOf("\n", end + 1)) {
    line++;
    lineStart = end + 1;
  }
  return `${name}:${line}:${at - lineStart + 1}`;
}

/** A mistake in a file. The message starts with its location. */
export class FileError extends Error {
  constructor(location: SourceLocation, problem: string) {
    super(`${describeLocation(location)}: ${problem}`);
  }
}

export function checkDepth(location: SourceLocation, depth: number): void {
  if (depth > depthMax) throw new FileError(location, `expected at most ${depthMax} levels of nesting`);
}

export const duplicateName = (location: SourceLocation): Error =>
  new FileError(location, "duplicate key, expected each key of a map once");

/** Returns a map or a list as JSON without spaces, in the order of the file. */
export function collectionJson(node: FileNode): string {
  if (node.kind === "list") return `[${Array.from(node.items(), jsonOf).join(",")}]`;

  const members = [...node.members()].map(([name, value]) => `${JSON.stringify(name)}:${jsonOf(value)}`);
  return `{${members.join(",")}}`;
}

function jsonOf(node: FileNode): string {
  if (node.kind === "null") return "null";
  if (node.kind === "boolean") return node.text().toLowerCase();
  return node.kind === "string" ? JSON.stringify(node.text()) : node.text();
}

/** Names the type of a value without quoting it, since it may be a password. */
export function describeKind(node: FileNode | undefined): string {
  if (node === undefined) return "missing";
  if (node.kind === "map" || node.kind === "list") return `a ${node.kind}`;
  return node.kind === "null" || node.text() === "" ? "empty" : `a ${node.kind}`;
}

export const isScalar = ({ kind }: FileNode): boolean => kind !== "map" && kind !== "list";

/**
 * Returns the members of a map. An empty value counts as an empty map.
 * @throws FileError with the description `expected` for any other value.
 */
export function membersOf(node: FileNode | undefined, expected: string): ReadonlyMap<string, FileNode> {
  if (node === undefined || node.kind === "null") return new Map();
  if (node.kind === "map") return node.members();
  throw new FileError(node, `expected ${expected}, found ${describeKind(node)}`);
}

/** Like `membersOf`, for a list. */
export function itemsOf(node: FileNode, expected: string): Iterable<FileNode> {
  if (node.kind === "null") return [];
  if (node.kind === "list") return node.items();
  throw new FileError(node, `expected ${expected}, found ${describeKind(node)}`);
}

/** Returns the first member whose name is not among `known`. */
export function unknownMember(
  members: ReadonlyMap<string, FileNode>,
  known: readonly string[],
): readonly [name: string, node: FileNode] | undefined {
  for (const name of members.keys()) if (!known.includes(name)) return [name, members.get(name)!];
  return undefined;
}

/**
 * Returns the UTF-8 of `text` as a binary string. @throws FileError if an escape has left half a character.
 */
export function bytesOfText(text: string, node: FileNode): string {
  if (text.isWellFormed()) return fromText(text);
  throw new FileError(node, "expected Unicode text, found a lone surrogate such as \\ud800");
}
