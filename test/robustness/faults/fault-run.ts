import { join } from "node:path";
import { inspect } from "node:util";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { Cluster } from "../../framework/cluster/cluster.ts";
import type { Settings } from "../../framework/cluster/member.ts";
import { PeerNetwork } from "../../framework/cluster/peer-network.ts";
import type { SharedDatabase } from "../../framework/cluster/shared-database.ts";
import { Random } from "../../framework/random.ts";
import { type TestWitness, untilRedundant } from "../witness/test-witness.ts";
import { BulkClient, type Counts, RegisterClient } from "./clients.ts";
import { longestGaps, type Nemesis, type NemesisContext } from "./faults.ts";
import { type OnHistory, RegisterKeys } from "./register-keys.ts";
import { Revisions, ViolationError } from "./revisions.ts";
import { Watcher } from "./watcher.ts";

export interface FaultRunOptions {
  readonly binary: string;
  readonly dir: string;
  readonly seed: number;
  readonly nemesis: (stage: NemesisContext) => Nemesis;
  /** Number of applied entries between snapshots (`snapshot-count`). */
  readonly snapshotCount?: number;
  /** Additional member settings. */
  readonly settings?: Settings;
  /** Whether peer traffic passes through proxies that can partition it. Defaults to true. */
  readonly hasNetwork?: boolean;
  /** Runs the members on a shared log in this database, which must have links. */
  readonly database?: SharedDatabase | undefined;
  /** Runs two members with this witness. */
  readonly witness?: TestWitness | undefined;
  readonly onHistory?: OnHistory;
  readonly log: (line: string) => void;
}

export interface FaultRunReport {
  readonly completed: number;
  readonly rejected: number;
  readonly unknown: number;
  readonly why: ReadonlyMap<string, number>;
  readonly acknowledgedWrites: number;
  readonly checkedKeys: number;
  readonly checkedCalls: number;
  readonly revision: number;
  readonly watchStreams: number;
  readonly faults: ReadonlyMap<string, number>;
  readonly longestGapMs: number;
  readonly longestGapWithQuorumMs: number;
  readonly hash: string;
}

const registerClients = 12;
const bulkClients = 4;
const registerKeys = 6;
/** Low, so that members that were down need a snapshot to catch up. */
const defaultSnapshotCount = 2_000;
const compactEveryMs = 15_000;
/** Compaction stays this many revisions behind the slowest watcher. */
const keptRevisions = 1_000;
const recoveryTimeoutMs = 90_000;

export class FaultRun {
  readonly #options: FaultRunOptions;
  readonly #random: Random;
  readonly #revisions = new Revisions();
  readonly #keys: RegisterKeys;
  readonly #counts: Counts = { completed: 0, rejected: 0, unknown: 0, why: new Map(), writesAtMs: [] };
  #fail!: (error: unknown) => void;
  readonly #failed: Promise<never>;

