/** Reads an application's file as it is, for `import --under`: each leaf is a key below a prefix. */
import { displayKey } from "../../lib/binary-text.ts";
import { type FileKey, isListEntry, type KeyList, keysOfDump, keysOfList } from "./key-list.ts";
import {
  bytesOfText,
  describeKind,
  describeLocation,
  FileError,
  type FileNode,
  isScalar,
  unknownMember,
} from "./node.ts";

/** Its methods throw if the memory does not suffice. */
export interface KeyBudget {
  /** Before a list of keys is read. */
  admitList(): void;
  /** Before a key of that list is copied with its prefix. */
  admitRenamed(keyBytes: number): void;
  /** Before a leaf is kept. */
  admitLeaf(keyBytes: number, valueBytes: number): void;
}

/** Returns what all keys below `prefix` start with. */
export const withSlash = (prefix: string): string => (prefix.endsWith("/") ? prefix : `${prefix}/`);

/**
 * `prefix` is a binary string. A list of keys keeps its own meaning, and gets the prefix.
 * @throws FileError, also if two leaves have one key.
 */
export function keysUnder(prefix: string, root: FileNode, budget: KeyBudget): KeyList {
  if (isScalar(root))
    throw new FileError(root, `expected a map or a list, but the file is ${describeKind(root)}`);

  const collector = new Collector(prefix, budget);
  const members = root.kind === "map" ? root.members() : undefined;
  const list = members ? listInMap(root, members, budget) : listIn(root, budget);

  if (list) for (const key of list.keys) collector.addListed(key);
  else
    for (const [name, child] of members ?? childrenOf(root))
      collector.addTree(bytesOfText(name, child), child);
  return { keys: collector.keys(), warnings: list?.warnings ?? [] };
}

/** Returns undefined unless `node` is a list of keys. Its first item decides. */
function listIn(node: FileNode, budget: KeyBudget): KeyList | undefined {
  const [first] = node.items();
  if (first !== undefined && !isListEntry(first)) return undefined;

  budget.admitList();
  return keysOfList(node.items());
}

/** Returns the keys of a dump, or those of an export with roles and users. */
function listInMap(
  root: FileNode,
  members: ReadonlyMap<string, FileNode>,
  budget: KeyBudget,
): KeyList | undefined {
  const isDump = members.get("header")?.kind === "map" && !unknownMember(members, dumpMembers);
  if (isDump) {
    budget.admitList();
    return keysOfDump(members);
  }

  const keys = members.get("keys");
  if (unknownMember(members, ["keys", "roles", "users"])) return undefined;

  const areSections = [...members].every(
    ([name, { kind }]) => name === "keys" || kind === "map" || kind === "null",
  );
  const list = areSections && keys?.kind === "list" ? listIn(keys, budget) : undefined;
  if (list === undefined && members.size > 1) rejectPasswords(members.get("users"));
  if (list === undefined || members.size === 1) return list;

  const skipped = `${describeLocation(root)}: --under imports only the keys of this file, without roles or users`;
  return { keys: list.keys, warnings: [...list.warnings, skipped] };
}

/** For a file that has only the sections of an import, and so is hardly an application's. */
function rejectPasswords(users: FileNode | undefined): void {
  for (const user of users?.kind === "map" ? users.members().values() : []) {
    const password = user.kind === "map" ? user.members().get("password") : undefined;
    if (password === undefined) continue;

    throw new FileError(
      password,
      "this file has the sections of an import, and --under would store this password as a key: omit --under, or remove the users",
    );
  }
}

const dumpMembers = ["header", "kvs", "more", "count"];

function* childrenOf(node: FileNode): Generator<readonly [string, FileNode]> {
  if (node.kind === "map") yield* node.members();
  if (node.kind !== "list") return;

  let index = 0;
  for (const item of node.items()) yield [String(index++), item];
}

class Collector {
  readonly #prefix: string;
  readonly #budget: KeyBudget;
  readonly #found = new Map<string, FileKey>();

  constructor(prefix: string, budget: KeyBudget) {
    this.#prefix = withSlash(prefix);
    this.#budget = budget;
  }

  keys(): FileKey[] {
    return [...this.#found.values()];
  }

  addListed({ key: listed, value, lease, source, at }: FileKey): void {
    this.#budget.admitRenamed(this.#prefix.length + listed.length);
    this.#add({ key: this.#prefixed(listed), value, lease, source, at });
  }

  /** An empty map or list is a leaf too, with the value `{}` or `[]`. */
  addTree(path: string, node: FileNode): void {
    let isLeaf = true;
    for (const [name, child] of childrenOf(node)) {
      isLeaf = false;
      this.addTree(`${path}/${bytesOfText(name, child)}`, child);
    }
    if (!isLeaf) return;

    const value = bytesOfText(node.text(), node);
    this.#budget.admitLeaf(this.#prefix.length + path.length, value.length);
    this.#add({ key: this.#prefixed(path), value, source: node.source, at: node.at });
  }

  #prefixed(path: string): string {
    // Unlike a concatenation, this makes one flat string, without a node for each of its parts.
    return [this.#prefix, path.startsWith("/") ? path.slice(1) : path].join("");
  }

  #add(entry: FileKey): void {
    const earlier = this.#found.get(entry.key);
    if (earlier !== undefined) {
      const problem = `the key ${displayKey(entry.key)} is also that of the value at ${describeLocation(earlier)}`;
      throw new FileError(entry, `${problem}, expected each key once`);
    }
    this.#found.set(entry.key, entry);
  }
}
