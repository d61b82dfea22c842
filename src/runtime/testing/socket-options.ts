/** Reads the options of this process's IPv4 TCP sockets from the Linux kernel. */
import { execFileSync } from "node:child_process";
import { existsSync, readdirSync, readFileSync, readlinkSync } from "node:fs";
import { openLibcSync } from "../libc.ts";

const tcpTable = "/proc/net/tcp";
const established = "01";
const listening = "0A";
/** Node cannot call the C library, so Perl calls it on an inherited descriptor. */
const perl = "/usr/bin/perl";

export const canReadSockets = existsSync(tcpTable) && existsSync(perl);

export interface KeepAlive {
  readonly isEnabled: boolean;
  readonly idleSeconds: number;
  readonly intervalSeconds: number;
  readonly count: number;
}

type Ports = { readonly localPort: number } | { readonly remotePort: number };

/** Returns the settings of the only established connection that has this port. */
export function keepAliveOf(ports: Ports): KeepAlive {
  const fd = descriptorOf(ports, established);
  return {
    isEnabled: getOption(fd, 1, 9).readInt32LE() === 1, // SO_KEEPALIVE
    idleSeconds: getOption(fd, 6, 4).readInt32LE(), // TCP_KEEPIDLE
    intervalSeconds: getOption(fd, 6, 5).readInt32LE(), // TCP_KEEPINTVL
    count: getOption(fd, 6, 6).readInt32LE(), // TCP_KEEPCNT
  };
}

/** What docs/reference/platforms.md promises on this runtime, where etcd waits for `idleSeconds`. */
export function expectedKeepAlive(idleSeconds: number): KeepAlive {
  if ("deno" in process.versions) {
    const intervalSeconds = sysctl("ipv4/tcp_keepalive_intvl");
    return { isEnabled: true, idleSeconds, intervalSeconds, count: sysctl("ipv4/tcp_keepalive_probes") };
  }

  const [major = 0, minor = 0] = process.versions.node.split(".").map(Number);
  const hasProbeArguments = major >= 26 || (major === 24 && minor >= 19);
  const isOldNode = !("bun" in process.versions) && !hasProbeArguments;
  if (isOldNode) return { isEnabled: true, idleSeconds: 120, intervalSeconds: 1, count: 10 };
  return { isEnabled: true, idleSeconds, intervalSeconds: 15, count: 9 };
}

/** Returns the capacity of a port's accept queue, which TCP_INFO reports in `tcpi_sacked`. */
export function backlogOf(localPort: number): number {
  return getOption(descriptorOf({ localPort }, listening), 6, 11).readUInt32LE(28);
}

export const expectedBacklog = (): number => Math.min(sysctl("core/somaxconn"), 65_535);

const sysctl = (name: string): number => Number(readFileSync(`/proc/sys/net/${name}`, "utf8"));

function descriptorOf(ports: Ports, state: string): number {
  const [column, port] = "localPort" in ports ? [1, ports.localPort] : [2, ports.remotePort];
  const suffix = `:${port.toString(16).toUpperCase().padStart(4, "0")}`;
  const rows = readFileSync(tcpTable, "utf8")
    .split("\n")
    .map((row) => row.trim().split(/\s+/));
  const links = rows
    .filter((row) => row[3] === state && row[column]!.endsWith(suffix))
    .map((row) => `socket:[${row[9]}]`);

  const fd = readdirSync("/proc/self/fd").find((name) => links.includes(linkOf(name)));
  if (fd === undefined) throw new Error(`this process has no socket with ${JSON.stringify(ports)}`);
  return Number(fd);
}

function linkOf(fd: string): string {
  try {
    return readlinkSync(`/proc/self/fd/${fd}`);
  } catch {
    // The descriptor that listed the directory is closed by now.
    return "";
  }
}

function getOption(fd: number, level: number, option: number): Buffer {
  const libc = openLibcSync({
    getsockopt: { parameters: ["i32", "i32", "i32", "buffer", "buffer"], result: "i32" },
  });
  if (libc === undefined) {
    const script = `open(my $socket, "<&=3") or die; print getsockopt($socket, ${level}, ${option}) // die`;
    return execFileSync(perl, ["-e", script], { stdio: ["ignore", "pipe", "pipe", fd] });
  }

  const value = Buffer.alloc(32);
  const length = new Uint8Array(Uint32Array.of(value.length).buffer);
  if (libc.getsockopt(fd, level, option, value, length) !== 0) throw new Error("getsockopt failed");
  return value;
}
