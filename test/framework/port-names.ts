/**
 * Substitutes free ports for those in the documentation: 2379 and 2380, prefixed with 1, 2 and so on for
 * multiple members, and 8379 and 8380 for a single example server.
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
const exampleServerOffset = 12_000;
const offsets = [0, 10_000, 20_000, 30_000, fourthMemberOffset, exampleServerOffset];
const offsetsByPrefix: Readonly<Record<string, number>> = {
  2: 0,
  42: fourthMemberOffset,
  8: exampleServerOffset,
};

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

/** Rewrites a documentation script to use these ports. */
export function withPorts(script: string, { client, peer }: PortNames): string {
  return script.replaceAll(/(42|8|2)3(79|80)/g, (_, prefix: string, suffix: string) =>
    String(offsetsByPrefix[prefix]! + Number(suffix === "79" ? client : peer)),
  );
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
