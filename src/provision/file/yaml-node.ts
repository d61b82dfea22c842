/** Reads YAML, with every scalar as it was typed. */
import { type Document, isAlias, isMap, isNode, isScalar, isSeq, type Node, type Scalar } from "yaml";
import { checkFileSize, fileBytesMax } from "../../lib/user-files.ts";
import { countTokens } from "../../lib/yaml/linear-parsing.ts";
import { parseOneDocument } from "../../lib/yaml/one-document.ts";
import { checkDepth, collectionJson, duplicateName, FileError, type FileNode, type Source } from "./node.ts";
import { yamlCharactersMax, yamlTokensMax } from "./yaml-limits.ts";
import { checkPunctuation } from "./yaml-mistakes.ts";

/** Returns undefined if the text exceeds the limits of YAML. */
export const countYamlTokens = (text: string): number | undefined =>
  text.length <= yamlCharactersMax ? countTokens(text, yamlTokensMax) : undefined;

export interface YamlOptions {
  /** Whether `<<` merges maps. Otherwise it is an error. */
  readonly mergesMaps: boolean;
}

/** What a node counts for in the expanded file. Aliases can repeat even empty ones without bounds. */
const nodeLength = 100;

/** @throws Error that starts with `NAME:LINE:COLUMN`. */
export function yamlRoot(name: string, text: string, options: YamlOptions): FileNode {
  const parsed = parseOneDocument(text, name, { schema: "failsafe" });
  checkPunctuation(parsed, text);

  const { document, repeatedLength } = parsed;
  const file = new YamlFile({ name, text }, document, options);
  file.grow(text.length + repeatedLength);
  return new YamlNode(file, document.contents, 0, 0);
}

class YamlFile {
  readonly source: Source;
  readonly document: Document;
  readonly options: YamlOptions;
  /** The JSON of each map and list that has been converted. Aliases can repeat one without bounds. */
  readonly json = new Map<Node, string>();
  #expandedLength = 0;

  constructor(source: Source, document: Document, options: YamlOptions) {
    this.source = source;
    this.document = document;
    this.options = options;
  }

  /** @throws UnusableFileError */
  grow(length: number): void {
    this.#expandedLength += length;
    checkFileSize(`${this.source.name} with its aliases expanded`, this.#expandedLength, fileBytesMax.keys);
  }
}

/** Other numbers of YAML, such as 004711 or 0x1f, could not keep their digits in JSON. They are strings. */
const jsonNumber = /^-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?$/;

function kindOf(node: Node | undefined): FileNode["kind"] {
  if (isMap(node)) return "map";
  if (isSeq(node)) return "list";
  if (node === undefined) return "null";

  const { type, tag, source = "" } = node as Scalar;
  if (type !== "PLAIN" || tag !== undefined) return "string";
  if (/^(?:|~|null|Null|NULL)$/.test(source)) return "null";
  if (/^(?:true|True|TRUE|false|False|FALSE)$/.test(source)) return "boolean";
  return jsonNumber.test(source) ? "number" : "string";
}

class YamlNode implements FileNode {
  readonly source: Source;
  readonly at: number;
  readonly kind: FileNode["kind"];
  readonly #file: YamlFile;
  readonly #node: Node | undefined;
  readonly #depth: number;

  /** `nearby` is the position of a value that is absent. */
  constructor(file: YamlFile, written: unknown, nearby: number, depth: number) {
    const node = isNode(written) ? written : undefined;
    this.source = file.source;
    this.at = node?.range?.[0] ?? nearby;
    this.#file = file;
    this.#node = isAlias(node) ? node.resolve(file.document) : node;
    this.#depth = depth;
    this.kind = kindOf(this.#node);
    checkDepth(this, depth);

    if (node?.tag !== undefined && !/:(str|map|seq)$/.test(node.tag)) {
      throw new FileError(this, 'expected no tag: write binary data as a list entry with "encoding: base64"');
    }

    // As in `color: #ff0000`.
    const isOnlyComment =
      this.kind === "null" && /^[ \t]*#[^\s#]/.test(file.source.text!.slice(this.at, this.at + 80));
    if (node !== undefined && isOnlyComment && this.text() === "") {
      throw new FileError(this, 'a value that starts with "#" needs quotes, and a comment a space after it');
    }
  }

  text(): string {
    const node = this.#node;
    if (node === undefined || isScalar(node)) return node?.source ?? "";

    const json = this.#file.json.get(node) ?? collectionJson(this);
    this.#file.json.set(node, json);
    this.#file.grow(json.length);
    return json;
  }

  items(): YamlNode[] {
    return isSeq(this.#node) ? this.#node.items.map((item) => this.#child(item, this.at)) : [];
  }

  members(): Map<string, YamlNode> {
    const members = new Map<string, YamlNode>();
    let merged: YamlNode | undefined;
    for (const { key, value } of isMap(this.#node) ? this.#node.items : []) {
      const name = this.#child(key, this.at);
      if (!isScalar(name.#node)) throw new FileError(name, "expected a scalar before the colon");

      const text = name.text();
      const isMerge = text === "<<" && name.#node.type === "PLAIN";
      if (isMerge && !this.#file.options.mergesMaps) {
        throw new FileError(name, "maps cannot be merged with <<: use several files, or quote the name");
      }

      if (members.has(text)) throw duplicateName(name);
      if (isMerge) merged = this.#child(value, name.at);
      else members.set(text, this.#child(value, name.at));
    }

    if (merged) merged.#mergeInto(members);
    return members;
  }

  /** A map's own members take precedence, and then those of the first merged map that has them. */
  #mergeInto(members: Map<string, YamlNode>): void {
    for (const map of this.kind === "list" ? this.items() : [this]) {
      if (map.kind !== "map") throw new FileError(map, "expected a map or a list of maps after <<");
      for (const [name, value] of map.members()) if (!members.has(name)) members.set(name, value);
    }
  }

  #child(node: unknown, nearby: number): YamlNode {
    this.#file.grow(nodeLength);
    return new YamlNode(this.#file, node, nearby, this.#depth + 1);
  }
}
