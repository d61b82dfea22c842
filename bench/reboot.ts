/**
 * Compares the first start after a reboot: with an empty page cache, and on a disk that reads like an SD card
 * of class A1. It needs root, loop devices, and the cgroup controllers for I/O and memory.
 */
import { randomUUID } from "node:crypto";
import { mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { exec, mustExec } from "../test/framework/exec.ts";
import { GrpcClient } from "../test/framework/grpc-client.ts";
import { ServerProcess } from "../test/framework/server-process.ts";
import { TestClient } from "../test/framework/test-client.ts";
import { compare, describeSettings } from "./comparison.ts";
import type { Context, Subject } from "./context.ts";
import { assertCount, fill } from "./growth.ts";
import { Limits } from "./limits.ts";

const storedKeys = 300_000;
const readsPerSecond = 1500;
const readBytesPerSecond = 20e6;
/** Includes the page cache. etcd has no limit, because it needs more. */
const etcliteMemoryBytes = 128 * 1024 * 1024;
const timeoutMs = 600_000;
const sectorBytes = 512;

interface Ports {
  readonly clientPort: number;
  readonly peerPort: number;
}

export async function reboot(context: Context): Promise<void> {
  const keys = Math.ceil(storedKeys * context.scale);
  const disks = new Map(context.subjects.map(({ name }) => [name, new LoopDisk(join(context.dir, name))]));
  try {
    const ports = new Map<string, Ports>();
    for (const subject of context.subjects) {
      const disk = disks.get(subject.name)!;
      await disk.create();
      ports.set(subject.name, await load(subject, disk, keys));
    }

    const limits = `The disk reads ${readsPerSecond} times and ${readBytesPerSecond / 1e6} MB per second`;
    await compare(context, [
      {
        title: "Start after a reboot: one member",
        settings: describeSettings(context, [limits, `Rounds: ${context.rounds}`]),
        workloads: ["start"],
        columns: [
          { field: "seconds", title: "time", unit: "s", digits: 1, goal: { ratioMax: 0.7 } },
          { field: "readMB", title: "read", unit: "MB" },
        ],
        measure: (subject) => measure(subject, disks.get(subject.name)!, ports.get(subject.name)!, keys),
      },
    ]);
  } finally {
    for (const disk of disks.values()) await disk.remove();
  }
}

/** Writes all keys, and a third of them again. */
async function load({ binary }: Subject, disk: LoopDisk, keys: number): Promise<Ports> {
  const server = await ServerProcess.start({ binary, dir: disk.mountPoint });
  await withClient(server, async (client) => {
    await fill(client, keys);
    await fill(client, Math.ceil(keys / 3));
  });
  return { clientPort: server.clientPort, peerPort: server.peerPort };
}

/** Waits until the server is healthy, and stops it afterwards. */
async function withClient<T>(server: ServerProcess, use: (client: TestClient) => Promise<T>): Promise<T> {
  let client: TestClient | undefined;
  try {
    await server.ready(timeoutMs, 10);
    client = new TestClient(new GrpcClient(server.url));
    return await use(client);
  } finally {
    client?.close();
    await server.stop(timeoutMs);
  }
}

async function measure(subject: Subject, disk: LoopDisk, ports: Ports, keys: number) {
  const isEtcd = subject.name === "etcd";
  await disk.dropCache();
  const limits = new Limits({
    memoryBytes: isEtcd ? undefined : etcliteMemoryBytes,
    reads: { device: disk.deviceNumber, perSecond: readsPerSecond, bytesPerSecond: readBytesPerSecond },
  });
  try {
    const leadingArgs = [...rebootArguments(disk.dir, limits), subject.binary];
    const startBytes = disk.readBytes;
    const startMs = performance.now();
    const server = await ServerProcess.start({
      binary: "unshare",
      leadingArgs,
      dir: disk.mountPoint,
      ...ports,
    });
    return await withClient(server, async (client) => {
      const seconds = (performance.now() - startMs) / 1000;
      const readMB = (disk.readBytes - startBytes) / 1e6;
      await assertCount(client, keys);
      return { seconds, readMB };
    });
  } finally {
    limits.remove();
  }
}

/** The arguments of `unshare` that run the command after them within `limits`, and with a new boot ID. */
function rebootArguments(dir: string, limits: Limits): string[] {
  const bootId = join(dir, "boot-id");
  writeFileSync(bootId, `${randomUUID()}\n`);

  const steps = ['mount --bind "$0" /proc/sys/kernel/random/boot_id', ...limits.joinCommands, 'exec "$@"'];
  return ["--mount", "sh", "-c", steps.join(" && "), bootId];
}

/** An ext4 file system on a device of its own, whose reads can be limited and counted. */
class LoopDisk {
  readonly dir: string;
  readonly mountPoint: string;
  #device: string | undefined;

  constructor(dir: string) {
    this.dir = dir;
    this.mountPoint = join(dir, "disk");
  }

  get deviceNumber(): string {
    return this.#attribute("dev");
  }

  get readBytes(): number {
    const [, , sectors] = this.#attribute("stat").split(/\s+/);
    return Number(sectors) * sectorBytes;
  }

  /** Call `remove` even if this fails. */
  async create(): Promise<void> {
    const image = join(this.dir, "image");
    mkdirSync(this.mountPoint, { recursive: true });
    await mustExec("mkfs.ext4", ["-q", image, "4G"]);
    this.#device = (await mustExec("losetup", ["--find", "--show", image])).stdout.trim();
    await mustExec("mount", [this.#device, this.mountPoint]);
  }

  /** Empties the page cache of this disk, and of no other. */
  async dropCache(): Promise<void> {
    await mustExec("umount", [this.mountPoint]);
    await mustExec("blockdev", ["--flushbufs", this.#device!]);
    await mustExec("mount", [this.#device!, this.mountPoint]);
  }

  async remove(): Promise<void> {
    if (this.#device !== undefined) {
      await exec("umount", ["--lazy", this.mountPoint]);
      await mustExec("losetup", ["--detach", this.#device]);
    }
    rmSync(this.dir, { recursive: true, force: true });
  }

  #attribute(name: string): string {
    return readFileSync(join("/sys/block", basename(this.#device!), name), "utf8").trim();
  }
}
