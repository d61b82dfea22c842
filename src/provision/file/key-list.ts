/**
 * Keys as a list: the format of an export, with base64 for data that is not UTF-8, and the output of
 * `etcdctl get -w json` and of `consul kv export`.
 */
import { leaseIdOf, rule } from "../../client/api/arguments.ts";
import { fromBinaryKey, toBinaryKey } from "../../lib/binary-key.ts";
import { toBase64, tryFromBase64 } from "../../lib/binary-text.ts";
import { quotedName } from "../../lib/user-files.ts";
import { tryDecodeUtf8 } from "../../lib/utf8.ts";
import { EncodingCheck } from "./encoding-check.ts";
import {
  bytesOfText,
  describeKind,
  FileError,
  type FileNode,
  isScalar,
  itemsOf,
  type SourceLocation,
  unknownMember,
} from "./node.ts";

/** Both are binary strings: see lib/binary-key.ts. */
export interface KeyAndValue {
  readonly key: string;
  readonly value: string;
  /** Absent for a key without a lease. */
  readonly lease?: bigint | undefined;
}

export interface FileKey extends KeyAndValue, SourceLocation {}

export interface KeyList {
  /** In the order of the file. */
  readonly keys: readonly FileKey[];
  /** What may not be meant as it was read. Each starts with its location, and quotes no value. */
  readonly warnings: readonly string[];
}

type Fields = ReadonlyMap<string, FileNode>;

const fieldsOf = {
  /** The encoding applies to both key and value. The lease ID is hexadecimal, as etcdctl shows it. */
  list: ["key", "value", "encoding", "lease"],
  /** The fields of etcd's `KeyValue`. Only the key, the value and the lease are imported. */
  dump: ["key", "value", "create_revision", "mod_revision", "version", "lease"],
  /** Consul's `impexp.Entry`. Only the value is base64. One export has one namespace and partition. */
  consul: ["key", "value", "flags", "namespace", "partition"],
} as const;

type Form = keyof typeof fieldsOf;

/** Returns the element of an export's JSON array for one key. A `lease` of 0 is none. */
export function fileLine(key: Uint8Array, value: Uint8Array, lease: bigint): string {
  const keyText = tryDecodeUtf8(key);
  const valueText = tryDecodeUtf8(value);
  const leaseText = lease === 0n ? undefined : lease.toString(16);
  if (keyText !== undefined && valueText !== undefined) {
    return JSON.stringify({ key: keyText, value: valueText, lease: leaseText });
  }

  const base64 = (bytes: Uint8Array): string => toBase64(toBinaryKey(bytes));
  return JSON.stringify({ key: base64(key), value: base64(value), encoding: "base64", lease: leaseText });
}

export const fileLines = (keys: readonly KeyAndValue[]): string[] =>
  keys.map(({ key, value, lease = 0n }) => fileLine(fromBinaryKey(key), fromBinaryKey(value), lease));

/** Whether `node` has a key and a value, and only fields of an export's entry or of Consul's. */
export function isListEntry(node: FileNode): boolean {
  if (node.kind !== "map") return false;

  const fields = node.members();
  const known = fields.has("flags") ? fieldsOf.consul : fieldsOf.list;
  return fields.has("key") && fields.has("value") && unknownMember(fields, known) === undefined;
}

/** @throws FileError */
export function keysOfList(entries: Iterable<FileNode>, knownForm?: Form): KeyList {
  const keys: FileKey[] = [];
  const seen = new Set<string>();
  const encodings = new EncodingCheck();
  let form = knownForm;
  for (const node of entries) {
    form ??= node.kind === "map" && node.members().has("flags") ? "consul" : "list";

    const entry = new Entry(node, keys.length + 1, form);
    const key = entry.bytes("key");
    if (seen.has(key)) throw entry.invalid("key", "has a duplicate key, expected each key once");
    seen.add(key);

    keys.push({ key, value: entry.bytes("value"), lease: entry.lease(), source: node.source, at: node.at });
    if (form === "list") entry.addTo(encodings);
  }
  return { keys, warnings: encodings.finish() };
}

const notDecoded = ": a dump must not be decoded, as ?keys=utf8 does";

/**
 * Returns the keys of a `RangeResponse` in JSON, as etcdctl and the gateway print it, or undefined if
 * `fields` are those of something else.
 * @throws FileError, also if the dump is incomplete.
 */
