/** A fresh Debian in a folder, for programs that think they have the machine to themselves. */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdirSync, readFileSync, renameSync } from "node:fs";
import { join } from "node:path";
import { type ExecResult, exec, mustExec, tie } from "./exec.ts";
import { toolsDir } from "./paths.ts";

const release = "trixie";
const environment = {
  HOME: "/root",
  PATH: "/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
  DEBIAN_FRONTEND: "noninteractive",
};

export class Debian {
  readonly root: string;

  private constructor(root: string) {
    this.root = root;
  }

  /** Copies the smallest Debian into a new folder `root`. It is downloaded the first time only. */
  static async make(root: string): Promise<Debian> {
    const kept = join(toolsDir, `debian-${release}`);
    if (!existsSync(kept)) {
      console.error("downloading a Debian");
      mkdirSync(toolsDir, { recursive: true });
      const part = `${kept}.${process.pid}`;
      await mustExec("debootstrap", ["--variant=minbase", release, part], { timeoutMs: 1_800_000 });
      renameSync(part, kept);
    }
    await mustExec("cp", ["-a", "--reflink=auto", kept, root]);
    return new Debian(root);
  }

  /** `variables` come on top of a few that every machine has. What the program leaves running ends with it. */
  run(words: readonly string[], variables: NodeJS.ProcessEnv = {}): Promise<ExecResult> {
    const env = { ...environment, ...variables };
    return exec("unshare", this.#arguments(words), { env, timeoutMs: 600_000 });
  }

  /** Starts a program that goes on until `stop`. */
  start(words: readonly string[]): ChildProcess {
    const child = spawn("unshare", this.#arguments(words), { env: environment, stdio: "ignore" });
    tie(child);
    return child;
  }

  /** Sends SIGTERM to what `start` has started, and waits for its end. */
  async stop(child: ChildProcess): Promise<void> {
    if (child.exitCode !== null) return;
    const ended = once(child, "exit");
    // `unshare` itself does not hand signals on.
    const inner = readFileSync(`/proc/${child.pid}/task/${child.pid}/children`, "utf8");
    process.kill(Number(inner), "SIGTERM");
    await ended;
  }

  /** With processes and mounts of its own, which end with it. */
  #arguments(words: readonly string[]): string[] {
    const own = ["--pid", "--fork", "--kill-child", "--mount", `--mount-proc=${join(this.root, "proc")}`];
    return [...own, "chroot", this.root, ...words];
  }

  /** As `run`, but anything other than status 0 is an error. Resolves to what the program printed. */
  async must(words: readonly string[]): Promise<string> {
    const { status, stdout, stderr } = await this.run(words);
    if (status !== 0) throw new Error(`${words.join(" ")} ended with status ${status}\n${stderr}${stdout}`);
    return stdout;
  }
}
