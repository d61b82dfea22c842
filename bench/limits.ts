/** Limits the memory and the disk of a measurement's processes. It needs root. */
import { existsSync, mkdirSync, rmdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";

export interface LimitOptions {
  /** Includes the page cache. */
  readonly memoryBytes?: number | undefined;
  /** `device` is "major:minor". */
  readonly reads?: { readonly device: string; readonly perSecond: number; readonly bytesPerSecond: number };
}

/** The cgroups of one measurement: one with cgroup v2, and one for each controller with v1. */
export class Limits {
  readonly #groups: readonly string[];

  constructor({ memoryBytes, reads }: LimitOptions) {
    const root = "/sys/fs/cgroup";
    const name = `etclite-bench-${process.pid}`;
    const isV2 = existsSync(join(root, "cgroup.controllers"));
    const io = join(root, isV2 ? "" : "blkio", name);
    const memory = join(root, isV2 ? "" : "memory", name);
    this.#groups = [...new Set([io, memory])];
    for (const group of this.#groups) mkdirSync(group, { recursive: true });

    if (memoryBytes !== undefined)
      writeFileSync(join(memory, isV2 ? "memory.max" : "memory.limit_in_bytes"), `${memoryBytes}`);
    if (reads === undefined) return;

    const { device, perSecond, bytesPerSecond } = reads;
    if (isV2) {
      writeFileSync(join(io, "io.max"), `${device} riops=${perSecond} rbps=${bytesPerSecond}`);
    } else {
      writeFileSync(join(io, "blkio.throttle.read_iops_device"), `${device} ${perSecond}`);
      writeFileSync(join(io, "blkio.throttle.read_bps_device"), `${device} ${bytesPerSecond}`);
    }
  }

  /** The commands with which a shell moves itself into the cgroups. */
  get joinCommands(): string[] {
    return this.#groups.map((group) => `echo $$ > ${group}/cgroup.procs`);
  }

  remove(): void {
    for (const group of this.#groups) rmdirSync(group);
  }
}
