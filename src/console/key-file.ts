/**
 * The export and import format: editable JSON, with base64 for data that is not UTF-8. Import also accepts
 * the output of `etcdctl get -w json`. The `--seed` flag of `etclite dev` and `etclite run` reads the same
 * format.
 */
import { leaseIdOf, rule } from "../client/api/arguments.ts";
import { fromBase64, fromText, textOf, toBase64 } from "./bytes.ts";

/** Both are binary strings: see bytes.ts. */
export interface KeyAndValue {
  readonly key: string;
  readonly value: string;
  /** Absent for a key without a lease. */
  readonly lease?: bigint;
}

/** Content that is well-formed but is not in this format. */
export class KeyFileError extends Error {
  /** The property names and list indexes that lead to the invalid or missing value. */
  readonly path: readonly (string | number)[];

  constructor(message: string, path: readonly (string | number)[]) {
    super(message);
    this.path = path;
  }
}

interface Line {
  readonly key: string;
  readonly value: string;
  /** Applies to both key and value. */
  readonly encoding?: "base64";
  /** The lease ID in hexadecimal, as etcdctl shows it. */
  readonly lease?: string;
}

const lineFields = ["key", "value", "encoding", "lease"];
/** The fields of etcd's `KeyValue`. Only the key, the value and the lease are imported. */
const printedFields = ["key", "value", "create_revision", "mod_revision", "version", "lease"];

/** Returns one JSON array element per key. */
export function fileLines(keys: readonly KeyAndValue[]): string[] {
  return keys.map(({ key, value, lease }) => {
    const [keyText, valueText] = [textOf(key), textOf(value)];
    const line: Line =
      keyText === undefined || valueText === undefined
        ? { key: toBase64(key), value: toBase64(value), encoding: "base64" }
        : { key: keyText, value: valueText };
    return JSON.stringify({ ...line, lease: lease?.toString(16) });
  });
}

/**
 * Parses an import file.
 * @throws Error stating what was expected and in which entry.
 */
export function parseKeyFile(text: string): KeyAndValue[] {
  let parsed: unknown;
  try {
    parsed = JSON.parse(text);
  } catch (error) {
    throw new Error(`invalid JSON: ${(error as Error).message}`, { cause: error });
  }
  const isPrinted = (parsed as { kvs?: unknown } | null)?.kvs !== undefined;
  return keysOf(isPrinted ? JSON.parse(withQuotedLeases(text)) : parsed);
}

/**
 * etcdctl prints a lease ID as a JSON number, which has more digits than a JavaScript number keeps. A rounded
 * ID can be that of another lease, and older browsers do not give a reviver the source text.
 */
const withQuotedLeases = (text: string): string =>
  text.replaceAll(/("lease"\s*:\s*)(-?\d+)(?=\s*[,}])/g, '$1"$2"');

/**
 * Validates the parsed content of a file and returns its keys.
 * @throws KeyFileError
 */
export function keysOf(parsed: unknown): KeyAndValue[] {
  const printed = printedKeys(parsed);
  const lines = printed ?? parsed;
  if (!Array.isArray(lines)) {
    const expected =
      'expected a list like [{"key": "/a", "value": "b"}] or the output of etcdctl get -w json';
    throw new KeyFileError(expected, []);
  }
  const isPrinted = lines === printed;
  const seen = new Set<string>();
  const keys = lines.map((line: Partial<Line> | null, i) => {
    const invalid = (field: string, problem: string) =>
      new KeyFileError(`entry ${i + 1} ${problem}`, [...(isPrinted ? ["kvs"] : []), i, field]);
    const fields = isPrinted ? printedFields : lineFields;
    const isObject = typeof line === "object" && line !== null && !Array.isArray(line);
    const unknown = Object.keys(isObject ? line : {}).find((field) => !fields.includes(field));
    if (unknown !== undefined) {
      throw invalid(
        unknown,
        `has the unknown field ${JSON.stringify(unknown)}, expected only ${fields.join(", ")}`,
      );
    }
    const found = keyIn(line, isPrinted, invalid);
    if (seen.has(found.key)) throw invalid("key", "has a duplicate key, expected each key once");
    seen.add(found.key);

    const lease = leaseIn(line?.lease, isPrinted, invalid);
    return lease === 0n ? found : { ...found, lease };
  });

  if (isPrinted && keys.length > 0 && lines.every(({ value }) => value === undefined))
    throw new KeyFileError("no key of the dump has a value: repeat it without --keys-only", ["kvs"]);
  return keys;
}

