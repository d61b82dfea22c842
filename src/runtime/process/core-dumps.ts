/** The size of this process's core dumps. @see core(5), "Controlling which mappings are written" */
import { writeFileSync } from "node:fs";
import { readOrEmpty } from "./reservation-limit.ts";

const filterPath = "/proc/self/coredump_filter";
/** Anonymous memory, ELF headers and private huge pages. */
const kernelDefault = 0x33;
/** The headers identify the binary and its libraries to a crash reporter. */
const elfHeadersOnly = 0x10;

/**
 * Omits this process's memory from its core dumps, unless the operator has chosen a filter. The runtime
 * reserves gigabytes of address space, all of which a core handler would receive after SIGQUIT or SIGABRT.
 * etcd writes no core dump.
 *
 * Child processes inherit the filter, so only call this in a process that runs no code of the user. It does
 * nothing on other systems than Linux, and never throws.
 */
export function omitMemoryFromCoreDumps(): void {
  const filter = Number.parseInt(readOrEmpty(filterPath), 16);
  if (filter !== kernelDefault) return;

  try {
    writeFileSync(filterPath, String(elfHeadersOnly));
  } catch {
    // /proc is read-only, or belongs to root because the process cannot be dumped.
  }
}
