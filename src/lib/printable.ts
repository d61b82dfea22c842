/**
 * Keeps stored text, such as a member's or a user's name, from acting on a terminal. A line break could forge
 * a line of the output, and an escape code could rewrite the screen.
 */

const hexOf = (control: string, digits: number): string =>
  control.charCodeAt(0).toString(16).padStart(digits, "0");

/** Writes the control characters in `text` as escapes, such as `\x0a`. */
export const printable = (text: string): string =>
  text.replaceAll(/\p{Cc}/gu, (control) => `\\x${hexOf(control, 2)}`);

/** Joins `lines` into a text in which each remains one line. */
export const printableLines = (lines: readonly string[]): string =>
  lines.map((line) => `${printable(line)}\n`).join("");

/** Like `printable`, but keeps the line breaks of a message that has several lines. */
export const printableMessage = (message: string): string => message.split("\n").map(printable).join("\n");

/** Escapes DEL and the C1 controls, which JSON permits in a string. The value of `json` stays the same. */
export const printableJson = (json: string): string =>
  json.replaceAll(/[\x7f-\x9f]/g, (control) => `\\u${hexOf(control, 4)}`);
