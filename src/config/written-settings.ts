/**
 * A configuration file as JSON, for the commands that copy or edit it. Keys and values mean what they mean to
 * the server, but nothing is validated, and references stay.
 */
import { options } from "./config.ts";
import { isTyped } from "./expand-setting.ts";
import type { Kind } from "./option.ts";
import { settingReplacementOf } from "./removed-flags.ts";
import { parseYaml, type YamlNode } from "./yaml-document.ts";
import { canonical, fields } from "./yaml-keys.ts";
import { scalarValue } from "./yaml-scalar.ts";

export type WrittenSettings = Readonly<Record<string, unknown>>;

/** @throws YamlError */
export function writtenSettingsOf(text: string): WrittenSettings {
  const { root } = parseYaml(text);
  return root?.kind === "map" ? (jsonOf(root, "") as WrittenSettings) : {};
}

/**
 * Corrects settings that were read as YAML 1.2, as some tokens hold them: they have `no` and `1_000` as
 * strings, and `<<` as a key.
 */
export function fromYaml12(settings: WrittenSettings, section = ""): WrittenSettings {
  const { "<<": merged = [], ...own } = settings;
  const inherited = [merged].flat().map((one) => fromYaml12(one as WrittenSettings, section));

  const pairs = Object.entries(own).map(([name, value]) => {
    const key = keyIn(section, name);
    const kind = kindOf(key);
    if (isSection(value)) return [nameOf(section, key), fromYaml12(value, key)];

    const isMistyped = typeof value === "string" && kind !== undefined && isTyped(kind);
    return [nameOf(section, key), isMistyped ? scalarOf({ text: value, plain: true }, kind) : value];
  });
  return Object.assign({}, ...inherited.reverse(), Object.fromEntries(pairs));
}

export const isSection = (value: unknown): value is WrittenSettings =>
  typeof value === "object" && value !== null && !Array.isArray(value);

const keyIn = (section: string, name: string): string =>
  canonical(section === "" ? name : `${section}.${name}`);

const nameOf = (section: string, key: string): string =>
  section === "" ? key : key.slice(section.length + 1);

function kindOf(key: string): Kind | undefined {
  const replacement = settingReplacementOf(key);
  const field = fields.get(key) ?? replacement?.field;
  return replacement?.kind ?? (field && options[field].kind);
}

function jsonOf(node: YamlNode, key: string): unknown {
  if (node.kind === "scalar") return scalarOf(node, kindOf(key));
  if (node.kind === "list") return node.items.map((item) => jsonOf(item, key));

  const pairs = node.pairs.map(({ key: name, value }) => {
    const inner = keyIn(key, name);
    return [nameOf(key, inner), jsonOf(value, inner)];
  });
  return Object.fromEntries(pairs);
}

function scalarOf(node: Parameters<typeof scalarValue>[0], kind: Kind | undefined): unknown {
  const scalar = scalarValue(node, kind);
  if (scalar.type === "nothing") return null;
  if (scalar.type !== "integer") return scalar.value;

  // Rounding must not take a value beyond 64 bits. All of these mean "no limit".
  return scalar.value < 2n ** 63n ? Number(scalar.value) : Number.MAX_SAFE_INTEGER;
}
