/** The options of a local cluster, and their validation. */

import { ConfigError, type FieldName, options as serverOptions } from "../../config/config.ts";
import type { SettingsInput } from "../../config/from-object.ts";
import type { Logger, LogLevel } from "../../lib/logger.ts";
import { newPathMistake } from "../../runtime/files/new-path.ts";
import { passwordBytesMax } from "../../server/auth/password-queue.ts";

/** A permission for all keys that start with `prefix`. */
export interface Grant {
  readonly access: "read" | "write" | "readwrite";
  readonly prefix: string;
}

export interface ClusterUser {
  readonly name: string;
  readonly password: string;
  /** Default: the user can read and write every key. Only "root" can administer the cluster. */
  readonly grants?: readonly Grant[] | undefined;
}

export interface SeedKey {
  readonly key: string;
  readonly value: string;
  /** Applies to both key and value. */
  readonly encoding?: "base64";
}

export interface SeedSections {
  /** A string is stored as it is, and any other value as JSON. */
  readonly keys?: Readonly<Record<string, unknown>> | readonly SeedKey[];
  /** The grants of each role, such as "read:/config/" or `{ access: "read", key: "/one" }`. */
  readonly roles?: Readonly<
    Record<string, readonly (string | Readonly<Record<string, string>>)[] | { readonly absent: true }>
  >;
  /** A password may refer to environment variables, as in a file. */
  readonly users?: Readonly<
    Record<
      string,
      | { readonly password?: string; readonly "no-password"?: boolean; readonly roles?: readonly string[] }
      | { readonly absent: true }
    >
  >;
}

/** The options below, and server settings that apply to every member, such as `quotaBackendBytes`. */
export interface EtcdClusterOptions extends Omit<SettingsInput, "dataDir" | "logLevel" | "witness"> {
  /** 1 to 6. The members are named m1, m2 and so on. Default: 3. */
  readonly members?: number | undefined;
  /** Gives two members a witness in memory, so that either can fail. A partitioned member cannot reach it. */
  readonly witness?: boolean | undefined;
  /** The client port of m1. The other members use the following ports. Default, or if 0: free ports. */
  readonly port?: number | undefined;
  /**
   * Receives one subdirectory per member. Default: the data is kept in memory until the cluster is closed.
   */
  readonly dataDir?: string | undefined;
  /** Serves clients over TLS with generated certificates. Add `clientCertAuth` for mutual TLS. */
  readonly tls?: boolean | undefined;
  /** Creates these users and enables authentication. If "root" is not listed, it gets a random password. */
  readonly users?: readonly ClusterUser[] | undefined;
  /**
   * The path of a YAML or JSON file for `etclite ctl import`, several paths, or the content of such a file.
   * Its keys are written only if the cluster has never had any. Its roles and users are set at every start,
   * and users enable authentication.
   */
  readonly seed?: string | readonly string[] | readonly SeedKey[] | SeedSections | undefined;
  /** Receives each server log line as JSON. Without it, only problems are printed, as for `Etcd`. */
  readonly onLog?: ((line: string) => void) | undefined;
  readonly logLevel?: LogLevel | undefined;
  /**
   * Called when a member stops because of an unrecoverable error, such as a disk failure. Default:
   * `console.error`.
   */
  readonly onFatal?: ((error: Error) => void) | undefined;
  /** Aborts the startup. */
  readonly signal?: AbortSignal | undefined;
  /** @internal */
  readonly command?: CommandOptions;
}

/**
 * What `etclite dev` and `etclite run` add to the options.
 * @internal
 */
export interface CommandOptions {
  readonly logger: Logger;
  /** If false, connections do not pass through relays, and no fault may be injected. */
  readonly hasFaults: boolean;
  /** Without `port`, prefers the client ports of etcd's examples (2379, 22379, 32379) when they are free. */
  readonly prefersDefaultPorts?: boolean;
  /** The origin of the control server. */
  readonly controlUrl?: string;
  /** Called at the start if the data has authentication enabled, but the options give no user a password. */
  readonly onUnknownPasswords?: () => void;
}

export interface MemberStatus {
  readonly name: string;
  /** The client URL, which stays the same across faults. */
  readonly endpoint: string;
  /** A member is "removed" after a MemberRemove call, and cannot be restored. */
  readonly state: "running" | "paused" | "killed" | "removed";
  readonly isPartitioned: boolean;
  /** 0 if the member is not delayed. */
  readonly delayMs: number;
  /** Whether this member is the leader and can reach a quorum. */
  readonly isLeader: boolean;
}

/** A seventh member's default port (72379) would be out of range. */
export const localMembersMax = 6;

/** Server settings that a local cluster cannot accept, by the reason. */
const reserved: readonly (readonly [flags: RegExp, reason: (spell: Spelling) => string])[] = [
  [/^(listen-client|advertise-client)/, (spell) => `set the client port with ${spell("port")}`],
  [
    /^(name$|initial-(cluster|advertise)|listen-peer|peer-|discovery|force-new-cluster)/,
    (spell) => `the members and their peer URLs follow from ${spell("members")}`,
  ],
  [/^shared-log/, () => "its members replicate with Raft; run `etclite --shared-log URL` once per member"],
  [/^witness-/, (spell) => `${spell("witness")} keeps the witness in memory`],
  [/^storage-backend$/, (spell) => `the data is kept in memory unless ${spell("dataDir")} is set`],
  [/^seed-file$/, (spell) => `name the files with ${spell("seed")}`],
  [/^(enable-authorization|root-password-file)$/, (spell) => `enable authentication with ${spell("users")}`],
  [/^(log-outputs|enable-log-rotation|log-rotation)/, () => "its members share one log output"],
];

