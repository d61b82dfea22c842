/**
 * A host with its own network, processes, name, clock and disk, on which etclite is installed as by its
 * package. It needs root on Linux, and the network of network.ts.
 */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import {
  appendFileSync,
  chmodSync,
  copyFileSync,
  existsSync,
  linkSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
} from "node:fs";
import { join } from "node:path";
import { SmallDisk } from "../cluster/small-disk.ts";
import { type ExecResult, exec, killOnExit } from "../exec.ts";
import { repository } from "../paths.ts";
import { bridge, ip, suiteAddress } from "./network.ts";

export const configFile = "/etc/etclite/etclite.yml";

/** The directories that a host keeps while it is off. /etc is an overlay, and persists too. */
const ownDirs = ["/var/lib", "/var/log", "/usr/local/bin", "/home"];

export interface HostOptions {
  /** Receives the host's own directory. */
  readonly parentDir: string;
  /** From `createCommandsDir`. Its files are installed in /usr/local/bin. */
  readonly commandsDir: string;
  /** Directories of the suite, by the existing path at which the host sees each. */
  readonly mounts?: Readonly<Record<string, string>>;
  /** The size of /var/lib. Default: it shares the suite's disk. */
  readonly diskBytes?: number;
  /** The time limit of a script. Default: 120 s. */
  readonly scriptSecondsMax?: number;
}

/** Returns a new directory in `parentDir` with `systemctl`, and a copy of each of `programs` by its name. */
export function createCommandsDir(parentDir: string, programs: Readonly<Record<string, string>>): string {
  const dir = join(parentDir, "commands");
  mkdirSync(dir);

  const systemctl = join(import.meta.dirname, "systemctl.sh");
  for (const [name, path] of Object.entries({ systemctl, ...programs })) copyFileSync(path, join(dir, name));
  return dir;
}

export class Host {
  readonly name: string;
  /** In the syntax of libfaketime; undefined for the right time. It applies to processes that start later. */
  clock: string | undefined;
  /** The address that the host takes when it is switched on. */
  address: string;
  /** /var/lib, if the host has `diskBytes`. Its owner must unmount it after the host's last use. */
  disk: SmallDisk | undefined;
  readonly #number: number;
  readonly #dir: string;
  readonly #options: HostOptions;
  /** The `unshare` process that holds the namespaces. Undefined while the host is off. */
  #holder: ChildProcess | undefined;

  private constructor(number: number, options: HostOptions) {
    this.name = `host${number}`;
    this.address = `10.0.0.${number}`;
    this.#number = number;
    this.#options = options;
    // A replacement has the number of an earlier host, but none of its files.
    mkdirSync(options.parentDir, { recursive: true });
    this.#dir = mkdtempSync(join(options.parentDir, `${this.name}-`));
  }

  /** Starts a host at 10.0.0.`number`, which is below 100. No other host with that number may be on. */
  static async create(number: number, options: HostOptions): Promise<Host> {
    const host = new Host(number, options);
    for (const dir of [...ownDirs, "/etc", "/overlay-work"]) mkdirSync(host.path(dir), { recursive: true });
    for (const name of readdirSync(options.commandsDir))
      linkSync(join(options.commandsDir, name), host.path(`/usr/local/bin/${name}`));

    if (options.diskBytes !== undefined) {
      host.disk = await SmallDisk.mount(host.path("/var/lib"), options.diskBytes);
      chmodSync(host.path("/var/lib"), 0o755);
    }

    await host.switchOn();
    await host.must(`id etclite || useradd --system --home-dir /var/lib/etclite etclite
      rm -rf /etc/etclite /etc/systemd/system/etclite.*
      mkdir -p /etc/etclite /etc/systemd/system
      install -d -o etclite -m 700 /var/lib/etclite /var/log/etclite`);
    const unit = readFileSync(join(repository, "deploy/systemd/etclite.service"), "utf8");
    await host.must("cat > /etc/systemd/system/etclite.service", unit);
    return host;
  }

