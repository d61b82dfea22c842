/** A host with its own network, processes, name and disk, which can be switched off and on. */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { appendFileSync, existsSync, linkSync, mkdirSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { type ExecResult, exec, killOnExit, mustExec } from "../../../framework/exec.ts";
import { repository } from "../../../framework/paths.ts";

/** The suite's own address in the hosts' network. */
export const suiteAddress = "10.0.0.254";

/** The directories that a host keeps while it is off. /etc is an overlay, and persists too. */
const ownDirs = ["/var/lib", "/var/log", "/usr/local/bin", "/home"];

export interface Commands {
  /** Its files are installed in /usr/local/bin. */
  readonly commandsDir: string;
  /** Has the binaries of Kubernetes, and becomes /usr/local/sbin. */
  readonly kubernetesDir: string;
}

const shell = (script: string): Promise<unknown> => mustExec("sh", ["-ec", script]);

export const createNetwork = (): Promise<unknown> =>
  shell(`ip link add lan address 2:0:0:0:1:0 up type bridge; ip address add ${suiteAddress}/24 dev lan`);

export class Host {
  readonly name: string;
  readonly address: string;
  readonly #number: number;
  readonly #dir: string;
  readonly #kubernetesDir: string;
  /** The `unshare` process that holds the namespaces. Undefined while the host is off. */
  #holder: ChildProcess | undefined;

  private constructor(parentDir: string, number: number, kubernetesDir: string) {
    this.name = `host${number}`;
    this.address = `10.0.0.${number}`;
    this.#number = number;
    this.#dir = join(parentDir, this.name);
    this.#kubernetesDir = kubernetesDir;
  }

  /** Starts a host at 10.0.0.`number`, with etclite installed as by its package. */
  static async create(parentDir: string, number: number, commands: Commands): Promise<Host> {
    const host = new Host(parentDir, number, commands.kubernetesDir);
    for (const dir of [...ownDirs, "/etc", "/overlay-work"]) mkdirSync(host.path(dir), { recursive: true });
    for (const name of readdirSync(commands.commandsDir))
      linkSync(join(commands.commandsDir, name), host.path(`/usr/local/bin/${name}`));

    await host.switchOn();
    await host.must(`id etclite || useradd --system --home-dir /var/lib/etclite etclite
      rm -rf /etc/etclite /etc/k0s /etc/systemd/system/k0s*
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
    await shell(`ip link add ${this.name} up master lan type veth peer name ${peer}`);

    const overlay = `lowerdir=/etc,upperdir=${this.path("/etc")},workdir=${this.path("/overlay-work")}`;
    const binds = ownDirs.map((dir) => `mount --bind ${this.path(dir)} ${dir}`);
    await this.must(`hostname ${this.name}
      ip link set lo up
      ip link set eth0 up
      ip address add ${this.address}/24 dev eth0
      ip route add default via ${suiteAddress}
      mount -t overlay -o ${overlay} overlay /etc
      mount --bind ${this.#kubernetesDir} /usr/local/sbin
      mount -t tmpfs -o mode=755 run /run
      mkdir -p /run/systemd/system
      ${binds.join("\n")}`);
  }

  /** Cuts the link before it kills the processes, so that no peer sees a connection close. */
  async switchOff(): Promise<void> {
    const holder = this.#holder;
    if (holder === undefined) return;
    this.#holder = undefined;

    await shell(`ip link set ${this.name} down`);
    const exited = once(holder, "exit");
    const firstPid = readFileSync(`/proc/${holder.pid}/task/${holder.pid}/children`, "utf8");
    process.kill(Number.parseInt(firstPid, 10), "SIGKILL");
    await exited;

    // The kernel may have removed the link with the namespace.
    await exec("ip", ["link", "delete", this.name]);
  }

  /** Runs a script as root in /home. It ends at the first command that fails. */
  run(script: string, input = ""): Promise<ExecResult> {
    const pid = this.#holder?.pid;
    if (pid === undefined) throw new Error(`${this.name} is off`);

    const namespaces = ["--net", "--mount", "--uts", "--ipc", `--pid=/proc/${pid}/ns/pid_for_children`];
    const env = { PATH: "/usr/local/bin:/usr/local/sbin:/usr/sbin:/usr/bin:/sbin:/bin", HOME: "/home" };
    // `timeout` also ends the loops in which the guide waits, which would keep the output open.
    const command = ["timeout", "--foreground", "300", "bash", "-ec", `cd\n${script}`];
    const args = [`--target=${pid}`, ...namespaces, ...command];
    return exec("nsenter", args, { env, input, timeoutMs: 330_000 });
  }

  /** Like `run`, but resolves with the standard output, rejects if the script fails, and keeps a log. */
  async must(script: string, input?: string): Promise<string> {
    const { status, stdout, stderr } = await this.run(script, input);
    appendFileSync(join(this.#dir, "commands.log"), `$ ${script.trim()}\n${stdout}${stderr}\n`);
    if (status === 0) return stdout;
    throw new Error(`${this.name}: status ${status} from\n${script}\n${(stdout + stderr).slice(-2000)}`);
  }

  /** The output of k0s and its components, from all starts. */
  get log(): string {
    const file = this.path("/var/log/k0scontroller.log");
    return existsSync(file) ? readFileSync(file, "utf8") : "";
  }
}
