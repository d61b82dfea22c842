/**
 * Simulates one to three members on a shared log from one seed: a phase with clients and faults, then a
 * calm phase.
 *
 * A store that loses entries breaks linearizability, so the clients run in epochs. A rollback ends the checks
 * of the current epoch, whose clients continue as load. The next epoch starts once no running member has read
 * an entry that the log lacks.
 */
import { EntryType } from "../../../src/codec/raftpb/entry.ts";
import { Prng } from "../../../src/lib/testing/prng.ts";
import { History } from "../../framework/linearizability/history.ts";
import { checkHistories } from "../check/history-check.ts";
import { LeaseCheck } from "../check/lease-check.ts";
import { ResponseCheck } from "../check/response-check.ts";
import { ClientNetwork } from "../clients/client-network.ts";
import { HistoryClient } from "../clients/history-client.ts";
import { KeyPool, RegisterClient } from "../clients/register-client.ts";
import { startKeyClients, startWatchers } from "../clients/start-clients.ts";
import type { WatchClient } from "../clients/watch-client.ts";
import type { Workload, WorkloadCounts } from "../clients/workload.ts";
import { type FaultKind, Faults, planFaults, planOf } from "../faults.ts";
import type { SimulationReport } from "../simulation.ts";
import type { SharedBug } from "./bugs.ts";
import { type SharedFaultKind, SharedFaults } from "./shared-faults.ts";
import { SharedWorld } from "./shared-world.ts";

export interface SharedSimulationOptions {
  readonly seed: number;
  /** Simulated time with faults. Default 20 s. */
  readonly faultyMs?: number;
  /** By default, each seed has its own mix. */
  readonly faults?: { readonly members: readonly FaultKind[]; readonly shared: readonly SharedFaultKind[] };
  readonly bug?: SharedBug;
  readonly log?: (line: string) => void;
}

export interface SharedReport extends SimulationReport {
  readonly recovery: {
    readonly repairedEntries: number;
    readonly rebuilds: number;
    readonly restarts: number;
    readonly takeovers: number;
  };
}

interface Epoch {
  readonly workload: Workload;
  isChecked: boolean;
}

export class SharedSimulation {
  readonly #options: SharedSimulationOptions;
  readonly #random: Prng;
  readonly #world: SharedWorld;
  readonly #network: ClientNetwork;
  readonly #faults: Faults;
  readonly #sharedFaults: SharedFaults;
  readonly #epochs: Epoch[] = [];
  readonly #watches: WatchClient[] = [];
  readonly #counts: WorkloadCounts = { completed: 0, failed: 0, unknown: 0 };
  /** The indexes of all snapshots that were published. */
  readonly #snapshots = new Set<number>();
  #isOver = false;

