/** Writes and edits configuration files, so that the server reads what was meant. */
import { isScalar, type Node, parseDocument, stringify, type YAMLMap } from "yaml";
import { detachAliases, editedText } from "../lib/yaml/editing.ts";
import { parseFirstDocument } from "./yaml-document.ts";
import { canonical } from "./yaml-keys.ts";

/** As in etcd, the server reads YAML 1.1, in which a string such as `n` or `on` needs quotes. */
export const toYaml = (value: unknown): string => stringify(value, { compat: "yaml-1.1", lineWidth: 0 });

/**
 * Sets top-level keys in a file that is a map. Comments, references and the spelling of all other values
 * stay.
 * @throws YamlError, or as `editedText` does.
 */
export function withSettings(text: string, changes: Iterable<readonly [string, unknown]>): string {
  const { document, rest } = parseFirstDocument(text);
  const root = document!.contents as YAMLMap<Node, Node | null>;

  for (const [key, value] of changes) {
    const node = parseDocument(toYaml(value), { schema: "failsafe" }).contents!;
    // The server uses the last of several.
    const pair = root.items.findLast((one) => isScalar(one.key) && canonical(String(one.key.value)) === key);
    if (pair === undefined) {
      root.add(document!.createPair(key, node));
      continue;
    }

    if (pair.value?.anchor) detachAliases(document!, pair.value);
    node.comment = pair.value?.comment ?? null;
    pair.value = node;
  }
  return editedText(document!, "the configuration file") + rest;
}
