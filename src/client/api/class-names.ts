/** Gives exported classes their names back. Bundlers rename them, and logs would show `KeyValue2` or `t`. */
export function restoreNames(exports: object): void {
  for (const [name, value] of Object.entries(exports))
    if (typeof value === "function") Object.defineProperty(value, "name", { value: name });
}
