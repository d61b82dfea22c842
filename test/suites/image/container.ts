/**
 * Containers without a container engine: `umoci` unpacks an image, `runc` runs it. Each has a network of its own with
 * nothing but a loopback interface, so the ports are always the image's own; whoever asks the server does it from inside.
 */
import { chmodSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type ExecResult, exec, mustExec } from "../../support/exec.ts";
import { eventually } from "../../support/report.ts";

export interface ContainerOptions {
  /** Stands in for the image's command. */
  readonly command?: readonly string[];
  /** Comes on top of the image's environment. */
  readonly environment?: Readonly<Record<string, string>>;
  /** Stands in for the image's user. */
  readonly user?: number;
  /** Paths in the container that get a volume; its files stay for the next container with the same `volumes` folder. */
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

  /** `image` is a folder in OCI's layout and a tag in it: `FOLDER:TAG`. */
  static async unpack(image: string, dir: string): Promise<Bundle> {
    await mustExec("umoci", ["unpack", "--image", image, dir]);
    return new Bundle(dir);
  }

  /** Starts a container whose root cannot be written to. */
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
      // Engines give a new volume the mode that the folder has in the image.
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
  readonly #ended: Promise<ExecResult>;
  #result: ExecResult | undefined;

  constructor(id: string, ended: Promise<ExecResult>) {
    this.#id = id;
    this.#ended = ended;
    void ended.then((result) => {
      this.#result = result;
    });
  }

  /** Runs a program inside, as an engine does for a health check. */
  exec(words: readonly string[]): Promise<ExecResult> {
    return exec("runc", ["exec", this.#id, ...words]);
  }

  /** Waits until `words` end well in the container. Throws with its log if it ends before. */
  async passes(words: readonly string[]): Promise<void> {
    await eventually(`${words.join(" ")} ends well`, async () => {
      if (this.#result) throw new Error(`the container ended:\n${this.#result.stdout}${this.#result.stderr}`);
      return (await this.exec(words)).status === 0;
    });
  }

  /** Sends a signal and waits for the end; its log is in the result. */
  async stop(signal: string): Promise<ExecResult> {
    await mustExec("runc", ["kill", this.#id, signal]);
    return this.#ended;
  }

  /** For the end of a check, however it went. */
  async remove(): Promise<void> {
    await exec("runc", ["delete", "--force", this.#id]);
    await this.#ended;
  }
}
