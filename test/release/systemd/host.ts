/** A Debian host in systemd-nspawn, on which the package is installed. */
import assert from "node:assert/strict";
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { appendFileSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { despiteErrors, eventually } from "../../../src/lib/testing/eventually.ts";
import { type ExecResult, exec, mustExec } from "../../framework/exec.ts";
import { withTimeout } from "../../framework/report.ts";
import type { Lab } from "./lab.ts";

export const configFile = "/etc/etclite/etclite.yml";

export interface HostOptions {
  /** An address in 10.0.0.0/24. Without one, the host has only a loopback interface. */
  readonly address?: string;
  /** A directory that appears at /mnt/backups. */
  readonly share?: string;
}

/**
 * Far above the 20 s for which a member may delay a start, and below systemd's timeouts, which must not be
 * what ends a wait.
 */
const commandTimeoutMs = 75_000;

let hostCount = 0;

export class Host {
  /** The root directory. It lacks the mounts that the host has made. */
  readonly root: string;
  readonly #name = `host-${++hostCount}`;
  readonly #lab: Lab;
  readonly #options: HostOptions;
  #container: ChildProcess | undefined;
  #initPid = 0;

  private constructor(lab: Lab, options: HostOptions) {
    this.#lab = lab;
    this.#options = options;
    this.root = join(lab.dir, this.#name, "root");
  }

  static async create(lab: Lab, options: HostOptions = {}): Promise<Host> {
    const host = new Host(lab, options);
    await host.#createRoot();
    await host.#createNetwork();
    await host.boot();
    await host.install();
    return host;
  }

  async #createRoot(): Promise<void> {
    const [upper, work] = [`${this.root}.upper`, `${this.root}.work`];
    for (const dir of [this.root, upper, work]) mkdirSync(dir, { recursive: true });
    const layers = `lowerdir=${this.#lab.image},upperdir=${upper},workdir=${work}`;
    await mustExec("mount", ["-t", "overlay", "-o", layers, "root", this.root]);
    this.write("/etc/hosts", `127.0.0.1 localhost ${this.#name}\n`);
  }

  async #createNetwork(): Promise<void> {
    const [name, { address }] = [this.#name, this.#options];
    const commands = [`ip netns add ${name}`, `ip -n ${name} link set lo up`];
    if (address !== undefined) {
      commands.push(
        `ip link add ${name} up master lan type veth peer name eth0 netns ${name}`,
        `ip -n ${name} address add ${address}/24 dev eth0`,
        `ip -n ${name} link set eth0 up`,
      );
    }
    await mustExec("sh", ["-ec", commands.join("\n")]);
  }

  /** Resolves when systemd has no jobs left. */
  async boot(): Promise<void> {
    // A cgroup that an earlier boot has used has children, and so accepts no process.
    const cgroup = join(this.#lab.cgroup, `${this.#name}-${Date.now()}`);
    mkdirSync(cgroup);
    const { share } = this.#options;
    const flags = [
      `--directory=${this.root}`,
      `--machine=${this.#name}`,
      `--network-namespace-path=/run/netns/${this.#name}`,
      `--bind-ro=${this.#lab.deb}:/etclite.deb`,
      `--bind-ro=${this.#lab.releasedDeb}:/etclite_0.5.0_amd64.deb`,
      ...(share === undefined ? [] : [`--bind=${share}:/mnt/backups`]),
      ...["--boot", "--quiet", "--register=no", "--keep-unit", "--console=passive"],
      ...["--link-journal=no", "--resolv-conf=off"],
    ];
    const script = 'echo $$ > "$0/cgroup.procs" && exec systemd-nspawn "$@"';
    const env = { ...process.env, SYSTEMD_NSPAWN_UNIFIED_HIERARCHY: "1" };
    const container = spawn("sh", ["-c", script, cgroup, ...flags], {
      env,
      stdio: ["ignore", "ignore", "pipe"],
    });
    this.#container = container;
    let errors = "";
    container.stderr.on("data", (chunk) => {
      errors += chunk;
    });

    await eventually(
      "systemd runs",
      async () => {
        if (container.exitCode !== null) throw new Error(`systemd-nspawn has exited: ${errors}`);
        this.#initPid = Number(readFileSync(`/proc/${container.pid}/task/${container.pid}/children`, "utf8"));
        const isInit = readFileSync(`/proc/${this.#initPid}/comm`, "utf8") === "systemd\n";
        return isInit && (await this.succeeds("systemctl is-active basic.target"));
      },
      despiteErrors,
    );
    // A disk that is missing makes the system "degraded".
    const { stdout } = await this.run("systemctl is-system-running --wait");
    assert.match(stdout, /^(running|degraded)\n/, "the boot has not completed");
  }

  /** Shuts down in order, and fails if that takes as long as the unit's stop timeout. */
  async shutDown(): Promise<void> {
    const exited = once(this.#container!, "exit");
    await this.run("systemctl poweroff");
    await withTimeout(exited, 14_000, "the shutdown");
    this.#container = undefined;
  }

  async reboot(whileOff?: () => unknown): Promise<void> {
    await this.shutDown();
    await whileOff?.();
    await this.boot();
  }

  /** Installs the package, or upgrades it to itself. */
  async install(): Promise<void> {
    await this.must("dpkg --install /etclite.deb");
  }

  /** Runs a script as root. */
  run(script: string, input = ""): Promise<ExecResult> {
    const env = { PATH: "/usr/sbin:/usr/bin:/sbin:/bin" };
    const args = ["--target", `${this.#initPid}`, "--all", "bash", "-ec", `export HOME=~; cd\n${script}`];
    return exec("nsenter", args, { env, input, timeoutMs: commandTimeoutMs });
  }

  /** Resolves with the standard output. */
  async must(script: string, input?: string): Promise<string> {
    const { status, stdout, stderr, timedOut } = await this.run(script, input);
    if (status === 0) return stdout;
    throw new Error(`${timedOut ? "timed out" : "failed"}: ${script}\n${(stdout + stderr).slice(-2000)}`);
  }

  async succeeds(script: string): Promise<boolean> {
    return (await this.run(script)).status === 0;
  }

  /** Repeats a script until it succeeds, and its output matches `pattern`. */
  async eventually(script: string, pattern = /(?:)/): Promise<void> {
    // The pause leaves CPU time to the other hosts.
    const attempt = async () => pattern.test(await this.must(`sleep 0.5; ${script}`));
    await eventually(`\`${script}\` prints ${pattern}`, attempt, despiteErrors);
  }

  write(path: string, text: string): void {
    mkdirSync(dirname(join(this.root, path)), { recursive: true });
    writeFileSync(join(this.root, path), text);
  }

  append(path: string, text: string): void {
    appendFileSync(join(this.root, path), text);
  }

  /** Replaces the suite's own drop-in. */
  async override(...settings: string[]): Promise<void> {
    this.write(
      "/etc/systemd/system/etclite.service.d/override.conf",
      ["[Service]", ...settings, ""].join("\n"),
    );
    await this.must("systemctl daemon-reload");
  }

  /** A property from `systemctl show`. */
  async property(name: string, unit = "etclite"): Promise<string> {
    return (await this.must(`systemctl show --property ${name} --value ${unit}`)).trim();
  }

  /** Adds the end of the service's journal to the error of `body`. */
  async explainFailure(body: () => Promise<void>): Promise<void> {
    try {
      await body();
    } catch (error) {
      const { stdout } = await this.run("journalctl --unit etclite --output cat --lines 12 | cut -c -400");
      throw new Error(`${(error as Error).stack}\njournal:\n${stdout}`);
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    if (this.#container?.exitCode === null) {
      const exited = once(this.#container, "exit");
      process.kill(this.#initPid, "SIGKILL");
      await exited;
    }
    await mustExec("umount", ["--lazy", this.root]);
    rmSync(`${this.root}.upper`, { recursive: true });
  }
}
