/** Writes one member's files. `init` and `join` differ only in where the setup comes from. */
import { lookup } from "node:dns/promises";
import { existsSync } from "node:fs";
import { chmod, open, readFile, rm } from "node:fs/promises";
import { hostname, networkInterfaces } from "node:os";
import { basename, dirname, join, resolve } from "node:path";
import { parseDocument, stringify } from "yaml";
import type { Config } from "../../config/config.ts";
import { loadConfig } from "../../config/load.ts";
import { messageOf } from "../../lib/caught.ts";
import { replaceFile } from "../../lib/disk.ts";
import { diskForOwner } from "../../lib/runtime/dir-owner.ts";
import { nodeDisk } from "../../lib/runtime/disk.ts";
import { takeInventory } from "../../server/datadir/inventory.ts";
import { contextPath } from "../etcdctl/context-file.ts";
import { processIo } from "../etcdctl/io.ts";
import type { CommandCall } from "../flags/command.ts";
import { type ClusterSetup, carriedFiles } from "./join-token.ts";
import {
  grantServiceAccess,
  isUnitInstalled,
  planServiceAccess,
  service,
  serviceUserId,
} from "./service-access.ts";

interface Member {
  readonly name: string;
  /** An IPv6 address is in brackets. */
  readonly host: string;
  readonly peerPort: number;
}

interface NewFile {
  readonly name: string;
  readonly text: string;
  readonly isPublic?: boolean;
}

/** Whether a key of the configuration file applies to only one member. */
export const isHostSetting = (key: string): boolean =>
  /^(name|data-dir|wal-dir|force-new-cluster)$|-urls$/.test(key);

export const configFileOf = ({ flags }: CommandCall): string =>
  resolve(
    flags.string("config-file") ||
      (existsSync(dirname(service.configFile)) ? service.configFile : "etclite.yml"),
  );

/** @throws Error with a remedy. No file has been changed then. */
export async function configureHost({ settings, files }: ClusterSetup, call: CommandCall): Promise<void> {
  const { flags, output } = call;
  const members = [...String(settings["initial-cluster"]).matchAll(/([^,=]+)=https:\/\/([^,]+):(\d+)/g)].map(
    ([, name, host, port]): Member => ({ name: name!, host: host!, peerPort: Number(port) }),
  );
  const local = await localMember(members, flags.string("name"));
  const configFile = configFileOf(call);
  const [dir, isService] = [dirname(configFile), configFile === service.configFile];
  const dataDir = resolve(
    flags.string("data-dir") || (isService ? service.dataDir : join(dir, `${local.name}.etcd`)),
  );
  const carried = Object.entries(carriedFiles).flatMap(([key, name]) =>
    files[key] ? [{ key, name, text: files[key] }] : [],
  );
  const text = [
    "# This member. `etclite help flags` describes all settings. Restart the server after a change.\n",
    stringify({ name: local.name, "data-dir": dataDir, ...urlsOf(local) }),
    "\n# The same on every member. Remove auto-compaction-retention under Kubernetes, which compacts by itself.\n",
    stringify(settings),
    "\n# The cluster secret provides TLS and authentication. Anyone who can read it has full access.\n",
    stringify(Object.fromEntries(carried.map(({ key, name }) => [key, join(dir, name)]))),
  ].join("");
  const loaded = await loadConfig({
    args: [`--config-file=${configFile}`],
    env: {},
    readFile: () => text,
    defaultHost: () => undefined,
  });
  if (loaded.kind === "invalid") throw new Error(String(loaded.notices.at(-1)?.fields?.["error"]));
  if (loaded.kind !== "config") throw new Error(`cannot load the new configuration: ${loaded.kind}`);
  // The configuration is last, so that it exists only if the set is complete.
  const all = [...carried, { name: basename(configFile), text }];
  const notes = await writeMember(configFile, loaded.config, all);
  output.err(`Configured ${local.name}: wrote ${all.map(({ name }) => name).join(", ")} to ${dir}.\n`);
  const context = {
    endpoints: members.map(clientUrlOf).join(),
    "cluster-secret-file": join(dir, carriedFiles["cluster-secret-file"]),
  };
  const note = await addContext(String(settings["initial-cluster-token"]), context).catch(
    (error) =>
      `Cannot add a context (${messageOf(error)}). Run "etclite ctl" with --endpoints and --cluster-secret-file.`,
  );
  const start = isService
    ? `systemctl start ${members.length > 1 ? "--no-block " : ""}etclite`
    : `etclite --config-file ${configFile}`;
  output.err([...notes, note, `Start the member with: ${start}\n`].join("\n"));
}

/** Writes `files` beside `configFile`, and prepares the service if that is its file. Resolves with lines for the user. */
async function writeMember(configFile: string, config: Config, files: readonly NewFile[]): Promise<string[]> {
  const isService = configFile === service.configFile;
  try {
    if (!existsSync(configFile)) await requireNoData(config.dataDir);

    const access = isService && isUnitInstalled() ? await planServiceAccess(config) : undefined;
    const remedy = "choose a --config-file in another directory";
    // The drop-in of a configured member must stay, and a refusal must leave no configuration that would block the next attempt.
    await requireSameOrMissing(dirname(configFile), files, remedy);
    const notes = access === undefined ? [] : await grantServiceAccess(access);

    await createFiles(dirname(configFile), files, remedy, isService ? serviceUserId() : undefined);
    return notes;
  } catch (error) {
    if ((error as { code?: string }).code !== "EACCES") throw error;
    throw new Error(`${messageOf(error)}: run this as root, or choose another --config-file`);
  }
}

