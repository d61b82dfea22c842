/** Quotes strings like Go's `%q`, which etcd's error messages use for offending values. */

const short: Readonly<Record<string, string>> = {
  '"': '\\"',
  "\\": "\\\\",
  "\x07": "\\a",
  "\b": "\\b",
  "\f": "\\f",
  "\n": "\\n",
  "\r": "\\r",
  "\t": "\\t",
  "\v": "\\v",
};

/** The quote, the backslash, and what Go's `unicode.IsPrint` rejects. */
const needsEscape = /["\\\p{C}]|(?! )\p{Z}/gu;

export function goQuote(text: string): string {
  const quoted = text.replace(
    needsEscape,
    (character) => short[character] ?? escaped(character.codePointAt(0)!),
  );
  return `"${quoted}"`;
}

/** Go's `%q` of a `[]string`. */
export function goQuoteList(texts: readonly string[]): string {
  return `[${texts.map(goQuote).join(" ")}]`;
}

function escaped(code: number): string {
  const hex = (digits: number) => code.toString(16).padStart(digits, "0");
  if (code < 0x80) return `\\x${hex(2)}`;
  // Decoded bytes never contain a lone surrogate. Print it as the replacement character, like other invalid
  // text.
  if (code >= 0xd800 && code <= 0xdfff) return "\ufffd";
  return code <= 0xffff ? `\\u${hex(4)}` : `\\U${hex(8)}`;
}
