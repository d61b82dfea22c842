/** Assigns the names, ports and data directories of a local cluster's members. */
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { type Config, ConfigError } from "../../config/config.ts";
import { libraryConfig, localConfig, type SettingsInput } from "../../config/from-object.ts";
import { existsBlocking } from "../../runtime/files/exists.ts";
import type { FreePorts } from "../../runtime/net/free-ports.ts";
import { type EtcdClusterOptions, spellingOf } from "./options.ts";

export interface Layout {
  readonly configs: readonly Config[];
  /** With fault injection: a free port for each ordered pair of members. */
  readonly linkPorts: readonly number[];
}

/**
 * Returns the members' configurations. Ports may differ between runs, because persistent members publish
 * their current URLs to their peers.
 * @throws ConfigError if a setting is invalid or a requested port is in use.
 */
export async function layOut(
  options: EtcdClusterOptions,
  settings: SettingsInput,
  hasFaults: boolean,
  freePorts: FreePorts,
): Promise<Layout> {
  const { members = 3, dataDir } = options;

  // An existing cluster may grow but not shrink, because fewer members might not form a quorum.
  const entries = dataDir && existsBlocking(dataDir) ? readdirSync(dataDir) : [];
  const known = entries.filter((name) => /^m\d$/.test(name)).length;
  if (known > members) {
    const option = spellingOf(options)("members");
    throw new ConfigError(
      `${dataDir} contains data for ${known} members: ${option} is ${members}, but must be at least ${known}`,
    );
  }

  const { clientPorts, peerPorts, listenPorts, linkPorts } = await takePorts(
    options,
    members,
    hasFaults,
    freePorts,
  );

  const names = Array.from({ length: members }, (_, at) => `m${at + 1}`);
  const scheme = settings.certFile || settings.autoTls ? "https" : "http";
  const peerUrls = peerPorts.map((peerPort) => `http://127.0.0.1:${peerPort}`);
  const configOf = options.command === undefined ? libraryConfig : localConfig;
  const configs = names.map((name, at) =>
    configOf({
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
  return { configs, linkPorts };
}

/** @throws ConfigError if a requested port is in use. */
async function takePorts(
  options: EtcdClusterOptions,
  members: number,
  hasFaults: boolean,
  freePorts: FreePorts,
) {
  const { port, command } = options;
  const take = async (count: number, wantedAt: (at: number) => number): Promise<number[]> => {
    const ports: number[] = [];
    for (let at = 0; at < count; at++) ports.push(await freePorts.take(wantedAt(at)));
    return ports;
  };

  const anyPort = () => 0;
  const usesDefaults = port === undefined && command?.prefersDefaultPorts === true;
  const preferred = (first: number) => (usesDefaults ? (at: number) => examplePort(first, at) : anyPort);

  const clientPorts = await take(members, port ? (at) => port + at : preferred(2379));
  const peerPorts = await take(members, preferred(2380));

  // With faults, a relay has the client port, and the member listens behind it.
  const listenPorts = hasFaults ? await take(members, anyPort) : clientPorts;
  const linkPorts = hasFaults ? await take(members * (members - 1), anyPort) : [];

  const requested = port ? clientPorts.map((_, at) => port + at) : [];
  const busyPort = requested.find((wanted, at) => wanted !== clientPorts[at]);
  if (busyPort !== undefined) {
    const needed = members === 1 ? "a free port" : `the first of ${members} consecutive free ports`;
    throw new ConfigError(
      `cannot listen on port ${busyPort}: ${spellingOf(options)("port")} must be ${needed}`,
    );
  }
  return { clientPorts, peerPorts, listenPorts, linkPorts };
}

/** As in etcd's examples: 2379, 22379, 32379 and so on. */
const examplePort = (first: number, at: number): number => (at === 0 ? first : first + (at + 1) * 10_000);
