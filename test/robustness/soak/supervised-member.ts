/** A member on its own host, with a supervisor that restarts the server whenever it exits, like systemd. */
import { readdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { SmallDisk } from "../../framework/cluster/small-disk.ts";
import type { Host } from "../../framework/hosts/host.ts";

export type Settings = Readonly<Record<string, unknown>>;

/** The paths on a member's host. */
export const onHost = { files: "/home", dataDir: "/var/lib/data" } as const;

const supervisor = `while true; do
  etclite --config-file=${onHost.files}/etcd.yml &
  echo $! > /run/server.pid
  wait $! || true
  rm /run/server.pid
  echo exited >> /var/log/exits.log
  sleep 1
done < /dev/null &>> /var/log/etclite.log &`;

export class SupervisedMember {
  readonly host: Host;
  readonly disk: SmallDisk;
  /** Has the configuration and the certificates. */
  readonly dir: string;
  readonly dataDir: string;

  /** `host` must have a small disk. */
  constructor(host: Host) {
    this.host = host;
    this.disk = host.disk!;
    this.dir = host.path(onHost.files);
    this.dataDir = host.path(onHost.dataDir);
  }

  get name(): string {
    return this.host.name;
  }

  get clientUrl(): string {
    return `https://${this.host.address}:2379`;
  }

  get peerUrl(): string {
    return `https://${this.host.address}:2380`;
  }

  /** Whether the server has ever exited while its host was on. */
  get hasExited(): boolean {
    return this.host.logOf("exits") !== "";
  }

  /** Writes the configuration that the next start uses. */
  configure(settings: Settings): void {
    const lines = Object.entries(settings).map(([key, value]) => `${key}: ${JSON.stringify(value)}\n`);
    writeFileSync(join(this.dir, "etcd.yml"), lines.join(""));
  }

  /** Switches the host on if it is off, and starts the supervisor. */
  async boot(): Promise<void> {
    if (!this.host.isOn) await this.host.switchOn();
    await this.host.must(supervisor);
  }

  /** Signals the server. If the supervisor is about to restart it, the new process gets the signal. */
  async signal(name: "KILL" | "STOP" | "CONT"): Promise<void> {
    await this.host.must(`until kill -${name} $(cat /run/server.pid); do sleep 0.1; done`);
  }

  /** Simulates an empty replacement disk of the same size. The host must be off. */
  eraseDisk(): void {
    const root = this.host.path("/var/lib");
    for (const name of readdirSync(root)) rmSync(join(root, name), { recursive: true });
  }
}
