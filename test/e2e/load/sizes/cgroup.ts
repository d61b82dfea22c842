/** A memory cgroup, in which the kernel kills a member that exceeds its limit. */
import { existsSync, mkdirSync, readFileSync, rmdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { ServerOptions } from "../../../framework/server-process.ts";

const root = "/sys/fs/cgroup";

export interface MemoryCgroup {
  /** Starts the binary inside the cgroup. */
  readonly command: Pick<ServerOptions, "binary" | "leadingArgs">;
  /** Its processes must have exited. */
  remove(): void;
}

/** Returns undefined if this process may not create a memory cgroup. */
export function createMemoryCgroup(binary: string, limitBytes: number): MemoryCgroup | undefined {
  const version1Path = /^\d+:memory:(.*)$/m.exec(readFileSync("/proc/self/cgroup", "utf8"))?.[1];
  const parent = version1Path === undefined ? root : join(root, "memory", version1Path);
  const dir = join(parent, `etclite-sizes-${process.pid}`);
  try {
    mkdirSync(dir);
  } catch {
    return undefined;
  }

  const remove = () => rmdirSync(dir);
  const limitFile = join(dir, version1Path === undefined ? "memory.max" : "memory.limit_in_bytes");
  if (!existsSync(limitFile)) {
    remove();
    return undefined;
  }

  writeFileSync(limitFile, String(limitBytes));
  const leadingArgs = ["-c", 'echo $$ >"$0" && exec "$@"', join(dir, "cgroup.procs"), binary];
  return { command: { binary: "sh", leadingArgs }, remove };
}
