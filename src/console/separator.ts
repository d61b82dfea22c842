/** The separator between the levels of a key, as a binary string. The choice is stored in the browser. */
const storageName = "etclite-separator";
const defaultSeparator = "/";

/** If localStorage is unavailable, the choice lasts until the page is closed. */
let chosen: string | undefined;

function readChoice(): string {
  try {
    return localStorage.getItem(storageName) || defaultSeparator;
  } catch {
    return defaultSeparator;
  }
}

export function separator(): string {
  chosen ??= readChoice();
  return chosen;
}

/** An empty choice restores the default. */
export function chooseSeparator(choice: string): void {
  chosen = choice || defaultSeparator;
  try {
    localStorage.setItem(storageName, chosen);
  } catch {}
}

/** Returns the prefix of `key` up to its last separator, which is empty if it has none. */
export function dirOf(key: string): string {
  const at = key.lastIndexOf(separator());
  return at < 0 ? "" : key.slice(0, at + separator().length);
}

/** Returns the directory that contains the directory `prefix`. */
export const parentOf = (prefix: string): string => dirOf(prefix.slice(0, -1));

/** Returns the entry that leads to `key` in the level of `prefix`. */
export function entryOf(key: string, prefix: string): string {
  const at = key.indexOf(separator(), prefix.length);
  return at < 0 ? key : key.slice(0, at + separator().length);
}
