/** The names and addresses of members, and which of them is this host. */

import { createSocket } from "node:dgram";
import { once } from "node:events";
import { BlockList, isIP, isIPv4 } from "node:net";
import { hostname, networkInterfaces } from "node:os";
import { isLoopback } from "../../lib/loopback.ts";
import { lookupHost } from "../../runtime/dns/lookup-host.ts";
import type { ClusterSetup } from "../etcdctl/cluster-setup.ts";

/** A member's name and address. The client port is the one before `peerPort`. */
export interface Placement {
  readonly name: string;
  /** An IPv6 address is in brackets. */
  readonly host: string;
  readonly peerPort: number;
}

const defaultPeerPort = 2380;

/** Parses NAME=HOST[:PORT], where PORT is the client port. */
export function parsePlacement(arg: string): Placement {
  const match = /^(\w[\w.-]*)=([\w.-]+|\[[\da-f:.]+\])(?::([1-9]\d*))?$/i.exec(arg);
  const [, name, host = "", clientPort = "2379"] = match ?? [];
  const peerPort = Number(clientPort) + 1;

  const isMalformedIpv4 = /^[\d.]+$/.test(host) && !isIPv4(host);
  const isWildcard = host === "0.0.0.0" || host === "[::]";
  if (name === undefined || isMalformedIpv4 || isWildcard || peerPort > 65_535) {
    throw new Error(
      `invalid member ${JSON.stringify(arg)}: expected NAME=HOST or NAME=HOST:PORT with an address that others can reach, such as node1=10.0.0.1 or node1=[fd00::1]`,
    );
  }
  return { name, host, peerPort };
}

/** Parses HOST[:PORT] for the member `name`. Without PORT, a `known` member keeps its ports. */
export function placementAt(name: string, address: string, known: Placement | undefined): Placement {
  const hasPort = /:\d+$/.test(address);
  const clientPort = (known?.peerPort ?? defaultPeerPort) - 1;
  return parsePlacement(hasPort ? `${name}=${address}` : `${name}=${address}:${clientPort}`);
}

export const peersOf = ({ name }: Pick<Placement, "name">, members: readonly Placement[]): Placement[] =>
  members.filter((member) => member.name !== name);

/** Parses a value of `initial-cluster`. */
export const placementsIn = (initialCluster: string): Placement[] =>
  [...initialCluster.matchAll(/([^,=]+)=https?:\/\/([^,]+):(\d+)/g)].map(([, name, host, port]) => ({
    name: name!,
    host: host!,
    peerPort: Number(port),
  }));

export const placementsOf = ({ settings }: ClusterSetup): Placement[] =>
  placementsIn(String(settings["initial-cluster"]));

const peerUrlAt = ({ host, peerPort }: Placement): string => `https://${host}:${peerPort}`;
export const clientUrlAt = ({ host, peerPort }: Placement): string => `https://${host}:${peerPort - 1}`;

export const formatPlacements = (members: readonly Placement[]): string =>
  members.map((member) => `${member.name}=${peerUrlAt(member)}`).join();

export const isSamePlacement = (a: Placement, b: Placement): boolean =>
  a.name === b.name && peerUrlAt(a) === peerUrlAt(b);

/** @throws Error if two members share a name or a port. */
export function checkDistinct(members: readonly Placement[]): void {
  const names = members.map(({ name }) => name);
  const peerUrls = members.map(peerUrlAt);

  const findRepeated = (items: readonly string[]) => items.find((item, at) => items.indexOf(item) < at);
  const repeated = findRepeated(names) ?? findRepeated(peerUrls);
  if (repeated) {
    throw new Error(`${repeated} is listed twice: each member needs its own name, and its own host or port`);
  }

  const taken = members.map(clientUrlAt).find((url) => peerUrls.includes(url));
  if (taken) throw new Error(`two members would listen on ${taken}: each one uses PORT and the next port`);
}

/**
 * A member listens on all interfaces, because its address may be assigned after it has started, or be
 * translated.
 */
