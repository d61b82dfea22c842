/** Gives sockets the TCP options that Go gives etcd's, where the runtimes' defaults differ. */
import { type Server, Socket } from "node:net";
import { type CFunctions, openLibcSync } from "../libc.ts";
import { bunDescriptorOf } from "./socket-internals.ts";

/** Go's defaults, with which a connection survives an outage of two minutes. */
const probeIntervalSeconds = 15;
const probeCount = 9;

/**
 * The idle time where the probes remain 1 s apart. An outage of 10 s ends the connection if it coincides with
 * them, so they must be rare. A longer time would let NATs drop the connection.
 */
const fallbackIdleMs = 120_000;

/** IPPROTO_TCP in <netinet/in.h>. */
const tcpLevel = 6;
/** TCP_KEEPINTVL and TCP_KEEPCNT in <netinet/tcp.h>. */
const probeOptionsByPlatform: Partial<Record<NodeJS.Platform, { interval: number; count: number }>> = {
  linux: { interval: 5, count: 6 },
  darwin: { interval: 0x101, count: 0x102 },
};

/**
 * Enables TCP keepalive on a connected socket, with or without TLS: after `idleMs` without traffic, the
 * kernel sends nine probes 15 s apart, and closes the connection if none is acknowledged. It has no effect on
 * a Unix socket.
 *
 * `setKeepAlive` alone means ten probes 1 s apart on Bun and Node. The reset that follows them is lost in the
 * same outage, so the other end would wait on a connection that no longer exists.
 * @see "TCP keepalive" in docs/reference/platforms.md, for the effect on each runtime.
 */
export function enableKeepAlive(socket: Socket, idleMs: number): void {
  socket.setKeepAlive(true, idleMs, probeIntervalSeconds * 1000, probeCount);

  const takesProbeArguments = Socket.prototype.setKeepAlive.length >= 4;
  // Deno sets only the idle time. The system's probes are 75 s apart, except on Windows.
  const keepsSlowProbes = "deno" in process.versions && process.platform !== "win32";
  if (takesProbeArguments || keepsSlowProbes) return;

  const hasSetProbes = setProbes(socket);
  if (!hasSetProbes) socket.setKeepAlive(true, fallbackIdleMs);
}

/** Returns whether the kernel has accepted the interval and the count. */
function setProbes(socket: Socket): boolean {
  const fd = bunDescriptorOf(socket);
  const options = probeOptionsByPlatform[process.platform];
  if (fd === undefined || options === undefined) return false;

  const set = (option: number, value: number): boolean => {
    const bytes = new Uint8Array(Int32Array.of(value).buffer);
    return libc()?.setsockopt(fd, tcpLevel, option, bytes, bytes.length) === 0;
  };
  return set(options.interval, probeIntervalSeconds) && set(options.count, probeCount);
}

/**
 * The `backlog` for `Server.listen`. The kernel lowers it to its own limit (`net.core.somaxconn` on Linux),
 * which is what Go requests. A client that finds the accept queue full waits for at least 1 s.
 */
export const backlog = 65_535;

/**
 * Applies `backlog` to a listening server on Bun, which ignores that option and requests 512. If the C
 * library cannot be called, the queue keeps that length.
 */
export function applyBacklog(server: Server): void {
  const fd = bunDescriptorOf(server);
  if (fd !== undefined) libc()?.listen(fd, backlog);
}

const functions = {
  listen: { parameters: ["i32", "i32"], result: "i32" },
  setsockopt: { parameters: ["i32", "i32", "i32", "buffer", "u32"], result: "i32" },
} as const;

let binding: { readonly libc: CFunctions<keyof typeof functions> | undefined } | undefined;

/** Call it only on Bun: Deno would prompt for a permission. */
function libc(): CFunctions<keyof typeof functions> | undefined {
  binding ??= { libc: openLibcSync(functions) };
  return binding.libc;
}
