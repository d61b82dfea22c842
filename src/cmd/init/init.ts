/** `etclite init`. */

import { randomBytes } from "node:crypto";
import { readdirSync } from "node:fs";
import { resolve } from "node:path";
import { targetKindOf } from "../../backup/open-target.ts";
import { backupMistake } from "../../config/mistaken-paths.ts";
import { goQuote } from "../../lib/go-quote.ts";
import { systemErrorOf } from "../../lib/system-error.ts";
import { isMissing } from "../../runtime/files/exists.ts";
import { readPem, readText } from "../../runtime/files/read-user-file.ts";
import { formatMembers, mergeMembers, parseMembers } from "../../server/known-members.ts";
import { generateSecret } from "../../transport/tls/cluster-secret.ts";
import { readPair } from "../../transport/tls/load-material.ts";
import type { ClusterSetup } from "../etcdctl/cluster-setup.ts";
import { type HostConfig, knownMembers, readHostConfig } from "../etcdctl/host-config.ts";
import type { CommandCall } from "../flags/command.ts";
import {
  checkDistinct,
  clientUrlAt,
  findListedMember,
  formatPlacements,
  type Placement,
  parsePlacement,
  placementsIn,
  placementsOf,
} from "./addresses.ts";
import type { BackupUse } from "./backup-dir.ts";
import { configFileOf, configureHost } from "./configure-host.ts";
import { probeMembers } from "./connect.ts";
import { printSetup, printToken } from "./current-token.ts";
import { readToken } from "./input.ts";
import { checkStartFlag, startMember } from "./start-member.ts";
import { readConfiguredHost, updateHost } from "./update-host.ts";

export async function init(call: CommandCall): Promise<void> {
  const { flags, args, output } = call;
  checkStartFlag(call);
  const listed = args.flatMap((arg) => arg.split(",")).map(parsePlacement);
  checkDistinct(listed);

  const isRebuild = flags.bool("from-token");
  const setup = isRebuild ? await rebuiltSetup(listed, call) : await newSetup(listed, call);
  const members = placementsOf(setup);
  const local = await findListedMember(members, flags.string("name"));

  const host = isRebuild ? await readConfiguredHost(setup, call) : undefined;
  const backupUse = backupUseOf(call);
  if (host === undefined) await configureHost(setup, local, call, backupUse);
  else await updateHost(host, setup, local, call, { isRebuild, backupUse });

  if (members.length === 2 && !setup.settings["witness"])
    output.err("Without --witness, two members stop when either fails.\n");
  if (isRebuild && !setup.settings["backup-to"])
    output.err("The token has no backup-to, so members without data start empty.\n");
  if (members.length > 1) output.err('On each other host, run "etclite join" and enter this token.\n');

  // The cluster of a repeated `init` may have grown.
  await (isRebuild ? printSetup(setup, call) : printToken(call));
  await startMember(call);
}

function backupUseOf({ flags }: CommandCall): BackupUse {
  if (!flags.bool("from-token")) return "new cluster";
  return flags.string("backup-to") === "" ? "restore" : "other target";
}

async function newSetup(listed: readonly Placement[], call: CommandCall): Promise<ClusterSetup> {
  const { flags } = call;
  const [witness, witnessDir] = [flags.string("witness"), flags.string("witness-dir")];
  if (witness && listed.length !== 2) throw new Error("--witness needs exactly two members");
  if (witnessDir && !witness) throw new Error("--witness-dir needs --witness");

  const members =
    listed.length > 0 ? listed : [parsePlacement(`${flags.string("name") || "etclite"}=127.0.0.1`)];
  const { clusterToken, secretText } = (await existingIdentity(call)) ?? newIdentity();
  return {
    settings: {
      "initial-cluster": formatPlacements(members),
      "initial-cluster-token": clusterToken,
      "initial-cluster-state": "auto",
      "auto-compaction-retention": "24h",
      "auto-compaction-near-quota": true,
      ...backupSettings(flags.string("backup-to")),
      ...(witness && { witness }),
    },
    files: {
      "cluster-secret-file": secretText,
      ...(witnessDir && (await readWitnessFiles(witnessDir))),
    },
  };
}