export function keysOfDump(fields: Fields): KeyList | undefined {
  const [kvs, more, count, header] = ["kvs", "more", "count", "header"].map((name) => fields.get(name));
  const isResponse = header?.kind === "map" && header.members().has("revision");
  const isEmptyDump = isResponse && unknownMember(fields, ["header", "count"]) === undefined;
  if (kvs === undefined && !isEmptyDump) return undefined;

  if (more?.text() === "true") throw new FileError(more, "the dump is incomplete: repeat it without --limit");

  const entries = (): Iterable<FileNode> => (kvs ? itemsOf(kvs, "a list of keys") : []);
  const list = keysOfList(entries(), "dump");
  const { keys } = list;
  if (keys.length === 0 && Number(count?.text()) > 0) {
    throw new FileError(count!, "the dump has only a count: repeat it without --count-only");
  }

  if (keys.length === 0) return list;

  // Paths such as /app/log happen to be base64. They would be binary keys that all start with 0xfc or more.
  if (keys.every(({ key }) => key >= "\xfc" && key.length % 3 === 0))
    throw new FileError(kvs!, `the keys are paths instead of base64${notDecoded}`);

  for (const entry of entries()) if (entry.members().has("value")) return list;
  throw new FileError(
    kvs!,
    "no key of the dump has a value: repeat it without --keys-only or, if all values are empty, use `etclite ctl export`",
  );
}

class Entry {
  readonly #node: FileNode;
  readonly #number: number;
  readonly #form: Form;
  readonly #isDump: boolean;
  readonly #fields: Fields;
  /** The fields that `bytes` has read. */
  readonly #written = { key: "", value: "" };

  constructor(node: FileNode, number: number, form: Form) {
    this.#node = node;
    this.#number = number;
    this.#form = form;
    this.#isDump = form === "dump";
    this.#fields = node.kind === "map" ? node.members() : new Map();

    const known = fieldsOf[form];
    const unknown = unknownMember(this.#fields, known)?.[0];
    if (unknown !== undefined) {
      const isOfConsul = this.#fields.has("flags") || this.#fields.has("LockIndex");
      const alternative = isOfConsul && form === "list" ? ", or only the entries of `consul kv export`" : "";
      const expected = `expected only ${known.join(", ")}${alternative}`;
      throw this.invalid(unknown, `has the unknown field ${quotedName(unknown)}, ${expected}`);
    }

    const encoding = this.#fields.get("encoding");
    if (encoding !== undefined && quoted(encoding) !== '"base64"') {
      throw this.invalid("encoding", `has the encoding ${quoted(encoding)}, expected "base64" or none`);
    }

    const flags = this.#fields.get("flags");
    if (form === "consul" && (flags === undefined || quoted(flags) !== "0")) {
      throw this.invalid(
        "flags",
        `needs "flags": 0, because the list is Consul's export, and etcd has no flags`,
      );
    }
  }

  /** A missing field is reported at its entry. */
  invalid(field: string, problem: string): Error {
    return new FileError(this.#fields.get(field) ?? this.#node, `entry ${this.#number} ${problem}`);
  }

  bytes(field: "key" | "value"): string {
    const node = this.#fields.get(field);
    if (node === undefined && field === "value" && this.#isDump) return "";

    const text = node?.kind === "string" ? node.text() : undefined;
    if (text === undefined || (field === "key" && text === "")) {
      const hint = node?.kind === "number" || node?.kind === "boolean" ? " (put it in quotes)" : "";
      const found = `"${field}" is ${describeKind(node)}${hint}`;
      throw this.invalid(field, `needs a "key" and a "value", both strings, but ${found}`);
    }

    this.#written[field] = text;
    const isBase64 =
      this.#isDump || this.#fields.has("encoding") || (this.#form === "consul" && field === "value");
    return isBase64 ? this.#fromBase64(field, text) : bytesOfText(text, node!);
  }

  addTo(encodings: EncodingCheck): void {
    const { key, value } = this.#written;
    const entry = { key, value, location: this.#node };
    if (this.#fields.has("encoding")) encodings.addEncoded(entry);
    else encodings.addPlain(entry);
  }

  #fromBase64(field: "key" | "value", text: string): string {
    const decoded = tryFromBase64(text);
    // Plain text often fits the alphabet, but rarely has the padding that a program writes.
    const isValid = decoded !== undefined && (this.#form === "list" || toBase64(decoded) === text);
    if (isValid && (decoded !== "" || field === "value")) return decoded;

    const hint = { list: "", dump: notDecoded, consul: ", as Consul's export has it" }[this.#form];
    throw this.invalid(field, `is not valid base64 in its "${field}"${hint}`);
  }

  lease(): bigint | undefined {
    const node = this.#fields.get("lease");
    if (node === undefined) return undefined;

    const [, isLeaseId] = rule.id;
    const id = isScalar(node) ? node.text() : "";
    if (this.#isDump && /^-?\d{1,19}$/.test(id) && isLeaseId(BigInt(id))) return BigInt(id) || undefined;
    if (!this.#isDump && node.kind === "string" && isLeaseId(id)) return leaseIdOf(id) || undefined;

    const expected = this.#isDump ? "a 64-bit decimal number" : "up to 16 hexadecimal digits in quotes";
    throw this.invalid("lease", `has the lease ${quoted(node)}, expected ${expected}`);
  }
}

/** Nested aliases of YAML can make a list of any size. */
function quoted(node: FileNode): string {
  if (!isScalar(node)) return describeKind(node);
  return node.kind === "string" ? JSON.stringify(node.text()) : node.text();
}
