/** Resource usage of this process. Values that the platform does not provide are NaN. */
import { readdirSync, readFileSync } from "node:fs";

export interface ProcessStats {
  readonly cpuSeconds: number;
  readonly residentBytes: number;
  readonly virtualBytes: number;
  /** 2^64 if unlimited. */
  readonly virtualMaxBytes: number;
  /** Summed over all interfaces visible to this process, including loopback. */
  readonly networkReceivedBytes: number;
  readonly networkSentBytes: number;
  readonly openFiles: number;
  readonly maxFiles: number;
}

/** Process start time in seconds since the Unix epoch. */
export const startedAtSeconds = Date.now() / 1000 - process.uptime();

export function processStats(): ProcessStats {
  const { user, system } = process.cpuUsage();
  return {
    cpuSeconds: (user + system) / 1e6,
    residentBytes: residentBytes() ?? Number.NaN,
    virtualBytes: fromProc("status", /^VmSize:\s+(\d+) kB/m) * 1024,
    virtualMaxBytes: addressSpaceLimit(),
    ...networkBytes(),
    openFiles: countOpenFiles(),
    maxFiles: openFilesMax(),
  };
}

/** Returns undefined if the measurement fails. On Linux, it needs /proc and a free file descriptor. */
export function residentBytes(): number | undefined {
  try {
    // Deno reports a failure as 0.
    return process.memoryUsage.rss() || undefined;
  } catch {
    return undefined;
  }
}

/** Like `process.memoryUsage`, but returns undefined where `residentBytes` does. */
export function memoryUsage(): NodeJS.MemoryUsage | undefined {
  try {
    return process.memoryUsage();
  } catch {
    return undefined;
  }
}

/** Returns the limit on open file descriptors, including sockets, or NaN if it is unknown. */
export function openFilesMax(): number {
  return fromProc("limits", /^Max open files\s+(\d+)/m);
}

function fromProc(file: string, pattern: RegExp): number {
  return Number(pattern.exec(readProc(file))?.[1]);
}

/** Returns "" on platforms without /proc. */
function readProc(file: string): string {
  try {
    return readFileSync(`/proc/self/${file}`, "utf8");
  } catch {
    return "";
  }
}

function addressSpaceLimit(): number {
  const limit = readProc("limits").match(/^Max address space\s+(\S+)/m)?.[1];
  // Go's Prometheus client reports no limit as the maximum uint64.
  return limit === "unlimited" ? 2 ** 64 : Number(limit);
}

function networkBytes(): { networkReceivedBytes: number; networkSentBytes: number } {
  let networkReceivedBytes = 0;
  let networkSentBytes = 0;
  const rows = [...readProc("net/dev").matchAll(/^\s*\S+:\s*(.*)$/gm)];
  for (const [, numbers = ""] of rows) {
    const columns = numbers.trim().split(/\s+/);
    networkReceivedBytes += Number(columns[0]);
    networkSentBytes += Number(columns[8]);
  }
  if (rows.length === 0) return { networkReceivedBytes: Number.NaN, networkSentBytes: Number.NaN };
  return { networkReceivedBytes, networkSentBytes };
}

function countOpenFiles(): number {
  try {
    return readdirSync("/proc/self/fd").length;
  } catch {
    return Number.NaN;
  }
}
