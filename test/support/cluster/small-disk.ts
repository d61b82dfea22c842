/** A disk of a size of its own, which can be full: a file system in memory, mounted on a folder. Linux lets only root do that. */
import { spawnSync } from "node:child_process";
import { cpSync, mkdirSync, renameSync, rmSync } from "node:fs";
import { open, rm, truncate } from "node:fs/promises";
import { join } from "node:path";
import { mustExec } from "../exec.ts";

/** Takes the room away. */
const ballastName = "ballast";
const chunk = Buffer.alloc(1024 * 1024);

export class SmallDisk {
  readonly #dir: string;
  readonly #onExit = () => spawnSync("umount", ["--lazy", this.#dir]);

  private constructor(dir: string) {
    this.#dir = dir;
    // Before the folder that this lies in is removed.
    process.prependOnceListener("exit", this.#onExit);
  }

  /** Rejects, with what `mount` said, where that is not allowed. */
  static async mount(dir: string, sizeBytes: number): Promise<SmallDisk> {
    mkdirSync(dir, { recursive: true });
    await mustExec("mount", ["-t", "tmpfs", "-o", `size=${sizeBytes},mode=0700`, "tmpfs", dir]);
    return new SmallDisk(dir);
  }

  /** Leaves room for so many bytes, about: a file system counts pages. */
  async fill(leftBytes: number): Promise<void> {
    const ballast = join(this.#dir, ballastName);
    const file = await open(ballast, "w");
    let writtenBytes = 0;
    try {
      for (let size = chunk.length; size >= 1; size = Math.floor(size / 2)) {
        for (;;) {
          const written = await file.write(chunk, 0, size).catch(isFull);
          if (written === undefined) break;
          writtenBytes += written.bytesWritten;
        }
      }
    } finally {
      await file.close();
    }
    await truncate(ballast, Math.max(0, writtenBytes - leftBytes));
  }

  async free(): Promise<void> {
    await rm(join(this.#dir, ballastName), { force: true });
  }

  /** What is on it lies in the folder afterwards. Nobody may use it any more. */
  async unmount(): Promise<void> {
    await this.free();
    const copy = `${this.#dir}.copy`;
    cpSync(this.#dir, copy, { recursive: true });
    await mustExec("umount", [this.#dir]);
    process.removeListener("exit", this.#onExit);
    rmSync(this.#dir, { recursive: true });
    renameSync(copy, this.#dir);
  }
}

function isFull(error: NodeJS.ErrnoException): undefined {
  if (error.code !== "ENOSPC") throw error;
}