export function urlsOf(member: Placement): Record<string, string> {
  const wildcard = member.host.includes(":") ? "[::]" : "0.0.0.0";
  const listener = isLoopback(member.host) ? member : { ...member, host: wildcard };
  return {
    "listen-client-urls": clientUrlAt(listener),
    "listen-peer-urls": peerUrlAt(listener),
    "advertise-client-urls": clientUrlAt(member),
    "initial-advertise-peer-urls": peerUrlAt(member),
  };
}

const withoutBrackets = (host: string): string => host.replace(/[[\]]/g, "");
export const isIpAddress = (host: string): boolean => isIP(withoutBrackets(host)) !== 0;

const resolveHost = (host: string) => lookupHost(withoutBrackets(host)).catch(() => []);

export async function isLocalHost(host: string): Promise<boolean> {
  if (host === hostname() || isLoopback(host)) return true;

  return (await ownAddressesOf(host)).length > 0;
}

/**
 * As `isLocalHost`, but the host's name proves nothing, also if it resolves to a loopback address. A copy of
 * the disk has the same name.
 */
export async function hasAddressOf(host: string): Promise<boolean> {
  return isLoopback(host) || (await ownAddressesOf(host)).some((address) => !isLoopback(address));
}

/** Returns the addresses of `host` that an interface of this host has. */
async function ownAddressesOf(host: string): Promise<string[]> {
  const own = Object.values(networkInterfaces()).flatMap((list = []) => list.map(({ address }) => address));
  return (await resolveHost(host)).map(({ address }) => address).filter((address) => own.includes(address));
}

/** Returns the members that have an address of this host. */
export async function localMembers(members: readonly Placement[]): Promise<Placement[]> {
  const verdicts = await Promise.all(members.map(({ host }) => isLocalHost(host)));
  return members.filter((_, at) => verdicts[at]);
}

export const describeMembers = (members: readonly Placement[]): string =>
  members.map(({ name, host }) => `${name} (${host})`).join(", ");

/**
 * Returns this host among the members that `init` was given. `name` may be empty. @throws Error unless
 * exactly one matches.
 */
export async function findListedMember(members: readonly Placement[], name: string): Promise<Placement> {
  if (name === "" && members.length === 1) return members[0]!;

  const found = name === "" ? await localMembers(members) : members.filter((member) => member.name === name);
  if (found.length === 1) return found[0]!;

  const count = found.length === 0 ? "no" : "more than one";
  const problem = name ? `there is no member ${name}` : `${count} member has an address of this host`;
  throw new Error(`${problem}: set --name to one of ${describeMembers(members)}`);
}

/**
 * Returns the source address that the routing table gives for the first of `members` with a route. No packet
 * is sent to them.
 */
export async function routedHost(members: readonly Placement[]): Promise<string | undefined> {
  for (const { host, peerPort } of members) {
    for (const { address, family } of await resolveHost(host)) {
      const source = await sourceAddressFor(address, family, peerPort);
      if (source !== undefined) return family === 6 ? `[${source}]` : source;
    }
  }
  return undefined;
}

/** Connecting a UDP socket only selects a route. Returns undefined if there is none. */
async function sourceAddressFor(target: string, family: number, port: number): Promise<string | undefined> {
  const socket = createSocket(family === 6 ? "udp6" : "udp4");
  try {
    socket.connect(port, target);
    await once(socket, "connect");

    // Deno does not connect the socket, which then keeps the wildcard address.
    const bound = socket.address().address;
    const isWildcard = /^[0.:]*$/.test(bound);
    return isWildcard ? addressOnSubnetOf(target, family) : bound;
  } catch {
    return undefined;
  } finally {
    socket.close();
  }
}

function addressOnSubnetOf(target: string, family: number): string | undefined {
  const type = family === 6 ? "ipv6" : "ipv4";
  const own = Object.values(networkInterfaces()).flatMap((list = []) => list);

  return own.find(({ address, cidr }) => {
    if (cidr === null || isIP(address) !== family) return false;

    const subnet = new BlockList();
    subnet.addSubnet(address, Number(cidr.split("/")[1]), type);
    return subnet.check(target, type);
  })?.address;
}
