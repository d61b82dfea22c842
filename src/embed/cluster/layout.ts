/** Assigns the names, ports and data directories of a local cluster's members. */
import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { type Config, ConfigError } from "../../config/config.ts";
import { configFromObject, type SettingsInput } from "../../config/from-object.ts";
import type { FreePorts } from "../../lib/runtime/free-ports.ts";
import { type EtcdClusterOptions, spellingOf } from "./options.ts";

export interface Layout {
  readonly configs: readonly Config[];
  /** With fault injection: a free port for each ordered pair of members. */
  readonly linkPorts: readonly number[];
}

/**
 * Returns the members' configurations. Ports may differ between runs, because persistent members publish their current URLs
 * to their peers.
 * @throws ConfigError if a setting is invalid or a requested port is in use.
 */
export async function layOut(
  options: EtcdClusterOptions,
  settings: SettingsInput,
  hasFaults: boolean,
  freePorts: FreePorts,
): Promise<Layout> {
  const { members = 3, port, dataDir, command } = options;
  const spell = spellingOf(options);
  // An existing cluster may grow but not shrink, because fewer members might not form a quorum.
  const known =
    dataDir && existsSync(dataDir) ? readdirSync(dataDir).filter((name) => /^m\d$/.test(name)).length : 0;
  if (known > members) {
    throw new ConfigError(
      `${dataDir} contains data for ${known} members: ${spell("members")} is ${members}, but must be at least ${known}`,
    );
  }
  const names = Array.from({ length: members }, (_, at) => `m${at + 1}`);
  const usesDefaults = port === undefined && command?.prefersDefaultPorts === true;
  const preferred = (first: number) =>
    names.map((_, at) => (usesDefaults ? first + (at && (at + 1) * 10_000) : 0));
  const wanted = port ? names.map((_, at) => port + at) : preferred(2379);
  const relayed = Array.from({ length: hasFaults ? members * members : 0 }, () => 0);
  const ports: number[] = [];
  for (const each of [...wanted, ...preferred(2380), ...relayed]) ports.push(await freePorts.take(each));
  const [clientPorts, peerPorts] = [ports.splice(0, members), ports.splice(0, members)];
  const listenPorts = hasFaults ? ports.splice(0, members) : clientPorts;
  const taken = port ? wanted.find((each, at) => each !== clientPorts[at]) : undefined;
  if (taken !== undefined) {
    const needed = members === 1 ? "a free port" : `the first of ${members} consecutive free ports`;
    throw new ConfigError(`cannot listen on port ${taken}: ${spell("port")} must be ${needed}`);
  }
  const scheme = settings.certFile || settings.autoTls ? "https" : "http";
  const peerUrls = peerPorts.map((peerPort) => `http://127.0.0.1:${peerPort}`);
  const configs = names.map((name, at) =>
    configFromObject({
      ...settings,
      name,
      ...(dataDir === undefined
        ? { storageBackend: "memory" }
        : { dataDir: join(dataDir, name), initialClusterState: "auto" }),
      listenClientUrls: `${scheme}://127.0.0.1:${listenPorts[at]}`,
      advertiseClientUrls: `${scheme}://127.0.0.1:${clientPorts[at]}`,
      listenPeerUrls: peerUrls[at]!,
      initialAdvertisePeerUrls: peerUrls[at]!,
      initialCluster: names.map((other, index) => `${other}=${peerUrls[index]}`).join(","),
    }),
  );
  return { configs, linkPorts: ports };
}
