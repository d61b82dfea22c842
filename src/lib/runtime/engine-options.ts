/**
 * Tunes JavaScriptCore and its allocator for a long-running server on a small host. The engine reads its options from the
 * environment before any JavaScript runs, and Bun cannot embed them in a binary. The server therefore sets the
 * variables and executes itself again. A running process has no equivalent: `Bun.unsafe.setJITPolicy` delays only
 * the two lower tiers, and `noFTL` is permanent and cannot reach private methods.
 */
// This runs twice per start, so it avoids node:fs, which takes as long to load as the runtime itself.
import { type CFunctions, openLibc } from "./libc.ts";

/** The defaults of the variables. Bun exits on an unknown `BUN_JSC_` option, which the `compiled` suite would detect. */
export const engineOptions: Readonly<Record<string, string>> = {
  // By default, a hot function with branches that never run waits up to five more periods before it is optimized.
  BUN_JSC_maximumOptimizationDelay: "0",
  // The last compiler tier costs more than it saves, except in the most frequently run functions.
  BUN_JSC_thresholdForFTLOptimizeAfterWarmUp: "2000000",
  // Collect when the heap has doubled. By default it triples on a host with 16 GiB or more.
  BUN_JSC_heapGrowthMaxIncrease: "1",
  // A thread that prepares heap blocks in advance costs more CPU time than it saves, and 1.5 MiB.
  BUN_JSC_useWarmUpMarkedBlocks: "0",
  // By default, the allocator keeps 4 MiB of large free blocks resident.
  MIMALLOC_PURGE_HOLES_LARGE_FLOOR: "0",
};

/** Bun stores the modules of a compiled binary in this virtual directory. */
const isCompiled = import.meta.url.startsWith("file:///$bunfs/");

/** From <sys/auxv.h> and <fcntl.h>. */
const atExecFn = 31;
const fSetFd = 2;
const eventLoopPrefix = "anon_inode:";

type GlobClass = new (
  pattern: string,
) => { scanSync(options: { cwd: string; onlyFiles: boolean }): Iterable<string> };

const cString = (text: string): Uint8Array => Buffer.from(`${text}\0`);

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
    open: { parameters: ["buffer", "i32"], result: "i32" },
    read: { parameters: ["i32", "buffer", "u64"], result: "i64" },
    close: { parameters: ["i32"], result: "i32" },
    readlink: { parameters: ["buffer", "buffer", "u64"], result: "i64" },
  });
  const commandLine = libc && readCommandLine(libc);
  if (libc === undefined || commandLine === undefined) return;
  for (const [name, value] of missing) {
    if (libc.setenv(cString(name), cString(value), 1) !== 0) return;
  }
  // Bun marks the inherited descriptors close-on-exec.
  for (const fd of inheritedDescriptors(libc)) libc.fcntl(fd, fSetFd, 0);
  const { ptr } = await import("bun:ffi");
  const address = ptr(commandLine);
  const argv = BigUint64Array.from([...argumentOffsets(commandLine).map((at) => address + at), 0], BigInt);
  // The process is named after the path that it was started with, which may be a link called etcd.
  libc.execv(libc.getauxval(atExecFn), new Uint8Array(argv.buffer));
}

/** Returns the arguments, each terminated by NUL, or undefined without /proc. */
function readCommandLine(libc: CFunctions<"open" | "read" | "close">): Uint8Array | undefined {
  const fd = libc.open(cString("/proc/self/cmdline"), 0);
  if (fd < 0) return undefined;
  const chunks: Uint8Array[] = [];
  let length: number;
  do {
    const chunk = new Uint8Array(4096);
    length = libc.read(fd, chunk, chunk.length);
    chunks.push(chunk.subarray(0, length));
  } while (length > 0);
  libc.close(fd);
  return length === 0 ? Buffer.concat(chunks) : undefined;
}

/** At startup, Bun itself has opened only the descriptors of its event loop, and that of the listing, which is closed by now. */
function inheritedDescriptors(libc: CFunctions<"readlink">): number[] {
  const { Glob } = (globalThis as unknown as { Bun: { Glob: GlobClass } }).Bun;
  const target = Buffer.alloc(eventLoopPrefix.length);
  return [...new Glob("*").scanSync({ cwd: "/proc/self/fd", onlyFiles: false })].map(Number).filter((fd) => {
    const length = libc.readlink(cString(`/proc/self/fd/${fd}`), target, target.length);
    return length > 0 && target.toString("latin1", 0, length) !== eventLoopPrefix;
  });
}

function argumentOffsets(commandLine: Uint8Array): number[] {
  const offsets: number[] = [];
  for (let at = 0; at < commandLine.length; at = commandLine.indexOf(0, at) + 1 || commandLine.length) {
    offsets.push(at);
  }
  return offsets;
}
