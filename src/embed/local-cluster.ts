/** Runs all members of a temporary cluster in this process, for tests and development. */
import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { ConfigError } from "../config/config.ts";
import { configFromObject } from "../config/from-object.ts";
import type { Logger } from "../lib/logger.ts";
import { freePorts } from "../runtime/free-ports.ts";
import { type RunningMember, startMember } from "./member.ts";

export interface LocalClusterOptions {
  readonly members: number;
  /** Prefer the client ports of etcd's examples (2379, 22379, 32379) when they are free. */
  readonly prefersDefaultPorts?: boolean;
  /** Contains one subdirectory per member. If undefined, data is kept in memory. */
  readonly dataDir?: string | undefined;
  readonly logger: Logger;
  readonly onFatal: (error: Error) => void;
  /** Aborts startup while the members are waiting for each other. */
  readonly signal?: AbortSignal;
}

export interface LocalCluster {
  /** One `http://127.0.0.1:PORT` URL per member. */
  readonly endpoints: readonly string[];
  readonly servers: readonly RunningMember[];
  close(): Promise<void>;
}

/** A seventh member's default port (72379) would be out of range. */
export const localMembersMax = 6;

interface MemberAddress {
  readonly name: string;
  readonly clientUrl: string;
  readonly peerUrl: string;
}

/**
 * Starts a cluster and resolves when all members are ready. Nothing is left open on failure.
 * @throws ConfigError, a system error, or the signal's abort reason.
 */
export async function startLocalCluster(options: LocalClusterOptions): Promise<LocalCluster> {
  if (options.dataDir !== undefined) checkMemberCount(options.dataDir, options.members);
  const addresses = await assignAddresses(options);
  const servers: RunningMember[] = [];
  const close = async () => void (await Promise.all(servers.map((server) => server.stop())));
  const failed = new AbortController();
  const signal = AbortSignal.any([failed.signal, ...(options.signal ? [options.signal] : [])]);
  const open = async (address: MemberAddress, at: number): Promise<void> => {
    try {
      servers[at] = await openMember(address, addresses, { ...options, signal });
      void servers[at].failed.then(options.onFatal);
    } catch (error) {
      // Abort the other members, which would otherwise wait for this one.
      failed.abort(error);
    }
  };
  // Start concurrently: persistent members bootstrap only once all of them are running.
  await Promise.all(addresses.map(open));
  try {
    signal.throwIfAborted();
    await Promise.race([Promise.all(servers.map(({ started }) => started)), aborted(signal)]);
  } catch (error) {
    await close();
    throw error;
  }
  return { endpoints: servers.map(({ endpoint }) => endpoint), servers, close };
}

const aborted = (signal: AbortSignal): Promise<never> =>
  new Promise((_, reject) => signal.addEventListener("abort", () => reject(signal.reason), { once: true }));

/** An existing cluster may grow but not shrink, because fewer members might not form a quorum. */
function checkMemberCount(dataDir: string, members: number): void {
  const known = existsSync(dataDir) ? readdirSync(dataDir).filter((name) => /^m\d$/.test(name)).length : 0;
  if (known > members)
    throw new ConfigError(
      `${dataDir} contains data for ${known} members: --members is ${members}, but must be at least ${known}`,
    );
}

/**
 * Assigns names and URLs. Ports may differ between runs, because persistent members publish their current
 * URLs to their peers.
 */
async function assignAddresses({
  members,
  prefersDefaultPorts,
}: LocalClusterOptions): Promise<MemberAddress[]> {
  const numbers = Array.from({ length: members }, (_, at) => at + 1);
  const defaultPorts = numbers.flatMap((number) =>
    [2379, 2380].map((port) => port + (number === 1 ? 0 : number * 10_000)),
  );
  const ports = await freePorts(prefersDefaultPorts ? defaultPorts : defaultPorts.map(() => 0));
  const urlOf = (at: number) => `http://127.0.0.1:${ports[at]}`;
  return numbers.map((number, at) => ({
    name: `m${number}`,
    clientUrl: urlOf(2 * at),
    peerUrl: urlOf(2 * at + 1),
  }));
}

function openMember(
  { name, clientUrl, peerUrl }: MemberAddress,
  all: readonly MemberAddress[],
  { dataDir, logger, signal }: LocalClusterOptions & { readonly signal: AbortSignal },
): Promise<RunningMember> {
  const config = configFromObject({
    name,
    ...(dataDir === undefined
      ? { storageBackend: "memory" }
      : { dataDir: join(dataDir, name), initialClusterState: "auto" }),
    listenClientUrls: clientUrl,
    advertiseClientUrls: clientUrl,
    listenPeerUrls: peerUrl,
    initialAdvertisePeerUrls: peerUrl,
    initialCluster: all.map((other) => `${other.name}=${other.peerUrl}`).join(","),
  });
  return startMember({ config, logger, peers: all.length > 1, signal });
}
