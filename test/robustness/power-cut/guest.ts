/**
 * A Linux guest in QEMU, with a shell, a `Disk`, and a way to copy files in and out. It needs no hardware
 * virtualization.
 */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, readFileSync, truncateSync, writeFileSync } from "node:fs";
import { createServer, type Server, type Socket } from "node:net";
import { join } from "node:path";
import { killOnExit, lineSplitter, mustExec } from "../../framework/exec.ts";
import { freePort } from "../../framework/ports.ts";
import { withTimeout } from "../../framework/report.ts";
import type { BootFiles } from "./boot-files.ts";
import { Disk, diskBytes } from "./disk.ts";
import { serveDisk } from "./nbd.ts";

/**
 * Two paths to the same `Disk`. virtio-blk has no FUA, like most SD cards, so the kernel sends flushes
 * instead. QEMU's other controllers turn FUA into a flush themselves, which the kernel's own NBD client does
 * not.
 */
export const devices = { withoutFua: "/dev/vda", withFua: "/dev/nbd0" } as const;

/** Holds a tar archive on its way in or out. */
const transferDevice = "/dev/vdb";
const commandTimeoutMs = 300_000;

/**
 * Kernel options for emulation. Fixed addresses let QEMU reuse translated code, and a busy host must not
 * discredit the fast clock.
 */
const speedOptions = "norandmaps mitigations=off init_on_alloc=0 tsc=reliable no_timer_check nowatchdog";

/** Ports on 127.0.0.1 that lead to the same ports in the guest. */
interface Ports {
  readonly client: number;
  readonly peer: number;
}

interface GuestParts {
  readonly dir: string;
  readonly disk: Disk;
  readonly ports: Ports;
  readonly qemu: ChildProcess;
  readonly servers: readonly Server[];
  readonly shell: Socket;
  readonly trace: Socket;
}

export class Guest {
  readonly disk: Disk;
  readonly ports: Ports;
  /** Receives what the guest writes to /dev/trace. */
  readonly trace: Socket;
  readonly #parts: GuestParts;
  #onLine: (line: string) => void = () => {};

  private constructor(parts: GuestParts) {
    this.#parts = parts;
    this.disk = parts.disk;
    this.ports = parts.ports;
    this.trace = parts.trace.resume();
    const lines = lineSplitter((line) => this.#onLine(line));
    parts.shell.on("data", lines.push);
  }

  static async boot(files: BootFiles, dir: string): Promise<Guest> {
    mkdirSync(dir, { recursive: true });
    writeFileSync(join(dir, "transfer"), "");
    truncateSync(join(dir, "transfer"), diskBytes);

    const disk = new Disk();
    const diskPort = await freePort();
    const diskServer = await serveDisk(disk, diskPort);
    const channels = ["shell", "trace"].map((name) => createServer().listen(join(dir, name)));
    const connections = Promise.all(channels.map(async (server) => (await once(server, "connection"))[0]));

    const ports = { client: await freePort(), peer: await freePort() };
    const args = qemuArguments(files, diskPort, ports);
    const qemu = spawn("qemu-system-x86_64", args, { cwd: dir, stdio: ["ignore", "ignore", "inherit"] });
    killOnExit(qemu);
    const [shell, trace] = await withTimeout(connections, commandTimeoutMs, "the start of QEMU");

    const guest = new Guest({ dir, disk, ports, qemu, servers: [diskServer, ...channels], shell, trace });
    await guest.run(`nbd-client 127.0.0.1 ${diskPort} ${devices.withFua} -name disk -block-size 512`);
    await guest.run("grep 1 /sys/block/nbd0/queue/fua; grep 0 /sys/block/vda/queue/fua");
    return guest;
  }

  /**
   * Runs a shell script that stops at the first error, and resolves to its output. Calls must not overlap.
   * @throws Error with the output and the kernel's last messages if the script fails.
   */
  async run(script: string): Promise<string> {
    const lines: string[] = [];
    const exited = new Promise<string>((resolve) => {
      this.#onLine = (line) => {
        const status = /^exit status (\d+)$/.exec(line)?.[1];
        if (status === undefined) lines.push(line);
        else resolve(status);
      };
    });
    this.#parts.shell.write(`(set -e; ${script}\n) </dev/null; printf '\\nexit status %d\\n' $?\n`);

    const status = await withTimeout(exited, commandTimeoutMs).catch(() => "unknown, after a timeout");
    const output = lines.join("\n").trim();
    if (status === "0") return output;

    const kernelLog = readFileSync(join(this.#parts.dir, "console"), "utf8").split("\n").slice(-8).join("\n");
    throw new Error(`in the guest, \`${script}\` ended with status ${status}\n${output}\n${kernelLog}`);
  }

  /** Copies the contents of a directory of the host into a directory of the guest. */
  async copyIn(from: string, to: string): Promise<void> {
    // The file must keep its size, which tar would change.
    const { bytes } = await mustExec("tar", ["-cf", "-", "-C", from, "."]);
    writeFileSync(join(this.#parts.dir, "transfer"), bytes, { flag: "r+" });
    await this.run(`mkdir -p ${to}; tar -xf ${transferDevice} -C ${to}`);
  }

  /** Copies the contents of a directory of the guest into a new directory of the host. */
  async copyOut(from: string, to: string): Promise<void> {
    await this.run(`tar -cf ${transferDevice} -C ${from} .`);
    mkdirSync(to, { recursive: true });
    await mustExec("tar", ["-xf", join(this.#parts.dir, "transfer"), "--no-same-owner", "-C", to]);
  }

  stop(): void {
    this.#parts.qemu.kill("SIGKILL");
    for (const server of this.#parts.servers) server.close();
  }
}

function qemuArguments({ kernel, initrd }: BootFiles, diskPort: number, ports: Ports): string[] {
  const forwards = Object.values(ports).map((port) => `hostfwd=tcp:127.0.0.1:${port}-:${port}`);
  return [
    // Nehalem is the oldest CPU on which the binary runs, and has no AVX, which is slow to emulate.
    ...["-accel", "tcg", "-cpu", "Nehalem", "-m", "1024", "-nodefaults", "-display", "none", "-no-reboot"],
    ...["-kernel", kernel, "-initrd", initrd, "-serial", "file:console"],
    ...["-append", `console=ttyS0 quiet panic=-1 ${speedOptions}`],
    ...["-drive", `if=virtio,format=raw,file=nbd://127.0.0.1:${diskPort}/disk`],
    ...["-drive", "if=virtio,format=raw,cache=unsafe,file=transfer"],
    ...[
      "-netdev",
      `user,id=net,ipv6=off,${forwards.join()}`,
      "-device",
      "virtio-net-pci,netdev=net,romfile=",
    ],
    ...["-device", "virtio-serial-pci"],
    ...["-chardev", "socket,id=shell,path=shell", "-device", "virtserialport,chardev=shell,nr=1"],
    ...["-chardev", "socket,id=trace,path=trace", "-device", "virtserialport,chardev=trace,nr=2"],
  ];
}
