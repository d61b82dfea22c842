/** Reads the settings of the member that `utl check` or `utl repair` acts on. */

import { type Config, type FieldName, options } from "../../config/config.ts";
import type { Environment } from "../../config/environment.ts";
import { configFromObject } from "../../config/from-object.ts";
import { hostSources } from "../../config/host-sources.ts";
import type { ConfigSources, Loaded } from "../../config/load.ts";
import { repairSettings } from "../../recovery/commands.ts";
import { initialClusterWith, readMembersRecord, recordsMembers } from "../../server/known-members.ts";
import type { CommandCall } from "../flags/command.ts";

export interface MemberSettings {
  readonly config: Config;
  /** True if only the directories were given. The backup and the peers are then unknown. */
  readonly hasOnlyDirs: boolean;
}

/**
 * Returns the settings of `--config-file`, or else those of the server's flags and the `ETCD_*` variables.
 * `--data-dir` by itself reads no variable: it may name a copy, or the data of another member.
 * @param call Its `args` are the flags that the command does not define itself.
 * @throws Error if the settings are invalid, or name no data directory.
 */
export async function readSettings(
  command: "check" | "repair",
  { flags, args }: Pick<CommandCall, "flags" | "args">,
  env: Environment = process.env,
): Promise<MemberSettings> {
  const hasServerFlags = args.some((arg) => arg.startsWith("-"));
  const hasFile = flags.string("config-file") !== "";
  if (hasFile && hasServerFlags)
    throw new Error("--config-file replaces the server's flags: pass only --data-dir and --wal-dir with it");

  const uses: FieldName[] = [
    ...repairSettings,
    "sharedLog",
    "storageBackend",
    "recovery",
    "enableAuthorization",
  ];
  if (hasFile) return { config: withDirs(await loadFile(flags, uses, env), flags), hasOnlyDirs: false };

  const dirFlags = ["data-dir", "wal-dir"].filter((flag) => flags.isGiven(flag));
  if (flags.isGiven("data-dir") && !hasServerFlags)
    return { config: withDirs(configFromObject({}), flags), hasOnlyDirs: true };

  // The file of the variable would replace the flags.
  const variables = hasServerFlags ? { ...env, ETCD_CONFIG_FILE: undefined } : env;
  const serverArgs = hasServerFlags ? args : [];
  const dirArgs = dirFlags.map((flag) => `--${flag}=${flags.string(flag)}`);

  // A logged command has only the flags that a repair reads. The variable of another setting could lack a
  // flag that the server has, as ETCD_LISTEN_CLIENT_URLS needs --advertise-client-urls.
  const only = command === "repair" ? repairSettings : undefined;
  const config = await load({ args: [...dirArgs, ...serverArgs], env: variables, only, uses });

  // Otherwise the command would act on a default.etcd that nothing has named.
  const { explicit, configFile } = config;
  const namesMember = configFile !== undefined || explicit.includes("data-dir") || explicit.includes("name");
  if (!namesMember) throw new Error(`${command} requires --data-dir or --config-file`);

  return { config: withDirs(config, flags), hasOnlyDirs: false };
}

function withDirs(config: Config, flags: CommandCall["flags"]): Config {
  const dataDir = flags.string("data-dir") || config.dataDir;
  const walDir = flags.string("wal-dir") || config.walDir;
  return { ...config, dataDir, walDir };
}

/**
 * Loads `--config-file` for a command that `uses` these settings. Resolves with undefined without that flag.
 * @throws Error if the file is invalid, or the command needs its backup target and that is mistaken.
 */
export async function readConfigFlag(
  flags: CommandCall["flags"],
  uses: readonly FieldName[],
): Promise<Config | undefined> {
  if (flags.string("config-file") === "") return undefined;

  const config = await loadFile(flags, uses, process.env);
  const mistake = config.ignoredSettings.find(({ field }) => field === "backupTo");
  if (mistake && uses.includes("backupTo") && config.backupTo === "")
    throw new Error(`${mistake.text}. To read a backup under that literal name, pass it as --from`);
  return config;
}

/** The settings that name the backup, unless the flags of a command that reads one replace them. */
export const backupSettingsUnless = (flags: CommandCall["flags"]): FieldName[] => [
  ...(flags.isGiven("from") ? [] : (["backupTo"] as const)),
  ...(flags.isGiven("key-file") ? [] : (["backupKeyFile"] as const)),
];

function loadFile(
  flags: CommandCall["flags"],
  used: readonly FieldName[],
  env: Environment,
): Promise<Config> {
  const isReplaced = (field: FieldName): boolean =>
    (field === "dataDir" || field === "walDir") && flags.isGiven(options[field].flag);
  const uses = used.filter((field) => !isReplaced(field));
  return load({ args: [`--config-file=${flags.string("config-file")}`], env: {}, fileVariables: env, uses });
}

/** Loads the settings as the server does, so that both derive the same defaults. */
async function load(sources: Omit<ConfigSources, "readFile">): Promise<Config> {
  const { loadConfig } = await import("../../config/load.ts");
  const loaded = await loadConfig({ ...hostSources, ...sources, flagsOverrideVariables: true });
  if (loaded.kind !== "config") throw new Error(problemOf(loaded));

  const { config } = loaded;
  if (!recordsMembers(config)) return config;
  return { ...config, initialCluster: initialClusterWith(await readMembersRecord(config), config) };
}

function problemOf(loaded: Exclude<Loaded, { kind: "config" }>): string {
  switch (loaded.kind) {
    case "usage":
      return loaded.advice === undefined ? loaded.message : `${loaded.message}; ${loaded.advice}`;
    case "invalid":
      return String(loaded.notices.at(-1)?.fields?.["error"]);
    default:
      return `--${loaded.kind} is not a setting of a member`;
  }
}
