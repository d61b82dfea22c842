/** A cluster of server processes, each started from a YAML configuration file as in production. */
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { freePort } from "../ports.ts";
import { eventually } from "../report.ts";
import { ServerProcess } from "../server-process.ts";
import { type MemberInfo, memberList, status } from "./calls.ts";
import type { PeerNetwork } from "./peer-network.ts";
import { SmallDisk } from "./small-disk.ts";

export type Settings = Readonly<Record<string, string | number | boolean>>;

export interface ClusterOptions {
  readonly binary: string;
  /** Parent of the members' directories. */
  readonly dir: string;
  readonly size: number;
  /** If set, peer traffic is routed through this network. */
  readonly network?: PeerNetwork;
  /** Additional keys for the YAML files. */
  readonly settings?: Settings;
  /** Returns further keys for one member. */
  readonly settingsFor?: ((name: string) => Promise<Settings>) | undefined;
  /** Alternative binaries by member name. Members are named `n1`, `n2` and so on. */
  readonly binaryOverrides?: ReadonlyMap<string, string>;
  /** Gives each member that runs the default binary a dedicated file system of this size. Requires root. */
  readonly diskBytes?: number | undefined;
}

export interface MemberAddress {
  readonly name: string;
  readonly clientPort: number;
  /** The port on which the member listens for peers. */
  readonly peerPort: number;
  /** The advertised peer port: the proxy's port, or `peerPort` if there is no proxy. */
  readonly advertisedPort: number;
}

export class ClusterMember {
  address: MemberAddress;
  /** The binary that the next start runs. */
  binary: string;
  readonly #dir: string;
  server: ServerProcess | undefined;
  isPaused = false;
  /** The dedicated file system for the member's data, if any. */
  readonly disk: SmallDisk | undefined;

  constructor(binary: string, dir: string, address: MemberAddress, disk?: SmallDisk) {
    this.binary = binary;
    this.#dir = dir;
    this.address = address;
    this.disk = disk;
  }

  get name(): string {
    return this.address.name;
  }

  get url(): string {
    return `http://127.0.0.1:${this.address.clientPort}`;
  }

  get peerUrl(): string {
    return `http://127.0.0.1:${this.address.advertisedPort}`;
  }

