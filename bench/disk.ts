/**
 * What a server costs its disk: the bytes that reach the device, metadata and journal of the file system included. A loop
 * device with ext4 on it counts them, which takes Linux and root. What a drive or a card then writes inside is its own
 * affair.
 */
import { mkdirSync, readFileSync, rmSync } from "node:fs";
import { basename, join } from "node:path";
import { mustExec } from "../test/support/exec.ts";
import { PacedPuts } from "./cluster/paced-puts.ts";
import { type Context, inTurn, sleep, withServer } from "./context.ts";
import { requestsPerSecond } from "./throughput.ts";

const oneByOne = {
  title: "bytes to the disk for a put, one after the other",
  unit: "bytes",
  goal: { ratioMax: 0.75 },
};
const eachSecond = {
  title: "bytes to the disk for a put, one a second",
  unit: "bytes",
  goal: { ratioMax: 0.75 },
};
const inAnHour = { title: "idle, written to the disk", unit: "KiB/h", goal: { ratioMax: 1 } };

/** After a start a server still tidies up. */
const settledMs = 15_000;
const pacedMs = 60_000;

export async function disk(context: Context): Promise<void> {
  if (process.platform !== "linux" || process.getuid?.() !== 0) {
    console.error("what reaches the disk is left out: only root can make a loop device");
    return;
  }
  for (let round = 0; round < context.rounds; round++) {
    for (const subject of inTurn(context, round)) {
      const device = await LoopDevice.make(context.folder);
      const add = (metric: typeof inAnHour, value: number) =>
        context.results.add(metric, subject.name, value);
      try {
        await withServer({ ...context, folder: device.folder }, subject, async (server, dir) => {
          await sleep(settledMs);
          const puts = Math.round(2_000 * context.scale);
          const load = { connections: 1, streams: 1 };
          add(oneByOne, (await device.during(() => requestsPerSecond.puts(server, dir, puts, load))) / puts);
          await sleep(settledMs);
          let paced = 0;
          const written = await device.during(async () => {
            const client = new PacedPuts(() => [server.url], 1_000);
            await sleep(pacedMs * context.scale);
            await client.stop();
            paced = client.take().filter(({ error }) => error === undefined).length;
          });
          add(eachSecond, written / paced);
          await sleep(settledMs);
          const idle = await device.during(() => sleep(pacedMs * context.scale));
          add(inAnHour, (idle / 1024) * (3_600_000 / (pacedMs * context.scale)));
        });
      } finally {
        await device.remove();
      }
    }
  }
}

class LoopDevice {
  readonly #image: string;
  readonly #device: string;
  /** Where its file system is. */
  readonly folder: string;

  private constructor(image: string, device: string, dir: string) {
    this.#image = image;
    this.#device = device;
    this.folder = dir;
  }

  static async make(scratch: string): Promise<LoopDevice> {
    const image = join(scratch, "disk.img");
    const dir = join(scratch, "disk");
    mkdirSync(dir, { recursive: true });
    await mustExec("truncate", ["-s", "1G", image]);
    const { stdout } = await mustExec("losetup", ["--find", "--show", image]);
    const device = stdout.trim();
    // What is left for later would be written, and counted, while a server runs.
    await mustExec("mkfs.ext4", ["-q", "-E", "lazy_itable_init=0,lazy_journal_init=0", device]);
    await mustExec("mount", [device, dir]);
    return new LoopDevice(image, device, dir);
  }

  /** The bytes that were written because of what `work` did. */
  async during(work: () => Promise<unknown>): Promise<number> {
    await this.#sync();
    const before = this.#writtenBytes();
    await work();
    await this.#sync();
    return this.#writtenBytes() - before;
  }

  async remove(): Promise<void> {
    await mustExec("umount", [this.folder]);
    await mustExec("losetup", ["--detach", this.#device]);
    rmSync(this.#image);
  }

  async #sync(): Promise<void> {
    await mustExec("sync", ["--file-system", this.folder]);
  }

  /** The seventh figure is of sectors of 512 bytes (the kernel's Documentation/block/stat.rst). */
  #writtenBytes(): number {
    const figures = readFileSync(`/sys/block/${basename(this.#device)}/stat`, "utf8")
      .trim()
      .split(/\s+/);
    return Number(figures[6]) * 512;
  }
}
