/** Expands the references in the value of one key of a configuration file, after it has been parsed. */
import { type FieldName, options } from "./config.ts";
import type { Environment } from "./environment.ts";
import type { Kind } from "./option.ts";
import { expand, hasReference } from "./variables.ts";
import type { YamlNode, YamlScalar } from "./yaml-document.ts";

/** The kinds whose values YAML itself gives a type. Every other one takes text. */
export const isTyped = ({ type }: Kind): boolean =>
  type === "bool" || type === "integer" || type === "duration";

export class SettingExpander {
  /** The names of the variables that were used. */
  readonly used = new Set<string>();
  readonly #variables: Environment;

  constructor(variables: Environment) {
    this.#variables = variables;
  }

  /**
   * The setting, and not the variable's contents, decides the type: a name may be `007` or `no`. An empty
   * result is no value.
   * @throws As `expand` does.
   */
  expand(field: FieldName, kind: Kind, node: YamlNode): YamlNode {
    if (node.kind === "scalar") return this.#scalar(field, kind, node);
    if (node.kind === "map") return node;

    const items = node.items.flatMap((item): YamlNode[] => {
      if (item.kind !== "scalar" || !hasReference(item.text)) return [item];

      // A variable may hold several items.
      const expanded = this.#scalar(field, kind, item);
      return expanded.text === "" ? [] : expanded.text.split(",").map((text) => ({ ...expanded, text }));
    });
    return { ...node, items };
  }

  #scalar(field: FieldName, kind: Kind, node: YamlScalar): YamlScalar {
    if (!hasReference(node.text)) return node;

    const { text, contents } = expand(node.text, this.#variables);
    for (const name of contents.keys()) this.used.add(name);

    const value = field === "authToken" ? authTokenOf(text, contents) : text;
    const isNullWord = /^(~|null)$/i.test(text);
    return { ...node, text: value, tag: undefined, plain: text === "" || (isTyped(kind) && !isNullWord) };
  }
}

/**
 * A token that is one variable stays a reference, which `PresharedSecret` resolves. It then never enters the
 * configuration.
 */
function authTokenOf(text: string, contents: ReadonlyMap<string, string>): string {
  const isTokenType = /^(simple|jwt)(,|$)|^file:/.test(text);
  if (isTokenType) return text;

  const whole = [...contents].find(([, content]) => content === text);
  if (whole !== undefined) return `\${${whole[0]}}`;

  if (hasReference(text)) throw new Error(`a literal \${ is not allowed in --${options.authToken.flag}`);
  return text;
}
