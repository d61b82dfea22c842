/** Phrases about numbers and lists of keys. */
import { displayKey } from "./bytes.ts";

export const countText = (count: number): string => count.toLocaleString("en");

export const keysText = (count: number): string => (count === 1 ? "1 key" : `${countText(count)} keys`);

/** Lists the first few keys, and counts the rest. */
export function namesText(keys: readonly string[], namesMax = 5): string {
  const names = keys.slice(0, namesMax).map(displayKey).join(", ");
  return keys.length > namesMax ? `${names} and ${countText(keys.length - namesMax)} more` : names;
}