/** Settings that name a file or a port, which two members cannot share. */
const exclusive: readonly FieldName[] = ["walDir", "auditLog", "listenMetricsUrls"];

/** Returns an option's name as the caller wrote it. */
export type Spelling = (option: string) => string;

/** @internal */
export function spellingOf({ command }: EtcdClusterOptions): Spelling {
  if (command === undefined) return (option) => option;

  return (option) => {
    if (option === "users") return "--user";
    return `--${serverOptions[option as FieldName]?.flag ?? option}`;
  };
}

/**
 * Validates the options, except for the values of server settings, and returns the server settings.
 * @throws ConfigError
 * @internal
 */
export function checkOptions(options: EtcdClusterOptions): SettingsInput {
  const { members = 3, port = 0, tls = false, witness = false, users = [], ...rest } = options;
  const { dataDir, seed, onLog, logLevel, onFatal, signal, command, ...settings } = rest;
  const spell = spellingOf(options);
  const invalid = (option: string, value: unknown, expected: string) =>
    new ConfigError(`${spell(option)} is ${JSON.stringify(value)}, but must be ${expected}`);

  if (!isBetween(members, 1, localMembersMax)) {
    throw invalid("members", members, `between 1 and ${localMembersMax}`);
  }

  // Each member after the first takes the next port.
  const portMax = 65_536 - members;
  if (!isBetween(port, 0, portMax)) throw invalid("port", port, `between 0 and ${portMax}`);

  if (typeof tls !== "boolean") throw invalid("tls", tls, "true or false");
  if (typeof witness !== "boolean") throw invalid("witness", witness, "true or false");
  if (witness && members !== 2) throw invalid("members", members, `2 with ${spell("witness")}`);
  if (dataDir !== undefined && !isText(dataDir)) throw invalid("dataDir", dataDir, "the path of a directory");

  const mistake = dataDir && newPathMistake(dataDir);
  if (mistake) throw invalid("dataDir", dataDir, `the path of a directory (${mistake})`);

  checkUsers(users, spell("users"));
  checkSettingNames(settings, members, spell);
  checkTls(settings, tls, spell);
  return settings;
}

const isBetween = (value: number, min: number, max: number): boolean =>
  Number.isInteger(value) && value >= min && value <= max;

const isText = (value: unknown): boolean => typeof value === "string" && value !== "";

function checkSettingNames(settings: SettingsInput, members: number, spell: Spelling): void {
  for (const [field, value] of Object.entries(settings)) {
    if (value === undefined) continue;

    const flag = serverOptions[field as FieldName]?.flag ?? "";
    const [, reason] = reserved.find(([flags]) => flags.test(flag)) ?? [];
    if (reason) throw new ConfigError(`${spell(field)} cannot be set for a local cluster: ${reason(spell)}`);

    if (members > 1 && exclusive.includes(field as FieldName)) {
      throw new ConfigError(`${spell(field)} cannot be shared by ${members} members: it requires one member`);
    }
  }
}

/** `tls` generates certificates, so it excludes the caller's own. */
function checkTls(settings: SettingsInput, tls: boolean, spell: Spelling): void {
  const ownTls = (["certFile", "keyFile", "autoTls"] as const).find((field) => settings[field]);
  if (tls && ownTls) throw new ConfigError(`expected either ${spell("tls")} or ${spell(ownTls)}, not both`);

  const isPlaintext = !tls && !ownTls;
  if (settings.clientCertAuth && isPlaintext) {
    throw new ConfigError(`${spell("clientCertAuth")} requires ${spell("tls")}`);
  }
}

function checkUsers(users: readonly ClusterUser[], option: string): void {
  const invalid = (problem: string) => new ConfigError(`${option}: ${problem}`);
  const isUser = (user: ClusterUser) => isText(user?.name) && isText(user.password);
  const isGrant = (grant: Grant) =>
    /^(read|write|readwrite)$/.test(grant?.access) && typeof grant.prefix === "string";

  if (!Array.isArray(users) || !users.every(isUser)) {
    throw invalid('expected a list like [{ name: "app", password: "secret" }]');
  }

  const names = new Set<string>();
  for (const { name, password, grants } of users) {
    if (names.has(name)) throw invalid(`expected each user once, but ${name} is repeated`);
    names.add(name);

    if (Buffer.byteLength(password) > passwordBytesMax) {
      throw invalid(`the password of ${name} must have at most ${passwordBytesMax} bytes`);
    }

    if (grants === undefined) continue;
    if (name === "root") throw invalid("root has every permission, so it cannot have grants");
    if (!Array.isArray(grants) || !grants.every(isGrant)) {
      throw invalid(`each grant of ${name} needs a prefix and the access "read", "write" or "readwrite"`);
    }
  }
}
