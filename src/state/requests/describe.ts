/**
 * Formats requests for the server log as etcd does: single-line protobuf text, with each value replaced by
 * its size so that user data is never logged.
 */

/** Longer texts are truncated. */
const textCharsMax = 4096;

interface Describable<Request> {
  readonly name: string;
  describe(request: Request): string;
}

/** Formats a request, for example `put:<key:"a" value_size:1>`. */
export function textOf<Request>(kind: Describable<Request>, request: Request): string {
  const name = kind.name.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);
  const text = `${name}:<${kind.describe(request)}>`;
  return text.length <= textCharsMax ? text : `${text.slice(0, textCharsMax)}...`;
}

/** Joins the texts of `items` with spaces, omitting the items beyond the length limit. */
export function listText<T>(items: readonly T[], textOfItem: (item: T) => string): string {
  let text = "";
  for (const [index, item] of items.entries()) {
    if (text.length > textCharsMax) return `${text} ...`;
    text += `${index === 0 ? "" : " "}${textOfItem(item)}`;
  }
  return text;
}

/** For requests whose content etcd does not log. */
export const describesNothing = (): string => "";

export const hexId = (id: bigint): string => BigInt.asUintN(64, id).toString(16).padStart(16, "0");

/** An enum value name, printed without quotes. */
class EnumName {
  readonly text: string;
  constructor(text: string) {
    this.text = text;
  }
}

/** Returns the name of an enum value. The first value is the default and is omitted from the output. */
export const enumName = (names: readonly string[], index: number): EnumName | number =>
  index === 0 ? 0 : new EnumName(names[index] ?? String(index));

/** Formats fields as protobuf text, omitting default values. */
export function fieldsText(
  fields: Readonly<Record<string, Uint8Array | EnumName | number | bigint | boolean>>,
): string {
  const formatted: string[] = [];
  for (const [name, value] of Object.entries(fields)) {
    if (value instanceof Uint8Array) {
      if (value.length > 0) formatted.push(`${name}:${bytesText(value)}`);
    } else if (value instanceof EnumName) formatted.push(`${name}:${value.text}`);
    else if (value !== false && value !== 0 && value !== 0n) formatted.push(`${name}:${value}`);
  }
  return formatted.join(" ");
}

const escapes: Readonly<Record<number, string>> = {
  10: "\\n",
  13: "\\r",
  9: "\\t",
  34: '\\"',
  39: "\\'",
  92: "\\\\",
};

/** Quotes bytes as protobuf text does: printable ASCII unchanged, other bytes as three octal digits. */
function bytesText(bytes: Uint8Array): string {
  let text = "";
  for (const byte of bytes.subarray(0, textCharsMax)) {
    if (byte in escapes) text += escapes[byte];
    else if (byte >= 0x20 && byte < 0x7f) text += String.fromCharCode(byte);
    else text += `\\${byte.toString(8).padStart(3, "0")}`;
  }
  return bytes.length > textCharsMax ? `"${text}"...` : `"${text}"`;
}
