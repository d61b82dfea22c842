/** Configuration for an embedded server: the argument of `new Etcd({ ... })`. */
import { nearMiss } from "../lib/near-miss.ts";
import { assembleConfig } from "./assemble.ts";
import { type Config, ConfigError, entries, type FieldName, type Notice, options } from "./config.ts";
import { finishValue } from "./schema.ts";

/**
 * Settings by field name. URLs and lists are arrays of strings or comma-separated strings. `memoryLimitBytes` also
 * accepts a size such as "128MiB".
 */
export type SettingsInput = {
  readonly [Field in FieldName]?:
    | (Config[Field] extends string | number | boolean ? Config[Field] : never)
    | (Config[Field] extends readonly unknown[] ? string | readonly string[] : never)
    | (Field extends "featureGates" | "memoryLimitBytes" ? string : never);
};

/**
 * Builds a `Config` from an object.
 * @throws ConfigError that names the invalid field.
 */
export function configFromObject(input: SettingsInput, notices: Notice[] = []): Config {
  const values = new Map<FieldName, unknown>();
  const explicit = new Set<string>();
  const names = entries.map(([field]) => field);
  for (const [name, plain] of Object.entries(input)) {
    if (plain === undefined) continue;
    const field = names.find((known) => known === name);
    if (!field) {
      const near = nearMiss(name, names);
      throw new ConfigError(`unknown setting "${name}"${near ? `; did you mean "${near}"?` : ""}`);
    }
    try {
      values.set(field, finishValue(options[field].kind, plain));
    } catch (cause) {
      throw new ConfigError(`${name}: ${(cause as Error).message}`);
    }
    explicit.add(options[field].flag);
  }
  return assembleConfig({ values, explicit, notices });
}
