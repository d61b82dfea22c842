/** The peers that have moved together with the host on which `etclite join --address` runs. */
import { messageOf } from "../../lib/caught.ts";
import {
  checkDistinct,
  describeMembers,
  isLocalHost,
  type Placement,
  peersOf,
  placementAt,
} from "./addresses.ts";

/** Returns `members`, with each of `moved` in place of the one that has its name. */
export const withMoves = (members: readonly Placement[], moved: readonly Placement[]): Placement[] =>
  members.map((member) => moved.find(({ name }) => name === member.name) ?? member);

/**
 * Returns the peers that are no longer where `members` lists them, while this host moves from `old` to
 * `local`. `args` are PEER=HOST[:PORT].
 * @throws Error with a remedy if an argument names no peer, or two members would share an address.
 */
export async function findMovedPeers(
  members: readonly Placement[],
  old: Placement,
  local: Placement,
  args: readonly string[],
): Promise<Placement[]> {
  const peers = peersOf(local, members);
  const moved = args.map((arg) => parseMovedPeer(arg, peers));
  checkDistinct(moved);

  const isAtLocal = ({ host, peerPort }: Placement) => host === local.host && peerPort === local.peerPort;
  const displaced = withMoves(peers, moved).find(isAtLocal);
  const isUnexplained = displaced !== undefined && !moved.includes(displaced);

  // The peer must stay listed, or this member could bootstrap a cluster without it after a loss of its data.
  // It gets the address that has become free. That is right after a swap, and otherwise harmless, because
  // members check each other's IDs.
  if (isUnexplained && (await hasChangedAddress(old, local))) {
    const vacated = members.find(({ name }) => name === local.name) ?? old;
    moved.push({ ...vacated, name: displaced.name });
  }

  try {
    checkDistinct([...withMoves(peers, moved), local]);
  } catch (cause) {
    throw new Error(`${messageOf(cause)}. If a peer has moved too, add PEER=HOST`, { cause });
  }
  return moved;
}

function parseMovedPeer(arg: string, peers: readonly Placement[]): Placement {
  const [name] = arg.split("=", 1) as [string];
  const known = peers.find((peer) => peer.name === name);
  if (known !== undefined) return placementAt(name, arg.slice(name.length + 1), known);

  throw new Error(`${name} is no peer of this host. Its peers are: ${describeMembers(peers) || "none"}`);
}

/** A mistyped address is not local, and a host that runs several members has both addresses. */
async function hasChangedAddress(old: Placement, local: Placement): Promise<boolean> {
  return (await isLocalHost(local.host)) && !(await isLocalHost(old.host));
}

/** Returns a line for the user, or nothing for a single member. */
export function describeKnownPeers(local: Placement, members: readonly Placement[]): string {
  const peers = peersOf(local, members);
  if (peers.length === 0) return "";

  return (
    `It must reach one of ${describeMembers(peers)}. If none is there, repeat this with their new addresses, ` +
    `such as ${peers[0]!.name}=HOST, or with the token of a host that has already moved.\n`
  );
}
