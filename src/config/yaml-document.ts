/**
 * Parses the first document of a configuration file into a plain tree with positions. Unquoted scalars are
 * left uninterpreted, because etcd follows an older YAML version than the `yaml` package (see
 * yaml-scalar.ts).
 */

import {
  CST,
  type Document,
  isAlias,
  isMap,
  isScalar,
  isSeq,
  Lexer,
  LineCounter,
  type Node,
  type Pair,
  parseAllDocuments,
  visit,
  type YAMLError,
} from "yaml";
import { countTokens, linkAliases, withLineFeeds } from "../lib/yaml/linear-parsing.ts";
import { hasMultilineKey, multilineKeyProblem, withUnusedAnchor } from "../lib/yaml/swallowed-text.ts";

export interface Position {
  /** Line and column are 1-based. */
  readonly line: number;
  readonly column: number;
}

export interface YamlScalar {
  readonly kind: "scalar";
  readonly at: Position;
  readonly text: string;
  /** True for an unquoted, non-block scalar, which may be a number, a boolean or null. */
  readonly plain: boolean;
  /** The explicit tag in its full form, such as "tag:yaml.org,2002:int". */
  readonly tag: string | undefined;
  /** Set for an unquoted scalar with an anchor that no alias uses. */
  readonly hasUnusedAnchor?: boolean;
}

interface YamlList {
  readonly kind: "list";
  readonly at: Position;
  readonly items: readonly YamlNode[];
}

interface YamlMap {
  readonly kind: "map";
  readonly at: Position;
  /** Keys are unique: the last duplicate wins. */
  readonly pairs: readonly YamlPair[];
}

export interface YamlPair {
  readonly key: string;
  readonly at: Position;
  readonly value: YamlNode;
}

export type YamlNode = YamlScalar | YamlList | YamlMap;

export interface YamlDocument {
  /** Undefined if the document is empty. */
  readonly root: YamlNode | undefined;
  /** Non-fatal problems. */
  readonly warnings: readonly YamlProblem[];
}

export interface YamlProblem {
  readonly at: Position;
  readonly message: string;
}

export class YamlError extends Error {
  readonly at: Position;

  constructor(problem: YamlProblem) {
    super(problem.message);
    this.name = "YamlError";
    this.at = problem.at;
  }
}

/** Far more than any configuration needs. Guards against exponential expansion of nested aliases. */
const nodesMax = 10_000;
const tokensMax = 20 * nodesMax;
const depthMax = 50;
const tooDeep = `values are nested more than ${depthMax} levels deep`;

/**
 * Parses the first document in `text`.
 * @throws YamlError if it is malformed, nested too deeply or has too many values.
 */
export function parseYaml(text: string): YamlDocument {
  const { document, restAt, position } = parseFirstDocument(text);
  const warnings: YamlProblem[] = [];
  if (restAt) warnings.push({ at: restAt, message: "only the first document in the file is used" });
  if (!document?.contents) return { root: undefined, warnings };

  const reader = new TreeReader(
    position,
    (alias) => alias.resolve(document),
    warnings,
    withUnusedAnchor(document),
  );
  return { root: reader.node(document.contents), warnings };
}

export interface FirstDocument {
  /** Every scalar in it is a string. */
  readonly document: Document | undefined;
  /** The text of the later documents, and its position if there are any. */
  readonly rest: string;
  readonly restAt: Position | undefined;
  readonly position: (offset: number) => Position;
}