  constructor(options: SharedSimulationOptions) {
    const { seed, faults, bug, log } = options;
    const random = new Prng(seed, 3);
    const storeLimits = {
      memtableBytes: 200 + random.below(4_000),
      memtableDelayMs: 10 + random.below(200),
      overlayBytesMax: 4_000 + random.below(20_000),
    };
    const settings = { storeLimits, logBytesMax: 2_000, watchProgressIntervalMs: random.pick([300, 10_000]) };
    const historyBytesMax = random.pick([10_000, 1_000_000, 1_000_000]);
    const world = new SharedWorld({
      seed,
      settings,
      historyBytesMax,
      snapshotScale: random.pick([0.05, 0.2]),
      bug,
      log,
    });
    this.#options = options;
    this.#random = random;
    this.#world = world;
    this.#network = new ClientNetwork(world.cluster.events, new Prng(seed, 4));
    this.#network.timeoutMs = 3_000;
    const { everyMs, weights } = faults ? planOf(faults.members) : planFaults(new Prng(seed, 8));
    // There is no WAL to fail. With two sources of faults at the full rate, the cluster would hardly make
    // progress.
    const plan = {
      everyMs: 2 * everyMs,
      weights: new Map([...weights].filter(([kind]) => kind !== "disk error")),
    };
    this.#faults = new Faults(world.cluster, this.#network, new Prng(seed, 6), plan);
    this.#sharedFaults = new SharedFaults({
      world,
      clients: this.#network,
      random: new Prng(seed, 10),
      kinds: faults?.shared,
      onRollback: () => this.#endEpoch(),
    });
  }

  /** Runs the simulation. Rejects with the first violation. */
  async run(): Promise<SharedReport> {
    const { seed, faultyMs = 20_000 } = this.#options;
    const world = this.#world;
    try {
      for (let size = 1 + this.#random.below(3); size > 0; size--) world.add();
      this.#startEpoch();
      this.#faults.start();
      this.#sharedFaults.start();
      this.#scheduleChecks();
      await world.runner.runUntil(faultyMs);
      await this.#recover();
      checkHistories(this.#epoch.workload.history);
    } catch (error) {
      const what = error instanceof Error ? error.message : String(error);
      const replay = `npm run suite -- sim --shared-log --seed ${seed} --seeds 1`;
      const at = `seed ${seed}, at ${world.cluster.events.nowMs.toFixed(0)} ms`;
      throw new Error(`${at}: ${what}\n  replay: ${replay}`, { cause: error });
    } finally {
      this.#isOver = true;
    }
    return this.#report();
  }

  get #epoch(): Epoch {
    return this.#epochs.at(-1)!;
  }

  #startEpoch(): void {
    const { cluster, check, runner } = this.#world;
    const { truth } = check;
    const random = this.#random;
    const first = 1_000 * this.#epochs.length;
    const workload: Workload = {
      cluster,
      network: this.#network,
      random: new Prng(this.#options.seed, 100 + this.#epochs.length),
      truth,
      history: new History(),
      responseCheck: new ResponseCheck(truth),
      leases: new LeaseCheck(truth),
      fail: (error) => epoch.isChecked && runner.fail(error),
      isOver: () => this.#isOver || epoch !== this.#epoch,
      pauseMs: 15 + random.below(80),
      counts: this.#counts,
      lull: { untilMs: 0 },
    };
    const epoch = { workload, isChecked: true };
    this.#epochs.push(epoch);
    workload.responseCheck.ended("the log", truth.revision, 0);
    startKeyClients(workload, random, first);
    if (random.chance(0.5)) new HistoryClient(workload, first + 301, 100 + random.below(900)).start();
    this.#watches.push(
      ...startWatchers({ ...workload, fail: (error) => runner.fail(error) }, truth.revision + 1),
    );
  }

  #endEpoch(): void {
    const epoch = this.#epoch;
    if (!epoch.isChecked) return;
    epoch.isChecked = false;
    for (const { check } of this.#watches) check.logRolledBack();
    checkHistories(epoch.workload.history);
  }

  #scheduleChecks(): void {
    const world = this.#world;
    const { cluster, check, runner, database } = world;
    cluster.events.after(300, () => {
      for (const { error } of cluster.fatal) runner.fail(error);
      for (const { upload } of database.tables.snapshots) this.#snapshots.add(upload.position.index);
      if (!this.#isOver) check.compare(cluster.members);
      if (this.#epoch.isChecked) this.#epoch.workload.leases.checkNewEntries();
      else if (cluster.members.every((member) => check.isOnLog(member))) this.#startEpoch();
      if (this.#faults.isStopped) this.#operate();
      this.#scheduleChecks();
    });
  }

  /** Does what only an operator can do in the calm phase. */
  #operate(): void {
    const world = this.#world;
    const { leader, running } = world.cluster;
    if (world.active.length === 0) world.add();
    // A new host with an ID of its own waits for as long as the old one runs at its peer URL.
    for (const old of running.filter(({ staysDown }) => staysDown))
      if (running.some(({ peerUrl, id }) => peerUrl === old.peerUrl && id !== old.id)) old.crash("kill");
    if (!leader?.staysDown || !leader.isUp) return;
    // The successor of a live leader joins through a follower. Without one, it would wait until the dead ones
    // are removed.
    const listed = leader.server!.cluster.members().filter(({ id }) => id !== leader.id);
    const isCutOff =
      listed.length > 0 && !listed.some(({ id }) => running.some((member) => member.id === id));
    if (isCutOff) leader.crash("kill");
  }

  /**
   * The calm phase: all members must converge, all watchers must catch up, and a new member must be able
   * to join.
   */
  async #recover(): Promise<void> {
    const world = this.#world;
    const { cluster, check, runner } = world;
    this.#faults.stop();
    this.#sharedFaults.stop();
    const calmMs = cluster.events.nowMs;
    while (!this.#epoch.isChecked) await runner.wait(calmMs, "all members to repair the log or to rebuild");
    const { workload } = this.#epoch;
    let isRead = false;
    new RegisterClient(workload, new KeyPool(1), 999).readAll().then(() => {
      isRead = true;
    }, workload.fail);
    await runner.runUntil(cluster.events.nowMs + 2_000);
    while (!isRead) await runner.wait(calmMs, "all keys to be read");
    // Renewals stop, so all leases must expire.
    this.#isOver = true;
    while (check.truth.leases.size > 0) await runner.wait(calmMs, "all leases to end");
    world.add();
    while (this.#pendingCondition() !== "") await runner.wait(calmMs, this.#pendingCondition());
    workload.leases.checkNewEntries();
    for (const member of cluster.running) check.compareWithTruth(member);
    check.compare(cluster.members);
  }

  #pendingCondition(): string {
    const { cluster, check, active } = this.#world;
    const { index } = check.truth;
    for (const { name, server, isServing, id } of new Set([...active, ...cluster.running])) {
      if (server === undefined || !isServing) return `${name} to serve`;
      if (server.machine.appliedIndex !== index)
        return `${name} to apply ${index} (it is at ${server.machine.appliedIndex})`;
      if (server.log.leader !== cluster.leader?.id) return `${name} to know the leader`;
      if (cluster.running.filter((other) => other.id === id).length > 1)
        return `${name} or its rival to stop`;
    }
    const behind = this.#watches.findIndex((watch) => !watch.check.isComplete);
    return behind < 0 ? "" : `watcher ${behind} to get everything`;
  }

  #report(): SharedReport {
    const { cluster, check, restarts, takenOver } = this.#world;
    const { elections, hashesCompared, repairedEntries, rebuilds } = check.counts;
    const sum = (values: readonly number[]) => values.reduce((total, value) => total + value, 0);
    const leases = this.#epochs.map(({ workload }) => workload.leases);
    return {
      ...this.#counts,
      seed: this.#options.seed,
      size: cluster.members.length,
      simulatedMs: cluster.events.nowMs,
      events: cluster.events.count,
      entries: check.truth.index,
      revisions: check.truth.revision,
      elections,
      snapshots: this.#snapshots.size,
      hashesCompared,
      watchEvents: sum(this.#watches.map((watch) => watch.check.events)),
      watchCompactions: sum(this.#watches.map((watch) => watch.check.compactions)),
      leaseRenewals: sum(leases.map(({ renewals }) => renewals)),
      leaseExpiries: sum(leases.map(({ expiries }) => expiries)),
      histories: sum(this.#epochs.map(({ workload }) => [...workload.history.keys].length)),
      memberChanges: check.truth.entries.filter(({ entry }) => entry.type !== EntryType.normal).length,
      messages: this.#world.cluster.messages,
      faults: new Map([...this.#faults.counts, ...this.#sharedFaults.counts]),
      recovery: { repairedEntries, rebuilds, restarts, takeovers: takenOver.length },
    };
  }
}
