/** The keys of the configuration file. */
import { entries, type FieldName } from "./config.ts";
import { settingReplacementOf } from "./removed-flags.ts";

/** Fields by dotted key, and the dotted names of all sections. */
export const fields = new Map<string, FieldName>();
export const sections = new Set<string>();
for (const [field, { yaml }] of entries) {
  if (yaml === undefined) continue;
  fields.set(yaml, field);
  for (let dot = yaml.indexOf("."); dot >= 0; dot = yaml.indexOf(".", dot + 1))
    sections.add(yaml.slice(0, dot));
}

const isKnown = (key: string): boolean =>
  fields.has(key) || sections.has(key) || settingReplacementOf(key) !== undefined;

/** Go's JSON decoder matches keys case-insensitively. */
export function canonical(key: string): string {
  const lower = key.toLowerCase();
  return !isKnown(key) && isKnown(lower) ? lower : key;
}
