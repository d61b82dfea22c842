/**
 * Hosts that limit reserved memory, even if it is never used: Linux with `vm.overcommit_memory=2`, and
 * `ulimit -d`.
 *
 * Bun reserves about 6 GiB at startup. If that fails, it halves the largest part, the heap for object shapes,
 * until it fits. What remains can be too little to start a thread. Only environment variables set those
 * sizes.
 */
import { readFileSync } from "node:fs";

export interface ReservationLimit {
  /** The setting that imposes the limit, as an operator would search for it. */
  readonly setting: string;
  readonly remedy: string;
  readonly limitBytes: number;
  /** The limit minus the reservations of other processes. */
  readonly availableBytes: number;
}

const mebibyte = 2 ** 20;
/** Bun's default and maximum for the object heap of a thread in machine code. */
const objectsMebibytesMax = 32_768;
/** The approximate reservations of an idle server. */
const idleMebibytes = 128;

/**
 * Returns the limit that leaves this process the least, if there is any. `read` returns a file's text, or ""
 * if it is missing.
 */
export function reservationLimit(read = readOrEmpty): ReservationLimit | undefined {
  const limits = [commitLimit(read), dataLimit(read)].filter((limit) => limit !== undefined);
  return limits.toSorted((a, b) => a.availableBytes - b.availableBytes)[0];
}

/** @see Documentation/mm/overcommit-accounting.rst in Linux. */
function commitLimit(read: (path: string) => string): ReservationLimit | undefined {
  if (read("/proc/sys/vm/overcommit_memory").trim() !== "2") return undefined;

  const counters = read("/proc/meminfo") + read("/proc/self/status");
  const bytesOf = (name: string) =>
    1024 * Number(new RegExp(`^${name}:\\s+(\\d+) kB`, "m").exec(counters)?.[1]);
  const limitBytes = bytesOf("CommitLimit");
  const othersBytes = bytesOf("Committed_AS") - bytesOf("VmData");
  // A container can hide or replace /proc/meminfo.
  if (!(limitBytes > 0 && Number.isFinite(othersBytes))) return undefined;

  return {
    setting: "vm.overcommit_memory=2",
    remedy: "add swap, raise vm.overcommit_ratio, or set vm.overcommit_memory=0",
    limitBytes,
    availableBytes: limitBytes - othersBytes,
  };
}

function dataLimit(read: (path: string) => string): ReservationLimit | undefined {
  const softLimit = /^Max data size +(\d+)/m.exec(read("/proc/self/limits"))?.[1];
  if (softLimit === undefined) return undefined;

  return {
    setting: "ulimit -d",
    remedy: "raise ulimit -d (LimitDATA= in systemd), or use MemoryMax= instead",
    limitBytes: Number(softLimit),
    availableBytes: Number(softLimit),
  };
}

/**
 * Returns the environment variables that make Bun's reservations fit into `availableBytes`. Bun requires
 * powers of two.
 */
export function reservationVariables(availableBytes: number): Record<string, string> {
  const availableMebibytes = availableBytes / mebibyte;

  // Each thread of machine code reserves its whole object heap, up to 1 GiB, if it can. Otherwise it reserves
  // on demand.
  const reservesOnDemand = availableMebibytes < 1024;
  const objectsShare = reservesOnDemand ? objectsMebibytesMax : availableMebibytes / 4;
  const objectsMebibytes = powerOfTwoWithin(objectsShare, 256, objectsMebibytesMax);

  // Each distinct set of keys in a JSON request takes a shape, and Bun crashes if their heap is full. A small
  // host also needs space for an idle server, and a large one for the object heaps of three threads.
  const shapesShare = reservesOnDemand ? (availableMebibytes - idleMebibytes) / 4 : availableMebibytes / 8;
  const shapesMebibytes = powerOfTwoWithin(shapesShare, 16, 4096);

  return {
    BUN_JSC_structureHeapSizeInKB: `${shapesMebibytes * 1024}`,
    BUN_JSC_markedBlockCageSizeInMB: `${objectsMebibytes}`,
    // The JIT build takes 1 GiB for compiled code, or else none. It interprets the code that does not fit.
    BUN_JSC_jitMemoryReservationSize: `${(shapesMebibytes * mebibyte) / 2}`,
    MIMALLOC_ARENA_EAGER_COMMIT: "0",
  };
}

function powerOfTwoWithin(value: number, min: number, max: number): number {
  return 2 ** Math.floor(Math.log2(Math.min(Math.max(value, min), max)));
}

/**
 * On Bun under a limit, replaces this process with one whose reservations suit the limit, and does not
 * return. The PID and the arguments stay the same. Call it early, because this process may be unable to start
 * a thread.
 *
 * Bun can also fail before it runs any JavaScript. The systemd unit prevents that with minimal sizes, which
 * this replaces.
 */
export function restartWithinReservationLimit(): void {
  const isRestarted = process.env["ETCLITE_RESERVATIONS"] === "sized";
  if (isRestarted || !("bun" in process.versions)) return;
  const limit = reservationLimit();
  if (limit === undefined) return;

  const env = {
    ...process.env,
    ...reservationVariables(limit.availableBytes),
    ETCLITE_RESERVATIONS: "sized",
  };
  try {
    // Unlike process.argv, this has the runtime's own arguments and the name under which the binary was
    // invoked.
    const args = readFileSync("/proc/self/cmdline", "utf8").split("\0").slice(0, -1);
    process.execve?.(process.execPath, args, env);
  } catch {
    // The reservations of this process may fit. If they do not, the server log names the limit.
  }
}

/** Returns the text of a file in /proc or /sys, or "" if this host does not have it. */
export function readOrEmpty(path: string): string {
  try {
    return readFileSync(path, "utf8");
  } catch {
    return "";
  }
}
