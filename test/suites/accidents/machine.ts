/**
 * A small machine with one member on it: a network namespace with an address of its own, a disk of its own, and somebody who starts
 * the server again whenever it ends, as systemd does. Linux lets only root make these.
 */
import { mkdirSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { SmallDisk } from "../../support/cluster/small-disk.ts";
import { mustExec } from "../../support/exec.ts";
import { ServerProcess } from "../../support/server-process.ts";

/** Between the end of a server and its next start. */
const restartMs = 1_000;
export const clientPort = 2379;
export const peerPort = 2380;

export type Settings = Readonly<Record<string, unknown>>;

export interface MachineOptions {
  readonly name: string;
  readonly program: string;
  /** Holds the disk, certificates and logs. */
  readonly folder: string;
  readonly bridge: string;
  /** `10.1.2.3`. */
  readonly address: string;
  readonly diskBytes: number;
}

export class Machine {
  readonly name: string;
  readonly folder: string;
  readonly disk: SmallDisk;
  address: string;
  server: ServerProcess | undefined;
  /** How often the server ended while the machine was on. */
  ends = 0;
  readonly #options: MachineOptions;
  readonly #namespace: string;
  readonly #cable: string;
  #configFile = "";
  #isOn = false;

  private constructor(options: MachineOptions, disk: SmallDisk) {
    this.#options = options;
    this.name = options.name;
    this.folder = options.folder;
    this.address = options.address;
    this.disk = disk;
    this.#namespace = `${options.bridge}-${options.name}`;
    this.#cable = `${options.bridge}${options.name}`;
  }

  /** Rejects where the system does not allow it. */
  static async make(options: MachineOptions): Promise<Machine> {
    const disk = await SmallDisk.mount(join(options.folder, "disk"), options.diskBytes);
    const machine = new Machine(options, disk);
    await machine.#connect();
    return machine;
  }

  async #connect(): Promise<void> {
    const { bridge } = this.#options;
    const inside = `${this.#cable}i`;
    await ip("netns", "add", this.#namespace);
    await ip("link", "add", this.#cable, "type", "veth", "peer", "name", inside, "netns", this.#namespace);
    await ip("link", "set", this.#cable, "master", bridge, "up");
    await ip("-n", this.#namespace, "link", "set", "lo", "up");
    await ip("-n", this.#namespace, "link", "set", inside, "up");
    await ip("-n", this.#namespace, "address", "add", `${this.address}/24`, "dev", inside);
  }

  get dataFolder(): string {
    return join(this.folder, "disk", "data");
  }

  get clientUrl(): string {
    return `https://${this.address}:${clientPort}`;
  }

  get peerUrl(): string {
    return `https://${this.address}:${peerPort}`;
  }

  get isServing(): boolean {
    return this.server !== undefined && this.server.exit === undefined;
  }

  /** Writes the configuration that the next start uses. */
  configure(settings: Settings): void {
    mkdirSync(this.folder, { recursive: true });
    this.#configFile = join(this.folder, "etcd.yml");
    const lines = Object.entries(settings).map(([key, value]) => `${key}: ${JSON.stringify(value)}\n`);
    writeFileSync(this.#configFile, lines.join(""));
  }

  switchOn(): void {
    if (this.#isOn) return;
    this.#isOn = true;
    void this.#keepServing();
  }

  /** What was not synced is still there: tests with a disk that forgets are another suite's. */
  async switchOff(): Promise<void> {
    this.#isOn = false;
    await this.server?.kill();
  }

  async #keepServing(): Promise<void> {
    while (this.#isOn) {
      this.server = await ServerProcess.start({
        program: "ip",
        words: ["netns", "exec", this.#namespace, this.#options.program],
        dir: this.folder,
        clientPort,
        peerPort,
        configFile: this.#configFile,
      });
      await this.server.exited;
      if (!this.#isOn) return;
      this.ends++;
      await pause(restartMs);
    }
  }

  async unplug(): Promise<void> {
    await ip("link", "set", this.#cable, "down");
  }

  async plugIn(): Promise<void> {
    await ip("link", "set", this.#cable, "up");
  }

  async move(address: string): Promise<void> {
    const inside = `${this.#cable}i`;
    await ip("-n", this.#namespace, "address", "flush", "dev", inside);
    await ip("-n", this.#namespace, "address", "add", `${address}/24`, "dev", inside);
    this.address = address;
  }

  /** An empty disk of the same size. The machine has to be off. */
  eraseDisk(): void {
    const root = join(this.folder, "disk");
    for (const name of readdirSync(root)) rmSync(join(root, name), { recursive: true });
  }

  async remove(): Promise<void> {
    await this.switchOff();
    await this.disk.unmount().catch(() => {});
    await ip("netns", "delete", this.#namespace);
  }
}

export const ip = (...words: string[]): Promise<unknown> => mustExec("ip", words);

export const pause = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));