/** @throws YamlError if it is malformed or far too large. */
export function parseFirstDocument(original: string): FirstDocument {
  const source = withLineFeeds(original).replaceAll("\u0085", "\n");
  if (countTokens(source, tokensMax) === undefined) {
    throw new YamlError({ at: { line: 1, column: 1 }, message: `more than ${nodesMax} values` });
  }

  const { text, documents, lines, error } = parseLeniently(source);
  const position = (offset: number): Position => {
    const { line, col } = lines.linePos(offset);
    return { line: Math.max(line, 1), column: Math.max(col, 1) };
  };
  if (error) throw new YamlError({ at: position(error.pos[0]), message: describeError(error) });

  const [document, second] = documents;
  if (document) {
    unlessTooDeep(() => linkAliases(document));
    visit(document, {
      Pair(_, pair): void {
        if (!hasMultilineKey(pair, text)) return;
        throw new YamlError({ at: position((pair.key as Node).range![0]), message: multilineKeyProblem });
      },
    });
  }

  const rest = second ? text.slice(second.range[0]) : "";
  return { document, rest, restAt: second && position(second.range[0]), position };
}

function describeError({ code, message }: YAMLError): string {
  if (code === "RESOURCE_EXHAUSTION") return tooDeep;
  if (code === "UNEXPECTED_TOKEN") return `${message}; check the indentation and the brackets`;
  return message;
}

/** Each repair parses the file again. This allows a hundred of them in a file of 20 kB. */
const reparsedCharactersMax = 2_000_000;

/**
 * Accepts what etcd's parser accepts beyond YAML 1.2. If repairs do not make the text valid, the result is
 * that of the original.
 */
function parseLeniently(text: string) {
  const original = parseOnce(text);
  const repairsMax = Math.min(100, reparsedCharactersMax / text.length);
  let parsed = original;
  for (let count = 0; parsed.error !== undefined && count < repairsMax; count++) {
    const repaired = repair(parsed.text, parsed.error);
    if (repaired === undefined) break;
    parsed = parseOnce(repaired);
  }

  return parsed.error === undefined ? parsed : original;
}

function parseOnce(text: string) {
  const lines = new LineCounter();
  const documents = documentsIn(text, lines);
  return { text, lines, documents, error: documents[0]?.errors[0] };
}

/**
 * Returns an equivalent text without the error, and with the same line numbers. Undefined if etcd rejects the
 * text too.
 */
function repair(text: string, { code, pos: [at] }: YAMLError): string | undefined {
  const [before, after] = [text.slice(0, at), text.slice(at)];

  const isTouchingComment = code === "MISSING_CHAR" && after.startsWith("#");
  if (isTouchingComment) return `${before} ${after}`;

  const isEscapedApostrophe = code === "BAD_DQ_ESCAPE" && after.startsWith("\\'");
  if (isEscapedApostrophe) return before + after.slice(1);

  // A line that continues a quoted string or a bracketed collection needs no indentation in etcd.
  const indent = " ".repeat(16);
  const lineBreak = /^\s*\n(?=.*\S)/.exec(after)?.[0];
  if (code === "MISSING_CHAR" && lineBreak !== undefined)
    return before + lineBreak + indent + after.slice(lineBreak.length);

  const startsLine = /\n *$/.test(before);
  // The same code also reports a misplaced key, whose meaning depends on its indentation.
  const isInBrackets = code === "BAD_INDENT" && endsInsideBrackets(text.slice(0, at + 1));
  return startsLine && isInBrackets ? before + indent + after : undefined;
}

/** Whether the lexer abandons a bracketed collection in `text` because a line is not indented. */
const endsInsideBrackets = (text: string): boolean => [...new Lexer().lex(text)].includes(CST.FLOW_END);

function documentsIn(text: string, lineCounter: LineCounter) {
  return unlessTooDeep(() => [
    ...parseAllDocuments(text, {
      schema: "failsafe",
      lineCounter,
      uniqueKeys: false,
      prettyErrors: false,
      logLevel: "error",
    }),
  ]);
}

function unlessTooDeep<T>(step: () => T): T {
  try {
    return step();
  } catch (cause) {
    // The parser recurses once per nesting level and can overflow the stack without reporting a position.
    if (!(cause instanceof RangeError)) throw cause;
    throw new YamlError({ at: { line: 1, column: 1 }, message: tooDeep });
  }
}