  /** Returns the path by which the suite reaches a file in one of the host's own directories. */
  path(onHost: string): string {
    return join(this.#dir, onHost);
  }

  /** Like `path`, for a file in the working directory of commands. */
  homePath(name: string): string {
    return join(this.path("/home"), name);
  }

  get isOn(): boolean {
    return this.#holder !== undefined;
  }

  /** Starts no service. */
  async switchOn(): Promise<void> {
    const namespaces = ["--net", "--mount", "--uts", "--ipc", "--pid", "--kill-child", "--mount-proc"];
    // This shell is process 1, and reaps orphans.
    const holder = spawn("unshare", [...namespaces, "bash", "-c", "echo; sleep infinity; exit"]);
    killOnExit(holder);
    await once(holder.stdout, "data");
    this.#holder = holder;

    // A fixed hardware address keeps the other hosts' ARP entries valid.
    const peer = `eth0 address 2:0:0:0:0:${this.#number} netns ${holder.pid}`;
    await ip(`link add ${this.name} up master ${bridge} type veth peer name ${peer}`);

    const overlay = `lowerdir=/etc,upperdir=${this.path("/etc")},workdir=${this.path("/overlay-work")}`;
    // The host's own directories come last, because they may hide the sources of the others.
    const mounts = [
      ...Object.entries(this.#options.mounts ?? {}),
      ...ownDirs.map((dir) => [dir, this.path(dir)]),
    ];
    await this.must(`hostname ${this.name}
      ip link set lo up
      ip link set eth0 up
      ip address add ${this.address}/24 dev eth0
      ip route add default via ${suiteAddress}
      mount -t overlay -o ${overlay} overlay /etc
      mount -t tmpfs shm /dev/shm
      mount -t tmpfs -o mode=755 run /run
      mkdir -p /run/systemd/system
      ${mounts.map(([target, source]) => `mount --bind ${source} ${target}`).join("\n")}`);
  }

  /**
   * Cuts the link before it kills the processes, so that no peer sees a connection close. Unsynced writes
   * survive; the suites `power` and `power-cut` test their loss.
   */
  async switchOff(): Promise<void> {
    const holder = this.#holder;
    if (holder === undefined) return;
    this.#holder = undefined;

    await this.unplug();
    const exited = once(holder, "exit");
    const firstPid = readFileSync(`/proc/${holder.pid}/task/${holder.pid}/children`, "utf8");
    process.kill(Number.parseInt(firstPid, 10), "SIGKILL");
    await exited;

    // The kernel may have removed the link with the namespace.
    await exec("ip", ["link", "delete", this.name]);
  }

  async unplug(): Promise<void> {
    await ip(`link set ${this.name} down`);
  }

  async plugIn(): Promise<void> {
    await ip(`link set ${this.name} up`);
  }

  /** Runs a script as root in /home. It ends at the first command that fails. */
  run(script: string, input = ""): Promise<ExecResult> {
    const pid = this.#holder?.pid;
    if (pid === undefined) throw new Error(`${this.name} is off`);

    const namespaces = ["--net", "--mount", "--uts", "--ipc", `--pid=/proc/${pid}/ns/pid_for_children`];
    const env = { PATH: "/usr/local/bin:/usr/local/sbin:/usr/sbin:/usr/bin:/sbin:/bin", HOME: "/home" };
    const clock =
      this.clock === undefined
        ? ""
        : `export LD_PRELOAD=$(echo /usr/lib/*/faketime/libfaketimeMT.so.1) FAKETIME='${this.clock}' DONT_FAKE_MONOTONIC=1\n`;

    // `timeout` also ends the loops in which a guide waits, which would keep the output open.
    const seconds = this.#options.scriptSecondsMax ?? 120;
    const command = ["timeout", "--foreground", String(seconds), "bash", "-ec", `cd\n${clock}${script}`];
    const args = [`--target=${pid}`, ...namespaces, ...command];
    return exec("nsenter", args, { env, input, timeoutMs: (seconds + 30) * 1000 });
  }

  /** Like `run`, but resolves with the standard output, rejects if the script fails, and keeps a log. */
  async must(script: string, input?: string): Promise<string> {
    const { status, stdout, stderr } = await this.run(script, input);
    appendFileSync(join(this.#dir, "commands.log"), `$ ${script.trim()}\n${stdout}${stderr}\n`);
    if (status === 0) return stdout;

    const output = (stdout + stderr).slice(-2000);
    throw new Error(`${this.name}: status ${status} from\n${script}\n${output}\nfiles: ${this.#dir}`);
  }

  /** The output of a service, from all its starts. */
  logOf(unit: string): string {
    return this.#logFile(`${unit}.log`).toString();
  }

  /** The server's log since `systemctl` last started it. */
  get log(): string {
    const offset = Number(this.#logFile("etclite.offset").toString());
    return this.#logFile("etclite.log").subarray(offset).toString();
  }

  #logFile(name: string): Buffer {
    const file = this.path(`/var/log/${name}`);
    return existsSync(file) ? readFileSync(file) : Buffer.alloc(0);
  }
}
