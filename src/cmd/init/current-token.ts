/** Prints the token, which is also the recovery kit, and names what it lacks. */
import { isSection } from "../../config/written-settings.ts";
import { messageOf } from "../../lib/caught.ts";
import { readText } from "../../runtime/files/read-user-file.ts";
import { formatMembers, parseMembers } from "../../server/known-members.ts";
import { readSecrets } from "../../transport/tls/cluster-secret.ts";
import {
  type ClusterSetup,
  currentSetup,
  isPortableUrl,
  optionalListeners,
  recordToken,
} from "../etcdctl/cluster-setup.ts";
import { type HostConfig, listOf, readHostConfig } from "../etcdctl/host-config.ts";
import type { CommandCall } from "../flags/command.ts";
import { configFileOf, parseConfig } from "./configure-host.ts";
import { encodeJoinToken } from "./join-token.ts";

type PrintToken = (token: string) => void;

export interface TokenOptions {
  /** The names of members to omit. */
  readonly without?: readonly string[];
  /** Replaces the contents of the secret file in the token. */
  readonly secretText?: string;
  /** By default, the token is printed as a line of standard output. */
  readonly print?: PrintToken;
}

/** Prints this host's token with the known members, and records it as printed. It contacts no server. */
export async function printToken(
  call: CommandCall,
  { without = [], secretText, print }: TokenOptions = {},
): Promise<void> {
  const host = await readHostConfig(configFileOf(call));
  await readSecrets(host.clusterSecretFile);
  const { settings, files } = await currentSetup(host);
  const members = parseMembers(String(settings["initial-cluster"])).filter(
    ({ name }) => !without.includes(name),
  );

  const setup = {
    settings: { ...settings, "initial-cluster": formatMembers(members) },
    files: secretText === undefined ? files : { ...files, "cluster-secret-file": secretText },
  };
  await printSetup(setup, call, print);
}

/**
 * Prints the token for `setup` on standard output and the advice on standard error, and records it as
 * printed.
 */
export async function printSetup(
  setup: ClusterSetup,
  call: CommandCall,
  print: PrintToken = (token) => call.output.out(`${token}\n`),
): Promise<void> {
  const { output } = call;
  const host = await readHostConfig(configFileOf(call));
  // A token cannot be edited, so one with an invalid setting would rebuild nothing.
  await parseConfig(host.file, await readText(host.file), []);

  output.err(
    "Store this token off the hosts: a rebuild needs it and the backup. It gives full access to the cluster.\n",
  );

  const missing = [...uncarriedFiles(setup.settings), ...uncarriedListeners(host)];
  if (missing.length > 0) output.err(`It does not carry: ${missing.join("; ")}.\n`);

  print(encodeJoinToken(setup));
  await recordToken(host.file, setup).catch((error) =>
    output.err(
      `Cannot record the token, so "etclite ctl status" may call it out of date: ${messageOf(error)}\n`,
    ),
  );
}

/** Describes the files and variables that `settings` need on every host. */
export function uncarriedFiles(settings: ClusterSetup["settings"]): string[] {
  return Object.entries(settings).flatMap(([key, value]) => {
    if (isSection(value)) return uncarriedFiles(value);

    const references = String(value).match(/(?<!\$)\$\{\w+\}/g);
    if (references !== null) return references.map((reference) => `the variable ${reference} (${key})`);
    if (typeof value !== "string" || value === "") return [];

    if (value.startsWith("s3://")) return [`the S3 credentials for ${key}`];
    if (key === "auth-token")
      return [...value.matchAll(/(?:priv|pub)-key=([^,]+)/g)].map(([, path]) => `${path} (${key})`);
    return /-(file|cert|key|cacert)$/.test(key) ? [`${value} (${key})`] : [];
  });
}

/** Describes the listen URLs that `join` would not recreate. */
function uncarriedListeners({ settings }: HostConfig): string[] {
  const describe = (key: string, urls: readonly string[]) => urls.map((url) => `${url} (${key})`);

  return [
    ...["listen-client-urls", "listen-peer-urls"].flatMap((key) => {
      const urls = listOf(settings[key]);
      return urls.length > 1 ? describe(key, urls.slice(1)) : [];
    }),
    ...optionalListeners.flatMap((key) =>
      describe(
        key,
        listOf(settings[key]).filter((url) => !isPortableUrl(url)),
      ),
    ),
  ];
}
