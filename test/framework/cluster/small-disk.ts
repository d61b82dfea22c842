/** A small tmpfs, or a loop device, for disk-full tests. Mounting it requires root on Linux. */
import { spawnSync } from "node:child_process";
import { cpSync, mkdirSync, renameSync, rmSync } from "node:fs";
import { open, rm, stat, truncate } from "node:fs/promises";
import { join } from "node:path";
import { isNoSpaceError } from "../../../src/lib/disk.ts";
import { mustExec } from "../exec.ts";

/** The file that fills the disk. */
const ballastName = "ballast";
const chunk = Buffer.alloc(1024 * 1024);

/** The command that formats a loop device of each type, and the options that mount it. */
const formats = {
  // Blocks reserved for root would hide a full disk from a server that runs as root.
  ext4: { mkfs: ["mkfs.ext4", "-m", "0"], options: "loop" },
  "ext4 with reserved blocks": { mkfs: ["mkfs.ext4", "-m", "25"], options: "loop" },
  "ext4 with few inodes": { mkfs: ["mkfs.ext4", "-m", "0", "-N", "64"], options: "loop" },
  btrfs: { mkfs: ["mkfs.btrfs"], options: "loop" },
  "compressing btrfs": { mkfs: ["mkfs.btrfs", "--mixed"], options: "loop,compress-force=zstd:1" },
} as const;
export type DiskType = "tmpfs" | keyof typeof formats;

export class SmallDisk {
  readonly #dir: string;
  readonly #image: string;
  readonly #onExit = () => spawnSync("umount", ["--lazy", this.#dir]);

  private constructor(dir: string, image: string) {
    this.#dir = dir;
    this.#image = image;
    // Unmount before the exit handler that removes the parent directory runs.
    process.prependOnceListener("exit", this.#onExit);
  }

  /**
   * A loop device is stored in the file `image`. Rejects with the output of `mount` if mounting is not
   * permitted.
   */
  static async mount(
    dir: string,
    sizeBytes: number,
    type: DiskType = "tmpfs",
    image = `${dir}.img`,
  ): Promise<SmallDisk> {
    mkdirSync(dir, { recursive: true });
    if (type === "tmpfs") {
      await mustExec("mount", ["-t", "tmpfs", "-o", `size=${sizeBytes},mode=0700`, "tmpfs", dir]);
    } else {
      const [mkfs, ...flags] = formats[type].mkfs;
      await mustExec("truncate", ["--size", `${sizeBytes}`, image]);
      await mustExec(mkfs, ["-q", ...flags, image]);
      await mustExec("mount", ["-o", formats[type].options, image, dir]);
    }
    return new SmallDisk(dir, image);
  }

  /**
   * Fills the disk until about `leftBytes` are free, and keeps what an earlier call has taken. The file
   * system allocates whole pages.
   */
  async fill(leftBytes: number): Promise<void> {
    const file = await open(join(this.#dir, ballastName), "a");
    try {
      for (let size = chunk.length; size >= 1; size = Math.floor(size / 2)) {
        for (;;) {
          const written = await file.write(chunk, 0, size).catch(isFull);
          if (written === undefined) break;
        }
      }
    } finally {
      await file.close();
    }
    if (leftBytes > 0) await this.free(leftBytes);
  }

  /** Frees `bytes` of what `fill` has taken, or all of it. */
  async free(bytes?: number): Promise<void> {
    const ballast = join(this.#dir, ballastName);
    if (bytes === undefined) await rm(ballast, { force: true });
    else await truncate(ballast, Math.max(0, Math.ceil((await stat(ballast)).size - bytes)));
  }

  /** Unmounts the disk, which must no longer be in use, and drops its contents. */
  async discard(): Promise<void> {
    await mustExec("umount", [this.#dir]);
    await rm(this.#image, { force: true });
    process.removeListener("exit", this.#onExit);
  }

  /** Unmounts the disk and leaves its contents in the directory. The disk must no longer be in use. */
  async unmount(): Promise<void> {
    await this.free();
    const copy = `${this.#dir}.copy`;
    cpSync(this.#dir, copy, { recursive: true });
    await this.discard();
    rmSync(this.#dir, { recursive: true });
    renameSync(copy, this.#dir);
  }
}

function isFull(error: NodeJS.ErrnoException): undefined {
  if (!isNoSpaceError(error)) throw error;
}
