/** Serializes the content that a program passes instead of a file. */
import { jsonOf } from "../../client/api/json.ts";

/** @throws Error that starts with `name`, and names the key whose value JSON cannot hold. */
export function objectJson(name: string, content: unknown): string {
  // A field that is undefined may be omitted from a value, but a key must not be omitted from the store.
  const keys: unknown = Object(content).keys;
  const isMap = typeof keys === "object" && keys !== null && !(Symbol.iterator in keys);
  for (const [key, value] of isMap ? Object.entries(keys) : []) {
    if (typeof value !== "string") jsonAt(`${name}: the key ${JSON.stringify(key)}`, value);
  }

  return jsonAt(name, content);
}

function jsonAt(place: string, value: unknown): string {
  try {
    return jsonOf(value);
  } catch (cause) {
    if (!(cause instanceof TypeError)) throw cause;
    throw new Error(`${place}: ${cause.message}`, { cause });
  }
}
