/**
 * Runs containers without a container engine: `umoci` unpacks an image and `runc` runs it. Each container has
 * a private network with only a loopback interface, so the image's default ports are always free and clients
 * must run inside the container.
 */
import { chmodSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type ExecResult, exec, mustExec } from "../../framework/exec.ts";
import { eventually } from "../../framework/report.ts";

export interface ContainerOptions {
  /** Overrides the image's command. */
  readonly command?: readonly string[];
  /** Added to the image's environment. */
  readonly environment?: Readonly<Record<string, string>>;
  /** Overrides the image's user. */
  readonly user?: number;
  /** Container paths at which a volume is mounted. Volumes persist across containers of the same bundle. */
  readonly mounts: readonly string[];
}

interface RuntimeConfig {
  process: { terminal: boolean; user: { uid: number; gid: number }; args: string[]; env: string[] };
  root: { path: string; readonly?: boolean };
  mounts: { destination: string; type?: string; source?: string; options?: string[] }[];
}

/** An unpacked image, from which one container at a time is started. */
export class Bundle {
  readonly #dir: string;
  readonly #original: string;
  #started = 0;

  private constructor(dir: string) {
    this.#dir = dir;
    this.#original = readFileSync(join(dir, "config.json"), "utf8");
  }

  /** `image` is an OCI layout directory and a tag: `DIR:TAG`. */
  static async unpack(image: string, dir: string): Promise<Bundle> {
    await mustExec("umoci", ["unpack", "--image", image, dir]);
    return new Bundle(dir);
  }

  /** Starts a container with a read-only root file system. */
  async run(options: ContainerOptions): Promise<Container> {
    const config = JSON.parse(this.#original) as RuntimeConfig;
    config.root.readonly = true;
    config.process.terminal = false;
    if (options.command) config.process.args = [...options.command];
    for (const [name, value] of Object.entries(options.environment ?? {}))
      config.process.env.push(`${name}=${value}`);
    if (options.user !== undefined) config.process.user = { uid: options.user, gid: options.user };
    for (const destination of options.mounts) {
      const source = join(this.#dir, "volumes", destination);
      mkdirSync(source, { recursive: true });
      // Container engines give a new volume the mode of the directory in the image.
      chmodSync(source, 0o1777);
      config.mounts.push({ destination, type: "bind", source, options: ["rbind", "rw"] });
    }
    writeFileSync(join(this.#dir, "config.json"), JSON.stringify(config));
    const id = `etclite-${process.pid}-${++this.#started}`;
    return new Container(id, exec("runc", ["run", "--bundle", this.#dir, id], { timeoutMs: 300_000 }));
  }
}

export class Container {
  readonly #id: string;
  readonly #exited: Promise<ExecResult>;
  #result: ExecResult | undefined;

  constructor(id: string, exited: Promise<ExecResult>) {
    this.#id = id;
    this.#exited = exited;
    void exited.then((result) => {
      this.#result = result;
    });
  }

  /** Runs a command in the container, as an engine does for a health check. */
  exec(args: readonly string[]): Promise<ExecResult> {
    return exec("runc", ["exec", this.#id, ...args]);
  }

  /**
   * Retries a command in the container until it succeeds. Throws with the container's log if the container
   * exits first.
   */
  async waitForSuccess(args: readonly string[]): Promise<void> {
    await eventually(`${args.join(" ")} succeeds`, async () => {
      if (this.#result)
        throw new Error(`the container exited:\n${this.#result.stdout}${this.#result.stderr}`);
      return (await this.exec(args)).status === 0;
    });
  }

  /** Sends a signal and waits for the container to exit. The result contains its log. */
  async stop(signal: string): Promise<ExecResult> {
    await mustExec("runc", ["kill", this.#id, signal]);
    return this.#exited;
  }

  /** Force-removes the container, whether or not it is still running. */
  async remove(): Promise<void> {
    await exec("runc", ["delete", "--force", this.#id]);
    await this.#exited;
  }
}