  constructor(options: FaultRunOptions) {
    this.#options = options;
    this.#random = new Random(options.seed);
    this.#keys = new RegisterKeys(registerKeys, options.onHistory);
    this.#failed = new Promise((_, reject) => {
      this.#fail = reject;
    });
    this.#failed.catch(() => undefined);
  }

  async run(): Promise<FaultRunReport> {
    const { binary, dir, snapshotCount = defaultSnapshotCount } = this.#options;
    const { settings, database, witness, hasNetwork = true } = this.#options;
    const network = new PeerNetwork();
    const cluster = await Cluster.start({
      binary,
      dir: join(dir, "members"),
      size: 3,
      ...(hasNetwork && { network }),
      settingsFor: database && ((name) => database.settingsFor(name)),
      ...witness?.options,
      settings: {
        ...settings,
        "snapshot-count": snapshotCount,
        "snapshot-catchup-entries": snapshotCount / 4,
      },
    });
    try {
      if (witness) await untilRedundant(cluster.members.map(({ clientPort }) => clientPort));
      return await this.#with(cluster, network);
    } finally {
      await cluster.close();
    }
  }

  async #with(cluster: Cluster, network: PeerNetwork): Promise<FaultRunReport> {
    const { log, nemesis, database, witness } = this.#options;
    const fromMs = performance.now();
    const clients = this.#clients(cluster);
    const running = clients.map((client) => client.run());
    const watchers = this.#watchers(cluster);
    for (const watcher of watchers) void watcher.run();
    const stopCompacting = this.#compactPeriodically(cluster, watchers);
    const faults = nemesis({ cluster, network, database, witness, random: this.#random.fork(), log });
    try {
      await this.#orFailure(faults.run());
      log("calm");
      await this.#orFailure(cluster.ready(recoveryTimeoutMs));
      await this.#orFailure(pause(3_000)); // let clients run against the healed cluster
    } finally {
      faults.stop();
      stopCompacting();
      for (const client of clients) client.stop();
    }
    const toMs = performance.now();
    await this.#orFailure(Promise.all(running));
    this.#keys.checkAll();
    const hash = await this.#orFailure(this.#checkFinalState(cluster, watchers));
    for (const watcher of watchers) watcher.stop();
    const gaps = longestGaps(this.#counts.writesAtMs, faults.quorumTimes, { fromMs, toMs });
    return {
      ...this.#counts,
      acknowledgedWrites: this.#revisions.acknowledgements,
      checkedKeys: this.#keys.checkedKeys,
      checkedCalls: this.#keys.checkedCalls,
      revision: this.#revisions.latest,
      watchStreams: watchers.reduce((sum, { streams }) => sum + streams, 0),
      faults: faults.counts,
      longestGapMs: gaps.anyMs,
      longestGapWithQuorumMs: gaps.withQuorumMs,
      hash,
    };
  }

  #orFailure<T>(promise: Promise<T>): Promise<T> {
    return Promise.race([promise, this.#failed]);
  }

  #clients(cluster: Cluster): (RegisterClient | BulkClient)[] {
    return Array.from({ length: registerClients + bulkClients }, (_, number) => {
      const options = {
        number,
        urls: () => cluster.urls,
        random: this.#random.fork(),
        revisions: this.#revisions,
        keys: this.#keys,
        counts: this.#counts,
        onViolation: this.#fail,
      };
      return number < registerClients ? new RegisterClient(options) : new BulkClient(options);
    });
  }

  /** Creates one watcher per member, plus one that moves between members. */
  #watchers(cluster: Cluster): Watcher[] {
    const random = this.#random.fork();
    const common = { revisions: this.#revisions, onViolation: this.#fail };
    const atMembers = cluster.members.map(
      ({ name, url }) =>
        new Watcher({ ...common, name: `watcher at ${name}`, nextUrl: () => url, streamMs: () => 3_600_000 }),
    );
    const rover = new Watcher({
      ...common,
      name: "roving watcher",
      nextUrl: () => random.pick(cluster.urls),
      streamMs: () => random.between(500, 8_000),
    });
    return [...atMembers, rover];
  }

  #compactPeriodically(cluster: Cluster, watchers: readonly Watcher[]): () => void {
    let last = 0;
    const timer = setInterval(() => {
      const revision = Math.min(...watchers.map(({ next }) => next)) - keptRevisions;
      if (revision <= last) return;
      last = revision;
      const { client } = this.#random.pick(cluster.members);
      client
        .compact(revision, 10_000)
        .catch((error: unknown) => this.#options.log(`compaction of ${revision}: ${error}`));
    }, compactEveryMs);
    return () => clearInterval(timer);
  }

  /**
   * Checks that no write was lost, all watchers have caught up and all members have the same data. Returns
   * the HashKV result.
   */
  async #checkFinalState(cluster: Cluster, watchers: readonly Watcher[]): Promise<string> {
    const revisions = await Promise.all(
      cluster.members.map(async ({ client }) => (await client.readAll(0)).revision),
    );
    const revision = Math.max(...revisions);
    for (const watcher of watchers) {
      await eventually(
        `${watcher.name} receives revision ${revision} (next is ${watcher.next})`,
        () => watcher.next > revision,
        { timeoutMs: recoveryTimeoutMs },
      );
    }
    this.#revisions.checkNothingLost();
    for (const { name, client } of cluster.members) {
      await eventually(
        `${name} is at ${revision}`,
        async () => (await client.status()).revision >= revision,
        {
          timeoutMs: recoveryTimeoutMs,
        },
      );
    }
    await this.#sameKeys(cluster, revision);
    const hashes = await Promise.all(cluster.members.map(({ client }) => client.hashKv(revision)));
    if (new Set(hashes).size > 1)
      throw new ViolationError(`HashKV of ${revision} differs: ${hashes.join(", ")}`);
    return hashes[0]!;
  }

  async #sameKeys(cluster: Cluster, revision: number): Promise<void> {
    const wanted = this.#revisions.now;
    for (const { name, client } of cluster.members) {
      const { rows } = await client.readAll(revision);
      const wrong = rows.find(({ key, value, modRevision, version }) => {
        const want = wanted.get(key);
        return want?.value !== value || want.modRevision !== modRevision || want.version !== version;
      });
      if (wrong !== undefined || rows.length !== wanted.size) {
        throw new ViolationError(
          `keys on ${name} differ from the watched history: ${rows.length} of ${wanted.size}, ${inspect(wrong)}`,
        );
      }
    }
  }
}

const pause = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));
