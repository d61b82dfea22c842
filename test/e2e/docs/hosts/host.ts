/** A host with its own network, /etc, /var and home directory, on which the package is installed. */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { copyFileSync, existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type ExecResult, exec, killOnExit, mustExec } from "../../../framework/exec.ts";
import { repository } from "../../../framework/paths.ts";
import { tool } from "../../../framework/tools.ts";

export const configFile = "/etc/etclite/etclite.yml";

const unit = readFileSync(join(repository, "deploy/systemd/etclite.service"), "utf8");
const setting = (name: string): string => new RegExp(`^${name}=(.*)$`, "m").exec(unit)![1]!;

/** Runs the unit's command as its user. As with `Type=notify`, a start returns once the member serves. */
const systemctl = `#!/bin/bash
isRunning() { [ -f /run/pid ] && grep -qs '^State:.[^Z]' /proc/$(cat /run/pid)/status; }
if [ $1 != start ] && isRunning; then kill -$([ $1 = kill ] && echo KILL || echo TERM) $(cat /run/pid); while isRunning; do sleep 0.05; done; fi
case $1 in stop | kill) exit 0; esac
cat /var/log/journal >> /var/log/journal.old 2> /dev/null; : > /var/log/journal
cd ${setting("WorkingDirectory").replace(/^-/, "")}
HOME=$PWD env -u LD_PRELOAD -u FAKETIME_SHARED setpriv --reuid ${setting("User")} --regid ${setting("User")} --init-groups env LD_PRELOAD=$LD_PRELOAD ${setting("ExecStart")} < /dev/null &>> /var/log/journal &
echo $! > /run/pid
[ $2 = --no-block ] || until grep -q 'ready to serve' /var/log/journal; do isRunning || { tail -n 1 /var/log/journal; exit 1; }; sleep 0.05; done
`;

/** Creates the network 10.0.0.0/24, in which this process is 10.0.0.254, and the directory of commands. */
export async function prepareHosts(dir: string, binary: string): Promise<void> {
  mkdirSync(join(dir, "bin"));
  copyFileSync(binary, join(dir, "bin/etclite"));
  copyFileSync(await tool("etcdctl"), join(dir, "bin/etcdctl"));
  writeFileSync(join(dir, "bin/systemctl"), systemctl, { mode: 0o755 });
  await mustExec("sh", [
    "-ec",
    "ip link set lo up; ip link add lan up type bridge; ip address add 10.0.0.254/24 dev lan",
  ]);
}

let hostCount = 0;

export class Host {
  readonly address: string;
  /** The working directory of commands. */
  readonly home: string;
  /** In the syntax of libfaketime; undefined for the right time. It applies to processes that start later. */
  clock: string | undefined;
  readonly #dir: string;
  readonly #holder: ChildProcess;

  private constructor(dir: string, address: string, holder: ChildProcess) {
    [this.#dir, this.home, this.address, this.#holder] = [dir, join(dir, "home"), address, holder];
  }

  /** `share` becomes /mnt. */
  static async create(suiteDir: string, share: string, number: number): Promise<Host> {
    const dir = join(suiteDir, `host-${++hostCount}`);
    for (const name of ["home", "etc", "work", "log"]) mkdirSync(join(dir, name), { recursive: true });
    const holder = spawn("unshare", ["--net", "--mount", "sh", "-c", "echo; exec sleep infinity"]);
    killOnExit(holder);
    await once(holder.stdout, "data");
    const host = new Host(dir, `10.0.0.${number}`, holder);
    // A fixed hardware address keeps the ARP entries of a replaced host valid.
    await mustExec("sh", [
      "-ec",
      `ip link add v${holder.pid} up master lan type veth peer name eth0 address 2:0:0:0:0:${number} netns ${holder.pid}`,
    ]);
    await host.must(`ip link set lo up; ip link set eth0 up; ip address add ${host.address}/24 dev eth0
      mount -t overlay -o lowerdir=/etc,upperdir=${dir}/etc,workdir=${dir}/work overlay /etc
      mount -t tmpfs -o size=256m,mode=755 disk /var/lib; mount -t tmpfs run /run; mount -t tmpfs shm /dev/shm
      mount --bind ${dir}/log /var/log; mount --bind ${share} /mnt; mount --bind ${suiteDir}/bin /usr/local/bin
      id etclite || useradd --system --home-dir /var/lib/etclite etclite
      rm -rf /etc/etclite; mkdir /etc/etclite; install -d -o etclite -m 700 /var/lib/etclite /var/log/etclite`);
    return host;
  }

  run(script: string, input = ""): Promise<ExecResult> {
    const clock =
      this.clock === undefined
        ? ""
        : `export LD_PRELOAD=$(echo /usr/lib/*/faketime/libfaketimeMT.so.1) FAKETIME='${this.clock}' DONT_FAKE_MONOTONIC=1\n`;
    const env = { PATH: "/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", HOME: this.home };
    const args = ["-t", String(this.#holder.pid), "--net", "--mount", "bash", "-ec", `cd\n${clock}${script}`];
    return exec("nsenter", args, { env, input, timeoutMs: 120_000 });
  }

  /** Resolves with the standard output. */
  async must(script: string, input?: string): Promise<string> {
    const { status, stdout, stderr } = await this.run(script, input);
    if (status !== 0)
      throw new Error(`${this.address}: ${script}\n${(stdout + stderr).slice(-2000)}\nfiles: ${this.#dir}`);
    return stdout;
  }

  /** The server log since the last start. */
  get log(): string {
    const file = join(this.#dir, "log/journal");
    return existsSync(file) ? readFileSync(file, "utf8") : "";
  }

  async [Symbol.asyncDispose](): Promise<void> {
    if (this.#holder.killed) return;
    await this.run("systemctl kill etclite; ip link delete eth0");
    this.#holder.kill("SIGKILL");
  }
}
