/**
 * Substitutes free ports for those in the documentation: 2379 and 2380, prefixed with 1, 2 and so on for
 * multiple members.
 */
import { createConnection } from "node:net";

/** Four-digit replacements for `2379` and `2380` that are also free for each of four members. */
export interface PortNames {
  readonly client: string;
  readonly peer: string;
}

/**
 * With the prefix 4, a port would be in Linux's ephemeral range, which starts at 32768. Any outgoing
 * connection could take it before the member starts.
 */
const fourthMemberOffset = 11_000;
const offsets = [0, 10_000, 20_000, 30_000, fourthMemberOffset];

let next = 2400 + 2 * (process.pid % 150);

/** Returns a different pair on each call. */
export async function freePortNames(): Promise<PortNames> {
  for (; next < 2760; next += 2) {
    const all = offsets.flatMap((offset) => [offset + next, offset + next + 1]);
    const taken = await Promise.all(all.map(isTaken));
    if (taken.includes(true)) continue;
    const client = next;
    next += 2;
    return { client: String(client), peer: String(client + 1) };
  }
  throw new Error("no free ports");
}

/**
 * Rewrites a documentation script to use these ports, adding address flags to servers started without them.
 */
export function withPorts(script: string, { client, peer }: PortNames): string {
  const [clientUrl, peerUrl] = [`http://127.0.0.1:${client}`, `http://127.0.0.1:${peer}`];
  const flags =
    `--listen-client-urls ${clientUrl} --advertise-client-urls ${clientUrl} --listen-peer-urls ${peerUrl} ` +
    `--initial-advertise-peer-urls ${peerUrl} --initial-cluster default=${peerUrl}`;
  return script
    .replaceAll("42379", String(fourthMemberOffset + Number(client)))
    .replaceAll("42380", String(fourthMemberOffset + Number(peer)))
    .replaceAll("2379", client)
    .replaceAll("2380", peer)
    .replaceAll(/^etclite (?=2> |--quota|--backup|--data-dir)/gm, `etclite ${flags} `);
}

function isTaken(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = createConnection({ port, host: "127.0.0.1" });
    socket.once("connect", () => {
      socket.destroy();
      resolve(true);
    });
    socket.once("error", () => resolve(false));
  });
}
