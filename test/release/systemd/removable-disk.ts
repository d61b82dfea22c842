/** An ext4 disk on a loop device. While it is unplugged, its host lacks the device node. */
import { mkdirSync, openSync, rmSync } from "node:fs";
import { join } from "node:path";
import { mustExec } from "../../framework/exec.ts";
import type { Host } from "./host.ts";

let diskCount = 0;

export class RemovableDisk {
  /** The path on the host. It is outside /dev, for which systemd would wait for udev. */
  readonly node = `/disks/${++diskCount}`;
  readonly mountPoint: string;
  readonly #host: Host;
  #device = "";

  private constructor(host: Host, mountPoint: string) {
    this.#host = host;
    this.mountPoint = mountPoint;
  }

  /** Creates and mounts a disk. With `isInFstab`, the host also mounts it at boot. */
  static async add(host: Host, mountPoint: string, isInFstab = true): Promise<RemovableDisk> {
    const disk = new RemovableDisk(host, mountPoint);
    if (isInFstab)
      host.append("/etc/fstab", `${disk.node} ${mountPoint.replaceAll(" ", "\\040")} ext4 nofail\n`);
    // This is the worst case: without the disk, the service could write to the root file system.
    await host.must(`install -d -o etclite '${mountPoint}'; systemctl daemon-reload`);
    await disk.replace();
    return disk;
  }

  /** Plugs in and mounts an empty disk that belongs to the service's user. */
  async replace(): Promise<void> {
    const image = `${this.#host.root}.disk-${++diskCount}`;
    const ids = await this.#host.must('printf %s "$(id -u etclite):$(id -g etclite)"');
    await mustExec("mkfs.ext4", ["-q", "-E", `root_owner=${ids}`, image, "1G"]);
    this.#device = (await mustExec("losetup", ["--find", "--show", image])).stdout.trim();
    // The kernel defers the detachment until this process has exited.
    openSync(this.#device, "r");
    await mustExec("losetup", ["--detach", this.#device]);
    await this.plug();
  }

  async plug(): Promise<void> {
    mkdirSync(join(this.#host.root, "disks"), { recursive: true });
    await mustExec("cp", ["--archive", this.#device, join(this.#host.root, this.node)]);
    await this.#host.must(`mount ${this.node} '${this.mountPoint}'`);
  }

  /** Removes the disk of a host that is off, or that has unmounted it. */
  unplug(): void {
    rmSync(join(this.#host.root, this.node));
  }

  /** Unmounts the disk as systemd does when a device disappears, and removes it. */
  async pull(): Promise<void> {
    await this.#host.must(`umount --lazy '${this.mountPoint}'`);
    this.unplug();
  }

  /** Resolves with the entries of the root file system below the mount point. */
  async strayFiles(): Promise<string> {
    const dir = join(this.#host.root, this.mountPoint);
    return (await mustExec("find", [dir, "-mindepth", "1"])).stdout;
  }
}
