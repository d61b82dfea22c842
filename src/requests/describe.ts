/**
 * Requests as the log shows them, in etcd's form: protobuf's text on one line, with the size of a value in the place of
 * the value, so that what users store does not get into logs.
 */

/** A longer text says no more. */
const textCharsMax = 4096;

interface Describing<Request> {
  readonly name: string;
  describe(request: Request): string;
}

/** As in `put:<key:"a" value_size:1>`. */
export function textOf<Request>(kind: Describing<Request>, request: Request): string {
  const name = kind.name.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);
  const text = `${name}:<${kind.describe(request)}>`;
  return text.length <= textCharsMax ? text : `${text.slice(0, textCharsMax)}...`;
}

/** Joins the texts of `items` with spaces, and omits those that a log line has no space for. */
export function listText<T>(items: readonly T[], textOfItem: (item: T) => string): string {
  let text = "";
  for (const [index, item] of items.entries()) {
    if (text.length > textCharsMax) return `${text} ...`;
    text += `${index === 0 ? "" : " "}${textOfItem(item)}`;
  }
  return text;
}

/** For requests of which etcd shows nothing. */
export const describesNothing = (): string => "";

export const hexId = (id: bigint): string => BigInt.asUintN(64, id).toString(16).padStart(16, "0");

/** A word that is printed without quotes. */
class Word {
  readonly text: string;
  constructor(text: string) {
    this.text = text;
  }
}

/** The name of an enum's value. The first value is the default and not shown. */
export const word = (words: readonly string[], index: number): Word | number =>
  index === 0 ? 0 : new Word(words[index] ?? String(index));

/** Fields that have their default are left out. */
export function fieldsText(
  all: Readonly<Record<string, Uint8Array | Word | number | bigint | boolean>>,
): string {
  const shown: string[] = [];
  for (const [name, value] of Object.entries(all)) {
    if (value instanceof Uint8Array) {
      if (value.length > 0) shown.push(`${name}:${bytesText(value)}`);
    } else if (value instanceof Word) shown.push(`${name}:${value.text}`);
    else if (value !== false && value !== 0 && value !== 0n) shown.push(`${name}:${value}`);
  }
  return shown.join(" ");
}

const named: Readonly<Record<number, string>> = {
  10: "\\n",
  13: "\\r",
  9: "\\t",
  34: '\\"',
  39: "\\'",
  92: "\\\\",
};

/** Printable ASCII as it is, everything else as three octal digits, as protobuf's text form has it. */
function bytesText(bytes: Uint8Array): string {
  let text = "";
  for (const byte of bytes.subarray(0, textCharsMax)) {
    if (byte in named) text += named[byte];
    else if (byte >= 0x20 && byte < 0x7f) text += String.fromCharCode(byte);
    else text += `\\${byte.toString(8).padStart(3, "0")}`;
  }
  return bytes.length > textCharsMax ? `"${text}"...` : `"${text}"`;
}
