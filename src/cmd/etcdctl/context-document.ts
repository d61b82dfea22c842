/** Reads and rewrites the file of contexts. Values stay as they are typed, and no error quotes one. */
import { realpath } from "node:fs/promises";
import { basename, dirname } from "node:path";
import { type Document, isAlias, isMap, isScalar, isSeq, type Node, type Scalar } from "yaml";
import { replaceFile } from "../../lib/disk.ts";
import { quotedName } from "../../lib/user-files.ts";
import { detachAliases, editedText } from "../../lib/yaml/editing.ts";
import { type OneDocument, parseOneDocument, quoteIt } from "../../lib/yaml/one-document.ts";
import { nodeDisk } from "../../runtime/disk/disk.ts";
import { diskForOwner } from "../../runtime/files/dir-owner.ts";
import { unlessMissing } from "../../runtime/files/exists.ts";
import { readText } from "../../runtime/files/read-user-file.ts";
import { rejectStreamPath } from "../../runtime/files/stream-path.ts";
import { credentialFlags } from "./global-flags.ts";

export interface ContextFile {
  /** For edits that keep the comments. */
  readonly document: Document;
  readonly current: string | undefined;
  /** Maps context name to flag name to value. */
  readonly contexts: ReadonlyMap<string, ReadonlyMap<string, string>>;
}

type Value = Node | null | undefined;

/** A missing file is an empty one. Rejects with the system's error, or with the position of a mistake. */
export async function readContextFile(path: string): Promise<ContextFile> {
  const text = (await unlessMissing(readText(path))) ?? "";
  const parsed = parseOneDocument(text, path, { schema: "failsafe" });
  const { document } = parsed;

  let current: string | undefined;
  const contexts = new Map<string, ReadonlyMap<string, string>>();
  for (const [key, value] of pairsOf(parsed, document.contents, "the file")) {
    if (key.value === "current-context") current = textOf(parsed, key.value, value);
    else if (key.value === "contexts") {
      for (const [name, settings] of pairsOf(parsed, value, "contexts")) {
        contexts.set(name.value, flagsOf(parsed, settings, `context ${name.value}`));
      }
    } else if (value?.anchor === undefined) {
      throw parsed.invalid(key, `unknown key ${quotedName(key.value)}, expected current-context or contexts`);
    }
  }

  // Beside contexts, an empty name is an unknown one. It must not select the default endpoint.
  if (current === "" && contexts.size === 0) current = undefined;

  prepareEdits(document, contexts.size > 0);
  return { document, current, contexts };
}

function prepareEdits(document: Document, hasContexts: boolean): void {
  // An edit of the current name must not reach its aliases.
  const currentNode = document.get("current-context", true);
  if (isScalar(currentNode) && currentNode.anchor) detachAliases(document, currentNode);

  // An edit cannot add to an empty scalar.
  if (isEmpty(document.contents)) document.contents = null;
  else if (!hasContexts) document.delete("contexts");
}

/** Replaces the file at `path`, or the one that it links to. */
export async function writeContextFile(path: string, document: Document): Promise<void> {
  // A user may have named /dev/null, to have no contexts.
  await rejectStreamPath(path, "a context");

  const file = (await unlessMissing(realpath(path))) ?? path;
  const dir = dirname(file);
  await nodeDisk.makeDir(dir);
  await replaceFile(diskForOwner(dir), dir, basename(file), editedText(document, path));
}

const isEmpty = (node: Value): boolean => !node || (isScalar(node) && !node.value);

const resolved = ({ document }: OneDocument, node: Value): Value =>
  isAlias(node) ? node.resolve(document) : node;

function pairsOf(parsed: OneDocument, given: Value, what: string): [Scalar<string>, Value][] {
  const node = resolved(parsed, given);
  if (isEmpty(node)) return [];
  if (!isMap<Node, Value>(node)) throw parsed.invalid(node, `${what} is not a mapping`);

  return node.items.map(({ key, value }) => {
    // Within braces, the rest of a password after a comma, or after a colon without a space, is such a key.
    const hasName = isScalar<string>(key) && typeof key.value === "string";
    if (!hasName || !value) throw parsed.invalid(key, `expected "key: value"; ${quoteIt}`);
    return [key, value];
  });
}

function flagsOf(parsed: OneDocument, settings: Value, what: string): Map<string, string> {
  const pairs = pairsOf(parsed, settings, what);
  return new Map(pairs.map(([{ value: name }, value]) => [name, textOf(parsed, name, value)]));
}

function textOf(parsed: OneDocument, name: string, given: Value): string {
  const scalarText = (item: Value): string => {
    const node = resolved(parsed, item);
    // A password that starts with "&" is an anchor without a value.
    const isText = isScalar(node) && !(node.anchor !== undefined && isEmpty(node));
    if (!isText) throw parsed.invalid(item, `${name}: expected text; ${quoteIt}`);
    return String(node.value ?? "");
  };

  const node = resolved(parsed, given);
  const isList = isSeq<Node>(node) && !credentialFlags.includes(name);
  return isList ? node.items.map(scalarText).join(",") : scalarText(node);
}
