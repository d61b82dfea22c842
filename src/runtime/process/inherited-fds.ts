/** The descriptors that this process has inherited, such as the 3 of `3>report`. */
import { readdirSync, readlinkSync } from "node:fs";

/** The runtime's own descriptors: its event loop, and the files that it keeps open. */
const runtimeFile = /^anon_inode:|^\/proc\/\d+\/statm$|^\/dev\/urandom$/;
let recorded: readonly number[] = [];

export const inheritedFds = (): readonly number[] => recorded;

/**
 * Records the descriptors above stderr that commands will inherit. Call it before this process opens any
 * file or socket: Bun has already marked the inherited ones close-on-exec, like all others.
 */
export function recordInheritedFds(): void {
  try {
    recorded = readdirSync("/proc/self/fd").map(Number).filter(isInherited);
  } catch {
    // Without /proc, commands get only the standard descriptors.
  }
}

function isInherited(fd: number): boolean {
  try {
    return fd > 2 && !runtimeFile.test(readlinkSync(`/proc/self/fd/${fd}`));
  } catch {
    // This descriptor was the listing's own.
    return false;
  }
}
