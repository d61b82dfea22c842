/**
 * Tunes JavaScriptCore and its allocator for a long-running server on a small host. The engine reads its options from the
 * environment before any JavaScript runs, and Bun cannot embed them in a binary. The server therefore sets the
 * variables and executes itself again. A running process has no equivalent: `Bun.unsafe.setJITPolicy` delays only
 * the two lower tiers, and `noFTL` is permanent and cannot reach private methods.
 */
import { readdirSync, readFileSync, readlinkSync } from "node:fs";
import { openLibc } from "./libc.ts";

/** The defaults of the variables. Bun exits on an unknown `BUN_JSC_` option, which the `compiled` suite would detect. */
export const engineOptions: Readonly<Record<string, string>> = {
  // By default, a hot function with branches that never run waits up to five more periods before it is optimized.
  BUN_JSC_maximumOptimizationDelay: "0",
  // The last compiler tier costs more than it saves, except in the most frequently run functions.
  BUN_JSC_thresholdForFTLOptimizeAfterWarmUp: "2000000",
  // Collect when the heap has doubled. By default it triples on a host with 16 GiB or more.
  BUN_JSC_heapGrowthMaxIncrease: "1",
  // By default, the allocator keeps 4 MiB of large free blocks resident.
  MIMALLOC_PURGE_HOLES_LARGE_FLOOR: "0",
};

/**
 * For short commands on Bun: code is compiled only after 30 times as many runs as usual. Compiling the code that loads the protobuf
 * descriptors would double the CPU time of `etcdctl get`. The loops of a long command still reach the threshold.
 */
export function delayJit(): void {
  (globalThis as { Bun?: { unsafe: { setJITPolicy?(scale: number): void } } }).Bun?.unsafe.setJITPolicy?.(30);
}

/** Bun stores the modules of a compiled binary in this virtual directory. */
const isCompiled = import.meta.url.startsWith("file:///$bunfs/");

/** From <sys/auxv.h> and <fcntl.h>. */
const atExecFn = 31;
const fSetFd = 2;

/**
 * Replaces this process with the same binary, run with `engineOptions`. The process ID, name, arguments and
 * inherited file descriptors stay the same, and so does a variable that is already set. Call it before any side
 * effect. Resolves if all variables are set, if this is not the compiled binary on Linux, or if `execv` fails.
 */
export async function restartWithEngineOptions(): Promise<void> {
  const missing = Object.entries(engineOptions).filter(([name]) => process.env[name] === undefined);
  if (missing.length === 0 || !isCompiled || process.platform !== "linux") return;
  // `process.execve` would close the inherited descriptors.
  const libc = await openLibc({
    setenv: { parameters: ["buffer", "buffer", "i32"], result: "i32" },
    fcntl: { parameters: ["i32", "i32", "i32"], result: "i32" },
    getauxval: { parameters: ["u64"], result: "i64" },
    execv: { parameters: ["u64", "buffer"], result: "i32" },
  });
  const state = readProcessState();
  if (libc === undefined || state === undefined) return;
  for (const [name, value] of missing) {
    if (libc.setenv(Buffer.from(`${name}\0`), Buffer.from(`${value}\0`), 1) !== 0) return;
  }
  // Bun marks the inherited descriptors close-on-exec.
  for (const fd of state.inherited) libc.fcntl(fd, fSetFd, 0);
  const { ptr } = await import("bun:ffi");
  const address = ptr(state.commandLine);
  const argv = BigUint64Array.from(
    [...argumentOffsets(state.commandLine).map((at) => address + at), 0],
    BigInt,
  );
  // The process is named after the path that it was started with, which may be a link called etcd.
  libc.execv(libc.getauxval(atExecFn), new Uint8Array(argv.buffer));
}

/** Returns the NUL-terminated arguments and the inherited descriptors, or undefined without /proc. */
function readProcessState(): { commandLine: Uint8Array; inherited: number[] } | undefined {
  try {
    const inherited = readdirSync("/proc/self/fd").map(Number).filter(isInherited);
    return { commandLine: readFileSync("/proc/self/cmdline"), inherited };
  } catch {
    return undefined;
  }
}

/** At startup, Bun itself has opened only the descriptors of its event loop. */
function isInherited(fd: number): boolean {
  try {
    return !readlinkSync(`/proc/self/fd/${fd}`).startsWith("anon_inode:");
  } catch {
    // The descriptor of the directory listing is closed by now.
    return false;
  }
}

function argumentOffsets(commandLine: Uint8Array): number[] {
  const offsets: number[] = [];
  for (let at = 0; at < commandLine.length; at = commandLine.indexOf(0, at) + 1 || commandLine.length) {
    offsets.push(at);
  }
  return offsets;
}
