/**
 * A simulated SD card with ext4. Its image is a file on the power suite's disk, which delays syncs and limits
 * the rate of writes. The loop device passes on one request at a time, so a sync waits for earlier writes.
 */
import { spawnSync } from "node:child_process";
import { mkdirSync, rmdirSync } from "node:fs";
import { join } from "node:path";
import { mustExec } from "../test/framework/exec.ts";
import { Random } from "../test/framework/random.ts";
import {
  createLossStats,
  PowerDisk,
  powerDiskUnsupportedReason,
} from "../test/robustness/power/power-disk.ts";

export interface CardSpeed {
  readonly syncDelayMs: number;
  readonly writeBytesPerSecond: number;
}

/** Lazy initialization would compete with the server for the card. */
const formatFlags = ["-q", "-b4096", "-N1024", "-Enodiscard,lazy_itable_init=0,lazy_journal_init=0"];
const imageSize = "1G";

export class Card {
  readonly #dataDir: string;
  readonly #deviceDir: string;
  readonly #device: PowerDisk;

  /** The card will be mounted at `dataDir`. */
  constructor(dataDir: string, speed: CardSpeed) {
    this.#dataDir = dataDir;
    this.#deviceDir = `${dataDir}-card`;
    const options = { ...speed, random: new Random(0), lossStats: createLossStats() };
    this.#device = new PowerDisk({ ...options, dir: this.#deviceDir });
  }

  /** Formats and mounts the card. Call `off` even if this fails. */
  async on(): Promise<void> {
    for (const dir of [this.#dataDir, this.#deviceDir]) mkdirSync(dir, { recursive: true });
    await this.#device.on();

    const image = join(this.#deviceDir, "data", "image");
    await mustExec("mkfs.ext4", [...formatFlags, image, imageSize]);
    process.once("exit", this.#unmount);
    await mustExec("mount", ["-o", "loop", image, this.#dataDir]);
    rmdirSync(join(this.#dataDir, "lost+found"));
  }

  async off(): Promise<void> {
    process.off("exit", this.#unmount);
    this.#unmount();
    await this.#device.off();
  }

  readonly #unmount = (): void => {
    spawnSync("umount", ["--lazy", this.#dataDir]);
  };
}

/** Returns why this host cannot simulate a card, or undefined if it can. */
export function cardUnsupportedReason(): string | undefined {
  const isRoot = process.getuid?.() === 0;
  return powerDiskUnsupportedReason() ?? (isRoot ? undefined : "mounting a loop device requires root");
}
