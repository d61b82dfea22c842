/** A fresh Debian chroot, for software that expects to own the host. */
import { existsSync, mkdirSync, renameSync } from "node:fs";
import { join } from "node:path";
import { type ExecResult, exec, mustExec } from "./exec.ts";
import { toolsDir } from "./paths.ts";

const release = "trixie";
const environment = {
  HOME: "/root",
  PATH: "/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
  DEBIAN_FRONTEND: "noninteractive",
};

/**
 * Resolves with the root directory of a minimal Debian that also has `packages`. It is cached, and must not
 * be changed.
 */
export async function debianImage(packages: readonly string[] = []): Promise<string> {
  const cached = join(toolsDir, ["debian", release, ...packages].join("-"));
  if (existsSync(cached)) return cached;

  console.error("downloading Debian");
  mkdirSync(toolsDir, { recursive: true });
  const part = `${cached}.${process.pid}`;
  const include = packages.length > 0 ? [`--include=${packages.join()}`] : [];
  await mustExec("debootstrap", ["--variant=minbase", ...include, release, part], { timeoutMs: 1_800_000 });
  renameSync(part, cached);
  return cached;
}

export class Debian {
  readonly root: string;

  private constructor(root: string) {
    this.root = root;
  }

  /** Copies a minimal Debian into the new directory `root`. The download is cached. */
  static async create(root: string, packages: readonly string[] = []): Promise<Debian> {
    await mustExec("cp", ["-a", "--reflink=auto", await debianImage(packages), root]);
    return new Debian(root);
  }

  /**
   * Runs a command with `variables` added to a minimal environment. Its child processes are killed when it
   * exits.
   */
  run(args: readonly string[], variables: NodeJS.ProcessEnv = {}): Promise<ExecResult> {
    const env = { ...environment, ...variables };
    const proc = join(this.root, "proc");
    const namespaces = ["--pid", "--fork", "--kill-child", "--mount", `--mount-proc=${proc}`];
    return exec("unshare", [...namespaces, "chroot", this.root, ...args], { env, timeoutMs: 600_000 });
  }

  /** Like `run`, but resolves to stdout and rejects on a non-zero exit status. */
  async must(args: readonly string[]): Promise<string> {
    const { status, stdout, stderr } = await this.run(args);
    if (status !== 0) throw new Error(`${args.join(" ")} exited with status ${status}\n${stderr}${stdout}`);
    return stdout;
  }
}