  /** The member's `--data-dir`. */
  get dataDir(): string {
    return join(this.#dir, "data");
  }

  get isUp(): boolean {
    return this.server !== undefined && this.server.exit === undefined;
  }

  get isServing(): boolean {
    return this.isUp && !this.isPaused;
  }

  /** Starts the process. As in etcd, `initialCluster` only matters on the first start. */
  async start(initialCluster: string, state: "new" | "existing", settings: Settings = {}): Promise<void> {
    mkdirSync(this.#dir, { recursive: true });
    const configFile = join(this.#dir, "etcd.yml");
    const values = {
      name: this.name,
      "data-dir": this.dataDir,
      "listen-client-urls": this.url,
      "advertise-client-urls": this.url,
      "listen-peer-urls": `http://127.0.0.1:${this.address.peerPort}`,
      "initial-advertise-peer-urls": this.peerUrl,
      "initial-cluster": initialCluster,
      "initial-cluster-token": "process-cluster",
      "initial-cluster-state": state,
      ...settings,
    };
    const lines = Object.entries(values).map(([key, value]) => `${key}: ${JSON.stringify(value)}\n`);
    writeFileSync(configFile, lines.join(""));
    const { clientPort, peerPort } = this.address;
    const options = { binary: this.binary, dir: this.#dir, clientPort, peerPort, configFile };
    this.isPaused = false;
    this.server = await ServerProcess.start(options);
  }

  /** Sends SIGKILL and waits for the process to exit. */
  async kill(): Promise<void> {
    this.isPaused = false;
    await this.server?.kill();
  }

  pause(): void {
    this.isPaused = true;
    this.server?.signal("SIGSTOP");
  }

  resume(): void {
    this.isPaused = false;
    this.server?.signal("SIGCONT");
  }
}

export class ProcessCluster {
  readonly members: ClusterMember[] = [];
  readonly #options: ClusterOptions;
  #createdCount = 0;

  private constructor(options: ClusterOptions) {
    this.#options = options;
  }

  /** Starts a cluster and waits until all its members are healthy. */
  static async start(options: ClusterOptions): Promise<ProcessCluster> {
    const cluster = new ProcessCluster(options);
    for (let i = 0; i < options.size; i++) cluster.members.push(await cluster.newMember());
    await Promise.all(cluster.members.map((member) => cluster.startMember(member)));
    await cluster.ready();
    // On a shared log, a member may become healthy before it has heard of the others.
    const areListed = async () => options.size === 0 || (await cluster.learnIds()).length >= options.size;
    await eventually("all members are listed", areListed);
    return cluster;
  }

  /** Creates a member without starting it or adding it to the cluster. */
  async newMember(): Promise<ClusterMember> {
    const { dir, network, diskBytes } = this.#options;
    const name = `n${++this.#createdCount}`;
    const other = this.#options.binaryOverrides?.get(name);
    const [clientPort, peerPort] = [await freePort(), await freePort()];
    const advertisedPort = network ? await freePort() : peerPort;
    await network?.listen(name, advertisedPort, peerPort);
    const address = { name, clientPort, peerPort, advertisedPort };
    const disk =
      diskBytes === undefined || other !== undefined
        ? undefined
        : await SmallDisk.mount(join(dir, name, "data"), diskBytes);
    return new ClusterMember(other ?? this.#options.binary, join(dir, name), address, disk);
  }

  get initialCluster(): string {
    return this.members.map((member) => `${member.name}=${member.peerUrl}`).join();
  }

  get urls(): string[] {
    return this.members.map(({ url }) => url);
  }

  async startMember(
    member: ClusterMember,
    state: "new" | "existing" = "new",
    more: Settings = {},
  ): Promise<void> {
    const { settings, settingsFor } = this.#options;
    const own = await settingsFor?.(member.name);
    await member.start(this.initialCluster, state, { ...settings, ...own, ...more });
  }

  async ready(timeoutMs = 60_000): Promise<void> {
    const up = this.members.filter((member) => member.isServing);
    await Promise.all(up.map((member) => member.server!.ready(timeoutMs, 5)));
  }

  /** Lists the members and registers their IDs with the peer network. */
  async learnIds(): Promise<MemberInfo[]> {
    const infos = await memberList(this.members.find((member) => member.isServing)!.url);
    for (const { id, name } of infos) this.#options.network?.registerMember(id.toString(16), name);
    return infos;
  }

  /** Returns the member that reports itself leader in the highest term, if any. */
  async leader(): Promise<ClusterMember | undefined> {
    const serving = this.members.filter((member) => member.isServing);
    const responses = await Promise.all(serving.map((m) => status(m.url, 500).catch(() => undefined)));
    const highestTerm = responses.reduce((term, response) => Math.max(term, response?.raftTerm ?? 0), 0);
    const at = responses.findIndex(
      (a) => a !== undefined && a.raftTerm === highestTerm && a.leader === a.memberId,
    );
    return serving[at];
  }

  /** Waits for a leader and returns it. */
  async waitForLeader(): Promise<ClusterMember> {
    let leader: ClusterMember | undefined;
    const hasLeader = async (): Promise<boolean> => {
      leader = await this.leader();
      return leader !== undefined;
    };
    await eventually("a leader is elected", hasLeader, { timeoutMs: 30_000, intervalMs: 50 });
    return leader!;
  }

  async close(): Promise<void> {
    await Promise.all(this.members.map((member) => member.kill()));
    for (const { disk } of this.members) await disk?.unmount();
    this.#options.network?.close();
  }
}
