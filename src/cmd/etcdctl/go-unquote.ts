/** Parses Go string literals and splits lines into arguments as etcdctl does. */
import { Exit, ExitCode } from "./exit.ts";
import { fromStrayByte } from "./words.ts";

const simple: Readonly<Record<string, string>> = {
  a: "\x07",
  b: "\b",
  f: "\f",
  n: "\n",
  r: "\r",
  t: "\t",
  v: "\v",
  "\\": "\\",
  '"': '"',
};

/** Matches one escape sequence, a run of other characters, or else the backslash of a malformed escape. */
const escapes =
  /\\(?:x([0-9a-fA-F]{2})|([0-7]{3})|u([0-9a-fA-F]{4})|U([0-9a-fA-F]{8})|([abfnrtv\\"]))|([^\\]+)|(\\)/gsu;

/**
 * Decodes the contents of a double-quoted literal, or returns undefined if it is malformed. For raw bytes
 * such as \xff, see `bytesOf`.
 */
function unquote(inside: string): string | undefined {
  let out = "";
  for (const match of inside.matchAll(escapes)) {
    const text = decodeMatch(match);
    if (text === undefined) return undefined;
    out += text;
  }
  return out;
}

/** Returns the text that a match of `escapes` stands for, or undefined if Go rejects it. */
function decodeMatch(match: RegExpExecArray): string | undefined {
  const [, hex, octal, shortUnicode, longUnicode, letter, plain] = match;
  if (plain !== undefined) return plain;
  if (letter !== undefined) return simple[letter];
  if (hex !== undefined) return fromByte(Number.parseInt(hex, 16));
  if (octal !== undefined) return fromByte(Number.parseInt(octal, 8));

  const unicode = shortUnicode ?? longUnicode;
  if (unicode === undefined) return undefined;

  const code = Number.parseInt(unicode, 16);
  const isSurrogate = code >= 0xd800 && code <= 0xdfff;
  return code > 0x10ffff || isSurrogate ? undefined : String.fromCodePoint(code);
}

function fromByte(byte: number): string | undefined {
  if (byte > 0xff) return undefined;
  return byte < 0x80 ? String.fromCharCode(byte) : fromStrayByte(byte);
}

const quoted = /^\s*(?:"([^"\\\n]*(?:\\.[^"\\\n]*)*)"|`([^`]*)`)/;

/** Parses a quoted string at the start of `text` and returns it with the remaining text. */
export function takeQuoted(text: string): { readonly value: string; readonly rest: string } | undefined {
  const match = quoted.exec(text);
  if (match === null) return undefined;
  const value = match[2] ?? unquote(match[1]!);
  return value === undefined ? undefined : { value, rest: text.slice(match[0].length) };
}

/** Go's `\s` is ASCII. JavaScript's would split a key at a no-break space, and make `del` delete a range. */
const words = /"[^"\\]*(?:\\.[^"\\]*)*"|'[^']*'|[^'"\t\n\f\r ][^\t\n\f\r ]*/gs;

/** Splits on whitespace. Single or double quotes group words. */
export function splitLine(line: string): string[] {
  return (line.match(words) ?? []).map((arg) => {
    if (arg.startsWith("'")) return arg.slice(1, -1);
    if (!arg.startsWith('"')) return arg;
    const value = takeQuoted(arg)?.value;
    if (value === undefined) throw new Exit(ExitCode.invalidInput, "bad quoted string");
    return value;
  });
}
