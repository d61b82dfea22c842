/**
 * Measures what the runtime and the kernel cost for a replicated write without a server: three processes that only exchange Raft's
 * messages over TCP, and sync a value to a file. Run `bun bench/replication-floor.ts`. It prints their CPU time, a lower bound for the
 * phases of `npm run bench -- --only kubernetes`. It has no clients, TLS, store or watchers.
 */
import { fork } from "node:child_process";
import { once } from "node:events";
import { mkdtemp, open, rm } from "node:fs/promises";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";

const [entry, heartbeat] = [Buffer.alloc(5000, 1), Buffer.alloc(1)];
const dir = await mkdtemp(join(tmpdir(), "etclite-floor-"));
const wal = await open(join(dir, "wal"), "as");

function cpuMs(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1000;
}

/** Acknowledges each message with the CPU time so far. */
async function follow(port: number): Promise<void> {
  const socket = connect({ port, host: "127.0.0.1", noDelay: true });
  for await (const message of socket) {
    if (message.length > heartbeat.length) await wal.write(message);
    socket.write(String(cpuMs()));
  }
}

async function lead(): Promise<void> {
  const server = createServer({ noDelay: true }).listen(0, "127.0.0.1");
  await once(server, "listening");
  const followers: Socket[] = [];
  while (followers.length < 2) {
    fork(import.meta.filename, [String((server.address() as AddressInfo).port)]);
    followers.push((await once(server, "connection"))[0]);
  }
  /** Resolves to the CPU time of all three processes. */
  const broadcast = async (message: Buffer) => {
    for (const socket of followers) socket.write(message);
    const responses = await Promise.all(followers.map((socket) => once(socket, "data")));
    return responses.reduce((sum, [text]) => sum + Number(String(text)), cpuMs());
  };
  const measure = async (name: string, count: number, pauseMs: number, step: () => Promise<unknown>) => {
    const beforeMs = await broadcast(heartbeat);
    for (let done = 0; done < count; done++) await Promise.all([step(), sleep(pauseMs)]);
    console.log(`${name}: ${(((await broadcast(heartbeat)) - beforeMs) / count).toFixed(2)} ms`);
  };
  await measure("a write of 5 kB and its commit, 100 per second", 1000, 10, async () => {
    await Promise.all([broadcast(entry), wal.write(entry)]);
    await broadcast(heartbeat);
  });
  await measure("a heartbeat or a read index, 10 per second", 100, 100, () => broadcast(heartbeat));
  for (const socket of followers) socket.end();
  server.close();
}

await (process.argv[2] === undefined ? lead() : follow(Number(process.argv[2])));
await wal.close();
await rm(dir, { recursive: true });