/** A `RangeResponse` in JSON, as etcdctl and the gateway print it. Without keys, it has no `kvs`. */
interface Dump {
  readonly header?: unknown;
  readonly kvs?: unknown;
  readonly more?: unknown;
  readonly count?: unknown;
}

/**
 * Returns the entries of a dump, or undefined for any other content.
 * @throws KeyFileError if the dump is incomplete.
 */
function printedKeys(parsed: unknown): unknown {
  const dump: Dump = parsed ?? {};
  const isResponse = (dump.header as { revision?: unknown } | undefined)?.revision !== undefined;
  const hasOtherFields =
    isResponse && Object.keys(dump).some((field) => field !== "header" && field !== "count");
  const kvs = dump.kvs ?? (isResponse && !hasOtherFields ? [] : undefined);
  if (!Array.isArray(kvs)) return kvs;

  if (dump.more === true)
    throw new KeyFileError("the dump is incomplete: repeat it without --limit", ["more"]);
  if (kvs.length === 0 && Number(dump.count) > 0)
    throw new KeyFileError("the dump has only a count: repeat it without --count-only", ["count"]);
  return kvs;
}

/** Creates the error for a field of the current entry. */
type Invalid = (field: keyof Line, problem: string) => Error;

/** Returns 0 for no lease. */
function leaseIn(id: unknown, isPrinted: boolean, invalid: Invalid): bigint {
  if (id === undefined) return 0n;

  const [, isLeaseId] = rule.id;
  const decimal = /^-?\d{1,19}$/.test(String(id)) ? BigInt(String(id)) : undefined;
  if (isPrinted && decimal !== undefined && isLeaseId(decimal)) return decimal;
  if (!isPrinted && typeof id === "string" && isLeaseId(id)) return leaseIdOf(id);

  const expected = isPrinted ? "a 64-bit decimal number" : "up to 16 hexadecimal digits in quotes";
  throw invalid("lease", `has the lease ${quoted(id)}, expected ${expected}`);
}

function keyIn(line: Partial<Line> | null, isPrinted: boolean, invalid: Invalid): KeyAndValue {
  const { key, value = isPrinted ? "" : undefined, encoding } = line ?? {};
  if (encoding !== undefined && encoding !== "base64") {
    throw invalid("encoding", `has the encoding ${quoted(encoding)}, expected "base64" or none`);
  }
  const decode = (field: "key" | "value", text: unknown): string => {
    if (typeof text !== "string" || (field === "key" && text === "")) {
      throw invalid(field, `needs a "key" and a "value", both strings, but "${field}" is ${describe(text)}`);
    }
    if (!isPrinted && encoding === undefined) return fromText(text);

    const decoded = tryFromBase64(text);
    // Plain text often fits the alphabet, but rarely has the padding that a program writes.
    if (decoded !== undefined && (!isPrinted || toBase64(decoded) === text)) return decoded;

    const hint = isPrinted ? ": a dump must not be decoded, as ?keys=utf8 does" : "";
    throw invalid(field, `is not valid base64 in its "${field}"${hint}`);
  };
  return { key: decode("key", key), value: decode("value", value) };
}

function tryFromBase64(text: string): string | undefined {
  try {
    return fromBase64(text);
  } catch {
    return undefined;
  }
}

/** Nested aliases of YAML can make a list of any size. */
const quoted = (value: unknown): string =>
  typeof value === "object" ? describe(value) : JSON.stringify(value);

function describe(value: unknown): string {
  if (value === undefined) return "missing";
  if (value === null || value === "") return "empty";
  if (typeof value === "object") return Array.isArray(value) ? "a list" : "an object";
  return `a ${typeof value} (put it in quotes)`;
}
