/** Configuration for an embedded server: the argument of `new Etcd({ ... })`. */
import type { EtcdUrl } from "../lib/etcd-url.ts";
import { isLoopback } from "../lib/loopback.ts";
import { nearMiss } from "../lib/near-miss.ts";
import { parseQuantity } from "../lib/units.ts";
import { assembleConfig } from "./assemble.ts";
import { type Config, ConfigError, entries, type FieldName, type Notice, options } from "./config.ts";
import { backupMistake } from "./mistaken-paths.ts";
import type { Kind } from "./option.ts";
import { redactValue } from "./redact.ts";
import { finishValue } from "./schema.ts";

/**
 * Settings by field name. URLs and lists are arrays of strings or comma-separated strings. Sizes and
 * durations may also be strings with a unit, such as "128MiB" and "7d".
 */
export type SettingsInput = {
  readonly [Field in FieldName]?:
    | (Config[Field] extends string | number | boolean ? Config[Field] : never)
    | (Config[Field] extends readonly unknown[] ? string | readonly string[] : never)
    | (Field extends "featureGates" | `${string}${UnitSuffix}` ? string : never);
};

type UnitSuffix = "Bytes" | "Megabytes" | "Ms" | "Seconds" | "Days" | "Years";

/** Converts a string with a unit to the number that the setting counts. Returns any other value unchanged. */
function withoutUnit(kind: Kind, plain: unknown): unknown {
  if (typeof plain !== "string") return plain;
  const unit = kind.type === "duration" ? "milliseconds" : kind.type === "integer" ? kind.unit : undefined;
  const quantity = parseQuantity(plain, unit);
  return quantity === undefined ? plain : Number(quantity);
}

function unknownFieldMessage(name: string, names: readonly string[]): string {
  const near = nearMiss(name, names);
  return `unknown setting "${name}"${near ? `; did you mean "${near}"?` : ""}`;
}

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
    if (!field) throw new ConfigError(unknownFieldMessage(name, names));
    try {
      values.set(field, finishValue(options[field].kind, withoutUnit(options[field].kind, plain)));
    } catch (cause) {
      throw new ConfigError(`${name}: ${(cause as Error).message}`);
    }
    explicit.add(options[field].flag);
  }
  return assembleConfig({ values, explicit, notices });
}

/**
 * Like `configFromObject`, for a server that replaces no etcd: that of an application, `dev` or `run`. If
 * only this host can reach its client ports, the pages of other sites cannot use them through a browser.
 */
export function localConfig(input: SettingsInput): Config {
  const config = configFromObject(input);
  if (![...config.listenClientUrls, ...config.listenClientHttpUrls].every(isLocal)) return config;

  // The peer and metrics ports check the host only if there is a whitelist.
  const peerUrls = input.listenPeerUrls?.length ? config.listenPeerUrls : [];
  const otherUrls = [...peerUrls, ...config.listenMetricsUrls];
  const checksOtherPorts = otherUrls.length > 0 && otherUrls.every(isLocal);

  // etcd's default for both is "*".
  const cors = input.cors ?? [];
  const hostWhitelist = input.hostWhitelist ?? (checksOtherPorts ? ["localhost"] : []);
  return Object.freeze({ ...configFromObject({ ...input, cors, hostWhitelist }), isLoopbackOnly: true });
}

const isLocal = ({ scheme, hostname }: EtcdUrl): boolean => scheme.startsWith("unix") || isLoopback(hostname);

/**
 * Like `localConfig`, for a server that an application starts.
 * @throws ConfigError also for a mistaken `backupTo`: an application has no operator who lists its problems.
 */
export function libraryConfig(input: SettingsInput): Config {
  const { backupTo } = input;
  const mistake = typeof backupTo === "string" && backupMistake(backupTo, false);
  if (mistake) {
    const displayed = JSON.stringify(redactValue(options.backupTo.flag, backupTo));
    throw new ConfigError(`backupTo is ${displayed}, and ${mistake}`);
  }

  return Object.freeze({ ...localConfig(input), library: true });
}