const clientUrlOf = ({ host, peerPort }: Member): string => `https://${host}:${peerPort - 1}`;

/** A member listens on all interfaces, because its address may be assigned after it has started, or be translated. */
function urlsOf(member: Member): Record<string, string> {
  const { host, peerPort } = member;
  const listen = /^(localhost|127\.[\d.]+|\[::1\])$/.test(host)
    ? host
    : host.includes(":")
      ? "[::]"
      : "0.0.0.0";
  return {
    "listen-client-urls": clientUrlOf({ ...member, host: listen }),
    "listen-peer-urls": `https://${listen}:${peerPort}`,
    "advertise-client-urls": clientUrlOf(member),
    "initial-advertise-peer-urls": `https://${host}:${peerPort}`,
  };
}

async function localMember(members: readonly Member[], name: string): Promise<Member> {
  const own = Object.values(networkInterfaces()).flatMap((list = []) => list.map(({ address }) => address));
  const isLocal = async (member: Member) => {
    if (name !== "") return member.name === name;
    if (members.length === 1 || member.host === hostname()) return true;
    const found = await lookup(member.host.replace(/[[\]]/g, ""), { all: true }).catch(() => []);
    return found.some(({ address }) => own.includes(address));
  };
  const verdicts = await Promise.all(members.map(isLocal));
  const [local, ...others] = members.filter((_, at) => verdicts[at]);
  if (local && others.length === 0) return local;
  const problem = name
    ? `there is no member ${name}`
    : `${local ? "more than one" : "no"} member has an address of this host`;
  throw new Error(
    `${problem}: set --name to one of ${members.map((one) => `${one.name} (${one.host})`).join(", ")}`,
  );
}

async function requireNoData(dataDir: string): Promise<void> {
  const { databases, hasWal, etcd } = await takeInventory({ dataDir, walDir: undefined });
  if (databases.length === 0 && !hasWal && etcd === "none") return;
  throw new Error(
    `${dataDir} has the data of an existing member: move it aside, or choose another --data-dir. To secure that member's cluster instead, ` +
      'see "Move a cluster to TLS" in docs/operations/tls.md',
  );
}

/** Resolves with the files that exist. @throws Error that ends with `remedy` if one has other contents. */
async function requireSameOrMissing(
  dir: string,
  files: readonly NewFile[],
  remedy: string,
): Promise<NewFile[]> {
  const existing = files.filter(({ name }) => existsSync(join(dir, name)));
  const others: string[] = [];
  for (const { name, text } of existing)
    if ((await readFile(join(dir, name), "utf8")) !== text) others.push(join(dir, name));
  if (others.length > 0)
    throw new Error(
      `refusing to overwrite ${others.join(", ")}: move aside what is no longer in use, or ${remedy}`,
    );
  return existing;
}

/**
 * Durably creates all files or none. One that already has the right contents is accepted, so that a command can be repeated.
 * @throws Error that ends with `remedy` if a file exists with other contents; otherwise the system error.
 */
export async function createFiles(
  dir: string,
  files: readonly NewFile[],
  remedy: string,
  ownerId?: number,
): Promise<void> {
  const existing = await requireSameOrMissing(dir, files, remedy);
  const isNew = !existsSync(dir);
  await nodeDisk.makeDir(dir);
  if (isNew) await chmod(dir, 0o755);
  const created: string[] = [];
  try {
    for (const { name, text, isPublic } of files.filter((file) => !existing.includes(file))) {
      const file = await open(join(dir, name), "wx", isPublic ? 0o644 : 0o600);
      created.push(join(dir, name));
      try {
        if (ownerId !== undefined) await file.chown(ownerId, 0);
        await file.writeFile(text);
        await file.sync();
      } finally {
        await file.close();
      }
    }
    await nodeDisk.syncDir(dir);
  } catch (error) {
    for (const path of created) await rm(path, { force: true });
    throw error;
  }
}

/** Keeps the user's other contexts, and the current one unless its secret was replaced. Resolves with a line for the user. */
async function addContext(name: string, context: Record<string, string>): Promise<string> {
  const path = contextPath(processIo());
  if (path === undefined) throw new Error("there is no home directory");
  const document = parseDocument(existsSync(path) ? await readFile(path, "utf8") : "");
  if (!document.hasIn(["contexts", name])) document.setIn(["contexts", name], context);
  const [current, key] = [document.get("current-context"), "cluster-secret-file"];
  if (!current || document.getIn(["contexts", current, key]) === context[key])
    document.set("current-context", name);
  await nodeDisk.makeDir(dirname(path));
  await replaceFile(diskForOwner(dirname(path)), dirname(path), basename(path), String(document));
  return document.get("current-context") === name
    ? `"etclite ctl" now connects to this cluster as root (context ${name} in ${path}).`
    : `To connect to this cluster as root, run: etclite ctl context ${name}`;
}