const newIdentity = () => ({
  clusterToken: `etclite-${randomBytes(6).toString("hex")}`,
  secretText: generateSecret(),
});

/**
 * A repeated command reuses this identity, and so generates the files that exist. Any other command is
 * rejected for its differing files.
 */
async function existingIdentity(call: CommandCall): Promise<ReturnType<typeof newIdentity> | undefined> {
  try {
    const host = await readHostConfig(configFileOf(call));
    return {
      clusterToken: host.initialClusterToken,
      secretText: await readText(host.clusterSecretFile),
    };
  } catch (error) {
    const isUnreadable = systemErrorOf(error) !== undefined && !isMissing(error);
    if (isUnreadable) throw error;
    return undefined;
  }
}

/** Returns the token's setup, with the members and the settings that the command line replaces. */
async function rebuiltSetup(listed: readonly Placement[], call: CommandCall): Promise<ClusterSetup> {
  const { flags } = call;
  const old = await readToken();
  const members = listed.length > 0 ? listed : placementsOf(old);

  const [witness, witnessDir] = [flags.string("witness"), flags.string("witness-dir")];
  if (witness && members.length !== 2) throw new Error("--witness needs exactly two members");

  await requireLost(old, members, await readConfiguredHost(old, call));

  return {
    settings: {
      ...old.settings,
      "initial-cluster": formatPlacements(members),
      ...backupSettings(flags.string("backup-to")),
      ...(witness && { witness }),
    },
    files: { ...old.files, ...(witnessDir && (await readWitnessFiles(witnessDir))) },
  };
}

/**
 * A rebuild beside a running member would be a second cluster with the same credentials and the same backup.
 */
async function requireLost(
  old: ClusterSetup,
  planned: readonly Placement[],
  host: HostConfig | undefined,
): Promise<void> {
  // The host may know members that joined after the token was printed.
  const known = host === undefined ? [] : await knownMembers(host);
  const all = mergeMembers(parseMembers(String(old.settings["initial-cluster"])), known);

  // A configured host may repeat the command, and its result then responds at the planned addresses.
  const exemptUrls = host === undefined ? [] : planned.map(clientUrlAt);
  const members = placementsIn(formatMembers(all)).filter(
    (member) => !exemptUrls.includes(clientUrlAt(member)),
  );
  const responds = await probeMembers(old.files["cluster-secret-file"]!, members.map(clientUrlAt));
  const running = members.filter((_, at) => responds[at]).map(({ name, host }) => `${name} (${host})`);
  if (running.length === 0) return;

  throw new Error(
    `the token's cluster still runs on ${running.join(", ")}: to add this host to it, run \`etclite join --name NAME\` with its current token. ` +
      "To rebuild it from the backup, stop those members first",
  );
}

function backupSettings(target: string): Record<string, string> {
  if (target === "") return {};

  // The value goes into the configuration file, where it may have references.
  const isUrl = targetKindOf(target) === "s3";
  const mistake = backupMistake(target, true);
  if (mistake !== undefined) throw new Error(`--backup-to is ${goQuote(target)}, and ${mistake}`);

  return { "backup-to": isUrl ? target : resolve(target) };
}

async function readWitnessFiles(dir: string): Promise<Record<string, string>> {
  const [keyName, ...others] = readdirSync(dir).filter((name) => name.endsWith(".key"));
  if (keyName === undefined || others.length > 0)
    throw new Error(
      `--witness-dir: expected ca.crt, one USER.crt and one USER.key in ${dir}, from \`etclite ctl cert issue USER\``,
    );
  const pair = await readPair(resolve(dir, keyName.replace(/key$/, "crt")), resolve(dir, keyName));
  return {
    "witness-cacert": await readPem(resolve(dir, "ca.crt")),
    "witness-cert": pair.cert,
    "witness-key": `${pair.key}\n`,
  };
}
