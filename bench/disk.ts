/**
 * Measures the bytes that a server writes to its block device, including file system metadata and journal.
 * The count comes from a loop device formatted with ext4, which requires Linux and root. Write amplification
 * inside an SSD or SD card is not included.
 */
import { mkdirSync, readFileSync, rmSync } from "node:fs";
import { basename, join } from "node:path";
import { mustExec } from "../test/support/exec.ts";
import { PacedPuts } from "./cluster/paced-puts.ts";
import { type Context, inTurn, sleep, withServer } from "./context.ts";
import { requestsPerSecond } from "./throughput.ts";

const oneByOne = {
  title: "disk writes per put, sequential puts",
  unit: "bytes",
  goal: { ratioMax: 0.75 },
};
const eachSecond = {
  title: "disk writes per put, one put per second",
  unit: "bytes",
  goal: { ratioMax: 0.75 },
};
const inAnHour = { title: "idle, disk writes", unit: "KiB/h", goal: { ratioMax: 1 } };

/** Time for a server to finish its background work, for example after startup. */
const settledMs = 15_000;
const pacedMs = 60_000;

export async function disk(context: Context): Promise<void> {
  if (process.platform !== "linux" || process.getuid?.() !== 0) {
    console.error("skipping the disk workload: creating a loop device requires Linux and root");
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
  /** The mount point. */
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
    // With lazy initialization, ext4 would write while the server runs and inflate the count.
    await mustExec("mkfs.ext4", ["-q", "-E", "lazy_itable_init=0,lazy_journal_init=0", device]);
    await mustExec("mount", [device, dir]);
    return new LoopDevice(image, device, dir);
  }

  /** Returns the number of bytes written to the device as a result of `work`. */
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

  /**
   * The seventh field is the number of 512-byte sectors written (see the kernel's
   * Documentation/block/stat.rst).
   */
  #writtenBytes(): number {
    const figures = readFileSync(`/sys/block/${basename(this.#device)}/stat`, "utf8")
      .trim()
      .split(/\s+/);
    return Number(figures[6]) * 512;
  }
}