type AliasNode = Extract<Node, { source: string; resolve: unknown }>;

class TreeReader {
  readonly #position: (offset: number) => Position;
  readonly #resolve: (alias: AliasNode) => Node | undefined;
  readonly #warnings: YamlProblem[];
  readonly #withUnusedAnchor: ReadonlySet<Node>;
  #count = 0;
  #depth = 0;

  constructor(
    position: (offset: number) => Position,
    resolve: (alias: AliasNode) => Node | undefined,
    warnings: YamlProblem[],
    anchored: ReadonlySet<Node>,
  ) {
    this.#position = position;
    this.#resolve = resolve;
    this.#warnings = warnings;
    this.#withUnusedAnchor = anchored;
  }

  node(node: Node): YamlNode {
    const at = this.#at(node);
    if (++this.#count > nodesMax) throw new YamlError({ at, message: `more than ${nodesMax} values` });
    // An alias can refer to its own ancestor.
    if (++this.#depth > depthMax) throw new YamlError({ at, message: tooDeep });
    const read = this.#read(node, at);
    this.#depth--;
    return read;
  }

  #read(node: Node, at: Position): YamlNode {
    if (isAlias(node)) {
      const target = this.#resolve(node as AliasNode);
      if (!target) throw new YamlError({ at, message: `unknown anchor "${node.source}"` });
      return { ...this.node(target), at };
    }
    if (isMap(node)) return { kind: "map", at, pairs: this.#pairs(node.items as Pair<Node, Node | null>[]) };
    if (isSeq(node)) {
      return { kind: "list", at, items: (node.items as Node[]).map((item) => this.node(item)) };
    }
    if (!isScalar(node)) throw new YamlError({ at, message: "expected a scalar, a list or a map" });
    const plain = node.type === "PLAIN" || node.type === undefined;
    const hasUnusedAnchor = this.#withUnusedAnchor.has(node);
    return { kind: "scalar", at, text: String(node.value ?? ""), plain, tag: node.tag, hasUnusedAnchor };
  }

  #at(node: Node): Position {
    return this.#position(node.range?.[0] ?? 0);
  }

  /** Returns the pairs in order, with `<<` merge keys expanded. Explicit keys override merged ones. */
  #pairs(items: readonly Pair<Node, Node | null>[]): YamlPair[] {
    const inherited: YamlPair[] = [];
    const own = new Map<string, YamlPair>();
    for (const { key: keyNode, value: valueNode } of items) {
      const key = this.node(keyNode);
      if (key.kind !== "scalar") throw new YamlError({ at: key.at, message: "a key must be a string" });

      const value: YamlNode = valueNode
        ? this.node(valueNode)
        : { kind: "scalar", at: key.at, text: "", plain: true, tag: undefined };
      if (key.text === "<<" && key.plain) {
        for (const pair of mergedPairs(value)) inherited.push(pair);
        continue;
      }

      if (own.has(key.text)) {
        this.#warnings.push({ at: key.at, message: `duplicate key "${key.text}"; the last value is used` });
      }
      own.set(key.text, { key: key.text, at: key.at, value });
    }
    return [...new Map([...firstOfEachKey(inherited), ...own]).values()];
  }
}

/** Among merged maps, the first one that has a key provides its value. */
function firstOfEachKey(pairs: readonly YamlPair[]): Map<string, YamlPair> {
  const byKey = new Map<string, YamlPair>();
  for (const pair of pairs) if (!byKey.has(pair.key)) byKey.set(pair.key, pair);
  return byKey;
}

function mergedPairs(value: YamlNode): readonly YamlPair[] {
  if (value.kind === "map") return value.pairs;
  if (value.kind === "list") return value.items.flatMap(mergedPairs);
  throw new YamlError({ at: value.at, message: 'expected a map or a list of maps after "<<"' });
}
