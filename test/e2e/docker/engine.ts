/** Docker and Podman, through their command lines. */
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import type { Image } from "../../framework/containers/images.ts";
import { Daemon } from "../../framework/daemon.ts";
import { exec, mustExec } from "../../framework/exec.ts";

/** The fields of `docker inspect` that the scenarios read. */
interface Inspection {
  readonly State: { Running: boolean; ExitCode: number; OOMKilled: boolean; Health?: { Status: string } };
  readonly HostConfig: { Memory: number; NanoCpus: number };
  readonly NetworkSettings: { Networks: Record<string, { IPAddress: string }> };
}

export class Engine {
  readonly #command: string;

  private constructor(command: string) {
    this.#command = command;
  }

  static async startDocker(dir: string, images: readonly Image[]): Promise<Engine> {
    const flags = [`--data-root=${join(dir, "docker")}`, "--exec-opt=native.cgroupdriver=cgroupfs"];
    const daemon = new Daemon("dockerd", flags, join(dir, "dockerd.log"));
    const engine = new Engine("docker");
    await eventually("Docker responds", () => engine.run("ps"), { retryOnError: true }).catch((error) => {
      throw new Error(`${error}\n${daemon.logTail()}`);
    });

    for (const { archive } of images) await engine.run(`load --input ${archive}`);
    return engine;
  }

  static async startPodman(dir: string, image: Image): Promise<Engine> {
    mkdirSync("/etc/containers", { recursive: true });
    const storage = `[storage]\ndriver = "overlay"\nrunroot = "/run/podman-storage"\ngraphroot = "${join(dir, "podman")}"\n`;
    writeFileSync("/etc/containers/storage.conf", storage);
    // The host has no systemd, and may lack the capability to raise resource limits.
    const limits = '[containers]\ndefault_ulimits = ["nofile=1024:1024", "nproc=1024:1024"]\n';
    writeFileSync(
      "/etc/containers/containers.conf",
      `${limits}[engine]\ncgroup_manager = "cgroupfs"\nevents_logger = "file"\n`,
    );

    const engine = new Engine("podman");
    await engine.run(`load --input ${image.archive}`);
    return engine;
  }

  /**
   * Runs a command line whose arguments contain no spaces, and returns its trimmed output. Rejects if it
   * fails.
   */
  async run(line: string): Promise<string> {
    const { stdout } = await mustExec(this.#command, line.split(" ").filter(Boolean), { timeoutMs: 120_000 });
    return stdout.trim();
  }

  async inspect(container: string): Promise<Inspection> {
    return JSON.parse(await this.run(`container inspect ${container}`))[0];
  }

  async addressOf(container: string): Promise<string> {
    const { NetworkSettings } = await this.inspect(container);
    return Object.values(NetworkSettings.Networks)[0]?.IPAddress ?? "";
  }

  async logOf(container: string): Promise<string> {
    const { stdout, stderr } = await exec(this.#command, ["logs", container]);
    return stdout + stderr;
  }

  /** Waits for a container to exit, and returns its status. */
  async exitOf(container: string, timeoutMs = 30_000): Promise<number> {
    await eventually(`${container} exits`, async () => !(await this.inspect(container)).State.Running, {
      retryOnError: true,
      timeoutMs,
    });
    return (await this.inspect(container)).State.ExitCode;
  }

  /** The names of all containers, including stopped ones. */
  async containers(): Promise<string[]> {
    return (await this.run("ps --all --format {{.Names}}")).split("\n").filter(Boolean);
  }

  /** Removes all containers, volumes and networks. */
  async clear(): Promise<void> {
    const containers = await this.containers();
    if (containers.length > 0) await this.run(`rm --force ${containers.join(" ")}`);

    const volumes = await this.run("volume ls --quiet");
    if (volumes !== "") await this.run(`volume rm ${volumes.replaceAll("\n", " ")}`);
    await this.run("network prune --force");
  }
}
