/** Phrases about keys, and about numbers and lists of them. */
import { displayKey, fromText } from "./bytes.ts";

/** Spaces that a page collapses or trims, other white space, and characters without a glyph. */
const invisible = /^ +| +$| {2,}|[^\S ]|[\p{Cf}\p{Default_Ignorable_Code_Point}\u2800]/gu;

const asBytes = (text: string): string =>
  [...fromText(text)].map((byte) => `\\x${byte.charCodeAt(0).toString(16).padStart(2, "0")}`).join("");

/** Like `displayKey`, but also escapes what would make two keys look alike. Inverse of `parseKey`. */
export function keyText(key: string): string {
  const text = displayKey(key).replaceAll(invisible, asBytes);

  // A letter with a combining accent looks like the precomposed one.
  return text === text.normalize() ? text : text.replaceAll(/\p{M}/gu, asBytes);
}

export const countText = (count: number): string => count.toLocaleString("en");

export const keysText = (count: number): string => (count === 1 ? "1 key" : `${countText(count)} keys`);

/** Lists the first few keys, and counts the rest. */
export function namesText(keys: readonly string[], namesMax = 5): string {
  const names = keys.slice(0, namesMax).map(keyText).join(", ");
  return keys.length > namesMax ? `${names} and ${countText(keys.length - namesMax)} more` : names;
}
