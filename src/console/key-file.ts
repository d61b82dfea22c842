/**
 * The export and import format: editable JSON, with base64 for data that is not UTF-8. Import also accepts
 * the output of `etcdctl get -w json`.
 */
import { fromBase64, fromText, textOf, toBase64 } from "./bytes.ts";
import type { KeyAndValue } from "./selection.ts";

interface Line {
  readonly key: string;
  readonly value: string;
  /** Applies to both key and value. */
  readonly encoding?: "base64";
}

/** Returns one JSON array element per key. */
export function fileLines(keys: readonly KeyAndValue[]): string[] {
  return keys.map(({ key, value }) => {
    const [keyText, valueText] = [textOf(key), textOf(value)];
    const line: Line =
      keyText === undefined || valueText === undefined
        ? { key: toBase64(key), value: toBase64(value), encoding: "base64" }
        : { key: keyText, value: valueText };
    return JSON.stringify(line);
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
  const printed = (parsed as { kvs?: unknown } | null)?.kvs;
  const lines = printed ?? parsed;
  if (!Array.isArray(lines)) {
    throw new Error(
      'expected a list like [{"key": "/a", "value": "b"}] or the output of etcdctl get -w json',
    );
  }
  const seen = new Set<string>();
  return lines.map((line: Partial<Line> | null, i) => {
    const found = keyIn(line, i + 1, printed !== undefined);
    if (seen.has(found.key)) throw new Error(`entry ${i + 1} has a duplicate key`);
    seen.add(found.key);
    return found;
  });
}

function keyIn(line: Partial<Line> | null, number: number, isPrinted: boolean): KeyAndValue {
  const { key, value = isPrinted ? "" : undefined, encoding } = line ?? {};
  if (typeof key !== "string" || key === "" || typeof value !== "string") {
    throw new Error(`entry ${number} needs a "key" and a "value", both strings`);
  }
  if (encoding !== undefined && encoding !== "base64") {
    throw new Error(
      `entry ${number} has the encoding ${JSON.stringify(encoding)}, expected "base64" or none`,
    );
  }
  if (!isPrinted && encoding === undefined) return { key: fromText(key), value: fromText(value) };
  try {
    return { key: fromBase64(key), value: fromBase64(value) };
  } catch (error) {
    throw new Error(`entry ${number} is not valid base64`, { cause: error });
  }
}
