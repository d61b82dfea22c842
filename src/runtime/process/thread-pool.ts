/**
 * The size of the pool that runs asynchronous file system calls, including the writes of the WAL.
 *
 * A call on a share that does not respond, or on a full pipe, occupies its thread for as long as that lasts.
 * Whatever uses a path outside the data directory therefore has one call in flight at most, and the pool must
 * have more threads than there are such users. Deno's has at least 32. Bun's has one per core, and Node's
 * four.
 */
import { openLibc } from "../libc.ts";

/** cmd/npm/etclite.cjs sets the same size for Node, which starts its pool before it loads this module. */
const threadsMax = 32;
const variable = "UV_THREADPOOL_SIZE";

/**
 * Lets Bun's pool grow, unless the operator has set its size. Bun starts the threads only when it needs them.
 * It reads the size at the first use of the pool, so call this before any asynchronous file system call.
 */
export async function enlargeThreadPool(): Promise<void> {
  const isSet = Boolean(process.env[variable]);
  if (!("bun" in process.versions) || isSet) return;

  if (process.platform === "win32") {
    process.env[variable] = String(threadsMax);
    return;
  }

  // Bun reads the C library's environment, of which `process.env` is a copy.
  const libc = await openLibc({ setenv: { parameters: ["buffer", "buffer", "i32"], result: "i32" } });
  libc?.setenv(Buffer.from(`${variable}\0`), Buffer.from(`${threadsMax}\0`), 1);
}
