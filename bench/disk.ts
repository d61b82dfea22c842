/**
 * Measures the bytes that a server writes to its block device, including file system metadata and journal.
 * The count comes from a loop device formatted with ext4, which requires Linux and root. Write amplification
 * inside an SSD or SD card is not included.
 */
import { mkdirSync, readFileSync, rmSync } from "node:fs";
import { basename, join } from "node:path";
import { mustExec } from "../test/support/exec.ts";
import { PacedPuts } from "./cluster/paced-puts.ts";
import { type Context, orderForRound, sleep, withServer } from "./context.ts";
import { requestsPerSecond } from "./throughput.ts";

const sequentialMetric = {
  title: "disk writes per put, sequential puts",
  unit: "bytes",
  goal: { ratioMax: 0.75 },
};
const pacedMetric = {
  title: "disk writes per put, one put per second",
  unit: "bytes",
  goal: { ratioMax: 0.75 },
};
const idleMetric = { title: "idle, disk writes", unit: "KiB/h", goal: { ratioMax: 1 } };

/** Time for a server to finish its background work, for example after startup. */
const quiesceMs = 15_000;
const pacedMs = 60_000;

export async function disk(context: Context): Promise<void> {
  if (process.platform !== "linux" || process.getuid?.() !== 0) {
    console.error("skipping the disk workload: creating a loop device requires Linux and root");
    return;
  }
  for (let round = 0; round < context.rounds; round++) {
    for (const subject of orderForRound(context, round)) {
      const device = await LoopDevice.create(context.dir);
      const add = (metric: typeof idleMetric, value: number) =>
        context.results.add(metric, subject.name, value);
      try {
        await withServer({ ...context, dir: device.mountPoint }, subject, async (server, dir) => {
          await sleep(quiesceMs);
          const puts = Math.round(2_000 * context.scale);
          const load = { connections: 1, streams: 1 };
          add(
            sequentialMetric,
            (await device.bytesWrittenDuring(() => requestsPerSecond.puts(server, dir, puts, load))) / puts,
          );
          await sleep(quiesceMs);
          let paced = 0;
          const written = await device.bytesWrittenDuring(async () => {
            const client = new PacedPuts(() => [server.url], 1_000);
            await sleep(pacedMs * context.scale);
            await client.stop();
            paced = client.take().filter(({ error }) => error === undefined).length;
          });
          add(pacedMetric, written / paced);
          await sleep(quiesceMs);
          const idle = await device.bytesWrittenDuring(() => sleep(pacedMs * context.scale));
          add(idleMetric, (idle / 1024) * (3_600_000 / (pacedMs * context.scale)));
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
  readonly mountPoint: string;

  private constructor(image: string, device: string, dir: string) {
    this.#image = image;
    this.#device = device;
    this.mountPoint = dir;
  }

  static async create(scratch: string): Promise<LoopDevice> {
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
  async bytesWrittenDuring(work: () => Promise<unknown>): Promise<number> {
    await this.#sync();
    const before = this.#writtenBytes();
    await work();
    await this.#sync();
    return this.#writtenBytes() - before;
  }

  async remove(): Promise<void> {
    await mustExec("umount", [this.mountPoint]);
    await mustExec("losetup", ["--detach", this.#device]);
    rmSync(this.#image);
  }

  async #sync(): Promise<void> {
    await mustExec("sync", ["--file-system", this.mountPoint]);
  }

  /**
   * The seventh field is the number of 512-byte sectors written (see the kernel's
   * Documentation/block/stat.rst).
   */
  #writtenBytes(): number {
    const fields = readFileSync(`/sys/block/${basename(this.#device)}/stat`, "utf8")
      .trim()
      .split(/\s+/);
    return Number(fields[6]) * 512;
  }
}
