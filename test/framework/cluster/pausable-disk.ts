/**
 * A file system whose block device can stop completing writes: its image is on another file system, which is
 * frozen. Unlike strace, this works with Go binaries, and leaves the page cache working. It requires root on
 * Linux.
 */
import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { mustExec } from "../exec.ts";
import { SmallDisk } from "./small-disk.ts";

export class PausableDisk {
  readonly #outerDir: string;
  readonly #disks: readonly SmallDisk[];
  /** A process that waits for a frozen file system cannot be killed. */
  readonly #onExit = () => spawnSync("fsfreeze", ["--unfreeze", this.#outerDir]);

  private constructor(outerDir: string, disks: readonly SmallDisk[]) {
    this.#outerDir = outerDir;
    this.#disks = disks;
    process.prependOnceListener("exit", this.#onExit);
  }

  static async mount(dir: string, sizeBytes: number): Promise<PausableDisk> {
    const outerDir = `${dir}.device`;
    const outer = await SmallDisk.mount(outerDir, 2 * sizeBytes, "ext4");
    const inner = await SmallDisk.mount(dir, sizeBytes, "ext4", join(outerDir, "image"));
    return new PausableDisk(outerDir, [inner, outer]);
  }

  /** Blocks writes to the device until `during` has settled. */
  async pause(during: () => Promise<unknown>): Promise<void> {
    await mustExec("fsfreeze", ["--freeze", this.#outerDir]);
    try {
      await during();
    } finally {
      await mustExec("fsfreeze", ["--unfreeze", this.#outerDir]);
    }
  }

  /** Unmounts the disk, which must no longer be in use, and drops its contents. */
  async discard(): Promise<void> {
    process.removeListener("exit", this.#onExit);
    for (const disk of this.#disks) await disk.discard();
  }
}
