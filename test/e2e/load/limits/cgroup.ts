/** A memory cgroup, in which the kernel kills a member that exceeds its limit. */
import { existsSync, mkdirSync, readFileSync, rmdirSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";

const root = "/sys/fs/cgroup";
const removalTimeoutMs = 5_000;

let createdCount = 0;

/**
 * Creates a cgroup, which is removed when this process exits. Returns the path of a script in `dir` that runs
 * `binary` in it, or undefined if this process may not create a memory cgroup.
 */
export function confine(binary: string, limitBytes: number, dir: string): string | undefined {
  const version1Path = /^\d+:memory:(.*)$/m.exec(readFileSync("/proc/self/cgroup", "utf8"))?.[1];
  const parent = version1Path === undefined ? root : join(root, "memory", version1Path);
  createdCount++;
  const cgroup = join(parent, `etclite-limits-${process.pid}-${createdCount}`);
  try {
    mkdirSync(cgroup);
  } catch {
    return undefined;
  }
  process.once("exit", () => remove(cgroup));

  const limitFile = join(cgroup, version1Path === undefined ? "memory.max" : "memory.limit_in_bytes");
  if (!existsSync(limitFile)) return undefined;
  writeFileSync(limitFile, String(limitBytes));

  // A server sizes its heap at its start, so it must be in the cgroup by then.
  const script = join(dir, `${basename(cgroup)}.sh`);
  const command = `echo $$ >${quoted(join(cgroup, "cgroup.procs"))} && exec ${quoted(binary)} "$@"`;
  writeFileSync(script, `#!/bin/sh\n${command}\n`, { mode: 0o755 });
  return script;
}

const quoted = (path: string): string => `'${path.replaceAll("'", "'\\''")}'`;

/** The cgroup is busy until its killed member has exited, which an exit handler cannot await. */
function remove(cgroup: string): void {
  const deadlineMs = performance.now() + removalTimeoutMs;
  for (;;) {
    try {
      rmdirSync(cgroup);
      return;
    } catch (error) {
      if (performance.now() > deadlineMs) throw error;
    }
  }
}
