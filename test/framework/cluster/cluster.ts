/** Launches a cluster of server processes for a test, a suite or a benchmark. */

import { eventually } from "../../../src/lib/testing/eventually.ts";
import { freePort } from "../ports.ts";
import { ClusterMember, type MemberOptions, type Settings } from "./member.ts";
import type { PeerNetwork } from "./peer-network.ts";
import { SmallDisk } from "./small-disk.ts";

export interface ClusterOptions extends MemberOptions {
  /** The number of members, which are named `n1`, `n2` and so on. */
  readonly size: number;
  /** If set, peer traffic is routed through this network. */
  readonly network?: PeerNetwork | undefined;
  /** Additional keys for the members' YAML configuration files. */
  readonly settings?: Settings;
  /** Returns further keys for one member. */
  readonly settingsFor?: ((name: string) => Promise<Settings>) | undefined;
  /** Returns environment variables for one member. */
  readonly envFor?: ((name: string) => Promise<ClusterMember["env"]>) | undefined;
  /** If set, the members are configured by flags instead of files and settings, with these in addition. */
  readonly flags?: readonly string[] | ((member: ClusterMember) => readonly string[]);
  /** Alternative binaries by member name. */
  readonly binaryOverrides?: ReadonlyMap<string, string>;
  /** Gives each member that runs the default binary a dedicated file system of this size. Requires root. */
  readonly diskBytes?: number | undefined;
}

export class Cluster {
  readonly members: ClusterMember[] = [];
  readonly #options: ClusterOptions;
  #createdCount = 0;

  private constructor(options: ClusterOptions) {
    this.#options = options;
  }

  /** Creates the members without starting them. */
  static async create(options: ClusterOptions): Promise<Cluster> {
    const cluster = new Cluster(options);
    for (let i = 0; i < options.size; i++) await cluster.addMember();
    return cluster;
  }

  /** Starts a cluster and waits until all its members are healthy and in the member list. */
  static async start(options: ClusterOptions): Promise<Cluster> {
    const cluster = await Cluster.create(options);
    await cluster.startAll();
    // On a shared log, a member may become healthy before it has heard of the others.
    const areListed = async () => options.size === 0 || (await cluster.learnIds()).length >= options.size;
    await eventually("all members are listed", areListed);
    return cluster;
  }

  /** Creates a member without starting it or adding it to `members`. */
  async newMember(name = `n${++this.#createdCount}`): Promise<ClusterMember> {
    const { network, diskBytes, binaryOverrides } = this.#options;
    const other = binaryOverrides?.get(name);
    const member = await ClusterMember.create(name, {
      ...this.#options,
      binary: other ?? this.#options.binary,
    });
    member.env = (await this.#options.envFor?.(name)) ?? {};
    if (network) {
      member.proxyPort = await freePort();
      await network.listen(name, member.proxyPort, member.peerPort);
    }
    if (diskBytes !== undefined && other === undefined)
      member.disk = await SmallDisk.mount(member.dataDir, diskBytes);
    return member;
  }

  /** Creates a member and adds it to `members`, but does not start it or call MemberAdd. */
  async addMember(name?: string): Promise<ClusterMember> {
    const member = await this.newMember(name);
    this.members.push(member);
    return member;
  }

  get initialCluster(): string {
    return initialClusterOf(this.members);
  }

  get urls(): string[] {
    return this.members.map(({ url }) => url);
  }

  async startMember(
    member: ClusterMember,
    state: "new" | "existing" = "new",
    more: Settings = {},
  ): Promise<void> {
    const { settings, settingsFor, flags } = this.#options;
    if (flags === undefined) {
      const own = await settingsFor?.(member.name);
      member.startFromFile(this.initialCluster, state, { ...settings, ...own, ...more });
    } else {
      const own = typeof flags === "function" ? flags(member) : flags;
      member.start(flagsOf(this.members, [`--initial-cluster-state=${state}`, ...own]));
    }
  }

  /** Starts all members and waits until they are healthy. */
  async startAll(): Promise<void> {
    await Promise.all(this.members.map((member) => this.startMember(member)));
    await Promise.all(this.members.map((member) => member.ready()));
  }

  /**
   * Stops the member at index `at`, runs `between`, and starts the member with `binary`. Resolves once it is
   * healthy.
   */
  async restart(
    at: number,
    binary: string,
    between?: (dataDir: string) => Promise<unknown>,
  ): Promise<ClusterMember> {
    const member = this.members[at]!;
    await member.server!.stop();
    await between?.(member.dataDir);
    member.binary = binary;
    await this.startMember(member);
    await member.ready();
    return member;
  }

  /** Waits until the members that are running are healthy. */
  async ready(timeoutMs = 60_000): Promise<void> {
    await Promise.all(
      this.members.filter(({ isServing }) => isServing).map((member) => member.ready(timeoutMs)),
    );
  }

  /** Lists the members and registers their IDs with the peer network. */
  async learnIds() {
    const infos = await this.members.find((member) => member.isServing)!.client.memberList();
    for (const { id, name } of infos) this.#options.network?.registerMember(id.toString(16), name);
    return infos;
  }

  leader(): Promise<ClusterMember | undefined> {
    return findLeader(this.members);
  }

  waitForLeader(): Promise<ClusterMember> {
    return leaderOf(this.members, 30_000);
  }

  /** Sends SIGTERM to all members. Rejects if one does not exit in time. */
  async stop(): Promise<void> {
    await Promise.all(this.members.map(({ server }) => server?.stop()));
  }

  /** Kills all members and releases their disks and the network. */
  async close(): Promise<void> {
    await Promise.all(this.members.map((member) => member.kill()));
    for (const { disk } of this.members) await disk?.unmount();
    this.#options.network?.close();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}

const initialClusterOf = (members: readonly ClusterMember[]): string =>
  members.map(({ name, peerUrl }) => `${name}=${peerUrl}`).join();

/** Returns `--initial-cluster` for `members`, followed by `more`. */
export const flagsOf = (members: readonly ClusterMember[], more: readonly string[] = []): string[] => [
  `--initial-cluster=${initialClusterOf(members)}`,
  ...more,
];

/** Returns the member that reports itself leader in the highest term, if any. */
async function findLeader(members: readonly ClusterMember[]): Promise<ClusterMember | undefined> {
  const serving = members.filter((member) => member.isServing);
  const responses = await Promise.all(serving.map(({ client }) => client.status(500).catch(() => undefined)));
  const highestTerm = responses.reduce((term, response) => Math.max(term, response?.raftTerm ?? 0), 0);
  return serving[responses.findIndex((a) => a?.raftTerm === highestTerm && a.leader === a.memberId)];
}

/** Waits until one of `members` is the leader, and returns it. */
export async function leaderOf(
  members: readonly ClusterMember[],
  timeoutMs = 90_000,
): Promise<ClusterMember> {
  let leader: ClusterMember | undefined;
  const hasLeader = async (): Promise<boolean> => {
    leader = await findLeader(members);
    return leader !== undefined;
  };
  await eventually("a leader is elected", hasLeader, { timeoutMs, intervalMs: 50 });
  return leader!;
}
