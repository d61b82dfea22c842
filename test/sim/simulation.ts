/**
 * Simulates one cluster from one seed: a phase with clients and faults, then a calm phase without faults.
 * The checkers run throughout, and the first violation ends the run.
 */

import { isCorruption } from "../../src/codec/errors/etcd-error.ts";
import { BootstrapError } from "../../src/lib/bootstrap-error.ts";
import { RepairWantedError } from "../../src/lib/lost-data-error.ts";
import { Prng } from "../../src/lib/testing/prng.ts";
import { RawNode } from "../../src/raft/raw-node.ts";
import { isLostData } from "../../src/recovery/failure.ts";
import { DirReplacedError } from "../../src/runtime/disk/dir-claim.ts";
import type { RaftServerSettings } from "../../src/server/raft-server.ts";
import { isStoreFull } from "../../src/storage/backend/errors.ts";
import { WalIoError } from "../../src/storage/wal/wal.ts";
import { History } from "../framework/linearizability/history.ts";
import { AutoFaults } from "./auto-faults.ts";
import { checkHistories } from "./check/history-check.ts";
import { LeaseCheck } from "./check/lease-check.ts";
import { MembersCheck } from "./check/members-check.ts";
import { ResponseCheck } from "./check/response-check.ts";
import { Truth } from "./check/truth.ts";
import { Violation } from "./check/violation.ts";
import type { WatchCheck } from "./check/watch-check.ts";
import { ClientNetwork } from "./clients/client-network.ts";
import { HistoryClient } from "./clients/history-client.ts";
import { Operator } from "./clients/operator.ts";
import { KeyPool, RegisterClient } from "./clients/register-client.ts";
import { startKeyClients, startWatchers } from "./clients/start-clients.ts";
import type { WatchClient } from "./clients/watch-client.ts";
import type { Workload, WorkloadCounts } from "./clients/workload.ts";
import { type FaultPlan, Faults, planFaults } from "./faults.ts";
import type { InjectedBug } from "./injected-bug.ts";
import { LostTails } from "./lost-tails.ts";
import { startReadFaults } from "./read-faults.ts";
import { RecoveryFaults } from "./recovery-faults.ts";
import { Runner } from "./runner.ts";
import { WitnessFaults } from "./witness-faults.ts";
import { SimCluster } from "./world/sim-cluster.ts";
import type { SimMember, SimServer } from "./world/sim-member.ts";
import { makeWatchedNode } from "./world/sim-node.ts";

export interface SimulationOptions {
  readonly seed: number;
  /** The initial cluster size; by default 3 or 5, depending on the seed. */
  readonly size?: number;
  /** Runs with `--initial-cluster-state auto` and the additional faults in auto-faults.ts. */
  readonly isAuto?: boolean;
  /** Adds the faults in lost-tails.ts, in place of those in auto-faults.ts. */
  readonly losesTails?: boolean;
  /**
   * Runs two members and a witness, with the faults in witness-faults.ts in place of those in auto-faults.ts.
   */
  readonly hasWitness?: boolean;
  /** Simulated time with faults. Default 20 s. */
  readonly faultyMs?: number;
  /** Time limit of the calm phase. Default 90 s, or 400 s with a witness, whose retries back off. */
  readonly calmMsMax?: number;
  readonly plan?: FaultPlan;
  /**
   * Adds the faults in read-faults.ts. By default a third of the seeds have them, unless a bug is injected.
   */
  readonly hasReadFaults?: boolean;
  /**
   * Adds the faults in recovery-faults.ts. By default half of the seeds have them, unless a bug is injected.
   */
  readonly hasRecoveryFaults?: boolean;
  readonly settings?: Partial<RaftServerSettings>;
  readonly bug?: InjectedBug;
  /** Receives the members' log lines, prefixed with the time. By default they are discarded. */
  readonly log?: (line: string) => void;
}

/** Statistics of a run, to check that it exercised enough. */
export interface SimulationReport extends WorkloadCounts {
  readonly seed: number;
  readonly size: number;
  readonly simulatedMs: number;
  readonly events: number;
  readonly entries: number;
  readonly revisions: number;
  readonly elections: number;
  readonly snapshots: number;
  readonly hashesCompared: number;
  readonly watchEvents: number;
  readonly watchCompactions: number;
  readonly leaseRenewals: number;
  readonly leaseExpiries: number;
  readonly histories: number;
  readonly memberChanges: number;
  readonly faults: ReadonlyMap<string, number>;
  /** @see SimCluster.messages */
  readonly messages: ReadonlyMap<string, number>;
}

const minLeaseTtlSeconds = 2;
/** For this long after the fault phase, members that were lost during it may still be replaced. */
const settlingMs = 15_000;
/** Delay before a process that has exited is restarted. */
const restartMs = 500;

export class Simulation {
  readonly #options: SimulationOptions;
  readonly #random: Prng;
  readonly #changesHistory: boolean;
  readonly #cluster: SimCluster;
  readonly #truth = new Truth(minLeaseTtlSeconds);
  readonly #members: MembersCheck;
  readonly #leases: LeaseCheck;
  readonly #history = new History();
  readonly #workload: Workload;
  readonly #faults: Faults;
  readonly #autoFaults: AutoFaults | undefined;
  readonly #lostTails: LostTails | undefined;
  #witnessFaults: WitnessFaults | undefined;
  #recoveryFaults: RecoveryFaults | undefined;
  readonly #watches: WatchClient[] = [];
  #operator: Operator | undefined;
  readonly #counts: WorkloadCounts = { completed: 0, failed: 0, unknown: 0 };
  readonly #runner: Runner;
  #isOver = false;
  #calmMs = Number.POSITIVE_INFINITY;
  #snapshots = 0;
  #readFaults = 0;

  constructor(options: SimulationOptions) {
    const { seed, bug, log } = options;
    this.#options = options;
    this.#random = new Prng(seed, 3);
    this.#changesHistory = bug?.changesHistory ?? new Prng(seed, 9).chance(0.5);
    const size = (options.hasWitness ? 2 : options.size) ?? bug?.size ?? (this.#random.chance(0.6) ? 3 : 5);
    this.#cluster = new SimCluster({
      seed,
      size,
      isAuto: options.isAuto === true,
      hasWitness: options.hasWitness === true,
      settings: { ...this.#randomSettings(), ...options.settings },
      ...(log === undefined ? {} : { log }),
      hooks: {
        makeNode: (config, start, member) =>
          makeWatchedNode(bug?.nodeClass ?? RawNode, config, start, {
            onReady: (node, ready) => {
              if (ready.snapshot !== undefined) this.#snapshots++;
              this.#runner.check(() => this.#members.onReady(member, node, ready));
            },
            onCommitted: (entries) => this.#runner.check(() => this.#members.onCommitted(member, entries)),
            onApplied: (index) => this.#runner.check(() => this.#members.onApplied(member, index)),
          }),
        wrapWal: (wal, member) => bug?.wrapWal?.(wal, member) ?? wal,
        onStore: (store) => bug?.onStore?.(store),
        patchAuto: (inputs) => bug?.patchAuto?.(inputs) ?? inputs,
        onServer: (server, member) => bug?.onServer?.(server, member),
        onRemoved: (member) => {
          const isSettled = this.#cluster.events.nowMs > this.#calmMs + settlingMs;
          if (options.isAuto && !member.staysDown && isSettled)
            this.#runner.fail(
              new Violation("stable membership", `${member.name} was removed while it was active`),
            );
        },
        onFatal: (member, error) => this.#checkFailure(member, error),
        onExit: (member) => {
          // After SIGTERM, the fault decides when the process returns. The delay lets simulated time advance
          // for a member that cannot join, and fails again immediately.
          if (!member.isStopping) this.#cluster.events.after(restartMs, () => member.start());
        },
      },
    });
    const { events } = this.#cluster;
    this.#runner = new Runner(events, options.calmMsMax ?? (options.hasWitness ? 400_000 : undefined));
    this.#members = new MembersCheck(this.#truth, () => events.nowMs);
    this.#leases = new LeaseCheck(this.#truth);
    // A pair needs seconds to become redundant again, so its requests and faults are further apart.
    const pace = options.hasWitness ? 8 : 1;
    const network = new ClientNetwork(events, new Prng(seed, 4));
    this.#workload = {
      cluster: this.#cluster,
      network,
      random: new Prng(seed, 5),
      truth: this.#truth,
      history: this.#history,
      responseCheck: new ResponseCheck(this.#truth),
      leases: this.#leases,
      fail: (error) => this.#runner.fail(error),
      isOver: () => this.#isOver,
      pauseMs: (5 + this.#random.below(60)) * pace,
      counts: this.#counts,
      lull: { untilMs: 0 },
    };
    const plan = planFaults(new Prng(seed, 8));
    this.#faults = new Faults(
      this.#cluster,
      network,
      new Prng(seed, 6),
      options.plan ?? { ...plan, everyMs: plan.everyMs * pace },
    );
    if (options.losesTails ?? bug?.losesTails) {
      this.#lostTails = new LostTails({
        cluster: this.#cluster,
        faults: this.#faults,
        truth: this.#truth,
        random: new Prng(seed, 12),
      });
    } else if (options.isAuto && !options.hasWitness)
      this.#autoFaults = new AutoFaults(this.#cluster, this.#faults, new Prng(seed, 10), {
        kinds: bug?.autoFaults,
        ...(bug?.autoFaultEveryMs !== undefined && { everyMs: bug.autoFaultEveryMs }),
      });
  }

  /** Only a fault may make a member fail. Its recovery loop then decides what follows. */
  #checkFailure(member: SimMember, error: Error): void {
    const blamesData =
      error instanceof DirReplacedError || error instanceof RepairWantedError || isCorruption(error);
    const isInjected = member.hasUnusableData && blamesData;
    // A joining member may start too early or too late, and is retried. A member that cannot write must exit.
    const mayEnd =
      error instanceof WalIoError ||
      ((member.isStopping || member.isLeaving) && isStoreFull(error)) ||
      (member.server === undefined && "code" in error) ||
      (this.#options.isAuto && isLostData(error)) ||
      (error instanceof BootstrapError && member.id === undefined);
    if (isInjected || (mayEnd && !isCorruption(error))) return;

    this.#runner.fail(
      error instanceof Violation ? error : new Violation("alive", `${member.name}: ${error.stack}`),
    );
  }

  /** Runs the simulation. Rejects with the first violation. */
  async run(): Promise<SimulationReport> {
    const { seed, faultyMs = 20_000 } = this.#options;
    try {
      this.#startRecoveryFaults();
      this.#cluster.startAll();
      this.#startClients();
      this.#faults.start();
      this.#autoFaults?.start();
      const random = new Prng(seed, 20);
      if (this.#options.hasReadFaults ?? (random.chance(1 / 3) && !this.#options.bug))
        startReadFaults(this.#cluster, this.#faults, random, () => this.#readFaults++);
      this.#lostTails?.start();
      if (this.#options.hasWitness) this.#startWitnessFaults();
      this.#scheduleChecks();
      await this.#runner.runUntil(faultyMs);
      await this.#recover();
      checkHistories(this.#history);
    } catch (error) {
      const what = error instanceof Error ? error.message : String(error);
      const at = `seed ${seed}, at ${this.#cluster.events.nowMs.toFixed(0)} ms`;
      const flags = `${this.#options.isAuto ? " --auto" : ""}${this.#lostTails ? " --lost-tails" : ""}${this.#witnessFaults ? " --witness" : ""}`;
      throw new Error(`${at}: ${what}\n  replay: npm run suite -- sim${flags} --seed ${seed} --seeds 1`, {
        cause: error,
      });
    } finally {
      this.#isOver = true;
    }
    return this.#report();
  }

  #startRecoveryFaults(): void {
    const { seed, isAuto = false, hasWitness, bug, hasRecoveryFaults } = this.#options;
    const random = new Prng(seed, 23);
    if (!(hasRecoveryFaults ?? (random.chance(0.5) && bug === undefined))) return;

    // The faults of a lying disk and of a witness already take all the data that their clusters can spare.
    const isIntact = () => !this.#cluster.members.some(({ hasUnusableData }) => hasUnusableData);
    const canSpareOne = () =>
      this.#autoFaults?.canLoseData ?? (!hasWitness && this.#lostTails === undefined && isIntact());

    const keys = () => this.#history.keys;
    const options = { cluster: this.#cluster, faults: this.#faults, random, isAuto, canSpareOne, keys };
    this.#recoveryFaults = new RecoveryFaults(options);
    this.#recoveryFaults.start();
  }

  #startWitnessFaults(): void {
    const { seed, isAuto = false, bug } = this.#options;
    const plan = { isAuto, kinds: bug?.witnessFaults };
    this.#witnessFaults = new WitnessFaults(this.#cluster, this.#faults, new Prng(seed, 22), plan);
    this.#witnessFaults.start();
  }

  #randomSettings(): Partial<RaftServerSettings> {
    const random = this.#random;
    return {
      snapshotCount: 10 + random.below(200),
      strictReconfigCheck: random.chance(0.3),
      ...(this.#changesHistory ? { watchProgressIntervalMs: 300 } : {}),
      storeLimits: {
        memtableBytes: 200 + random.below(4_000),
        memtableDelayMs: 10 + random.below(200),
        overlayBytesMax: 4_000 + random.below(20_000),
      },
    };
  }

  #startClients(): void {
    const workload = this.#workload;
    startKeyClients(workload, this.#random);
    if (this.#random.chance(0.5) && !this.#options.isAuto && !this.#options.hasWitness) {
      // A single member rejects an entry that needs a corrupt row, which only `--healing` models.
      const mustKeepPeers = this.#recoveryFaults !== undefined;
      this.#operator = new Operator(workload, 100 + this.#random.below(1_500), mustKeepPeers);
      this.#operator.start();
    }
    if (this.#changesHistory) new HistoryClient(workload, 301, 100 + this.#random.below(900)).start();
    this.#watches.push(...startWatchers(workload, 2));
  }

  #scheduleChecks(): void {
    this.#cluster.events.after(300, () => {
      if (this.#isOver) return;
      const readable = this.#cluster.members.filter(
        ({ failsReads, hasUnusableData }) => !failsReads && !hasUnusableData,
      );
      this.#runner.check(() => this.#members.compare(readable));
      this.#runner.check(() => this.#leases.checkNewEntries());
      this.#runner.check(() => this.#witnessFaults?.check());
      const alarm = this.#cluster.running.map(({ auto }) => auto.monitor?.splitBrain).find(Boolean);
      if (alarm !== undefined) this.#runner.fail(new Violation("no split brain", alarm));
      this.#scheduleChecks();
    });
  }

  /**
   * The calm phase: all members must converge, all watchers must catch up, and all keys must be readable.
   */
  async #recover(): Promise<void> {
    const { events } = this.#cluster;
    this.#recoveryFaults?.stop();
    this.#faults.stop();
    this.#operator?.stopChanges();
    const calmMs = events.nowMs;
    this.#calmMs = calmMs;
    const reader = new RegisterClient(this.#workload, new KeyPool(1), 999);
    let isRead = false;
    reader.readAll().then(
      () => {
        isRead = true;
      },
      (error: unknown) => this.#runner.fail(error),
    );
    await this.#runner.runUntil(calmMs + 3_000);
    while (!isRead) await this.#runner.wait(calmMs, "all keys to be read");
    // Renewals stop, so all leases must expire.
    this.#isOver = true;
    while (this.#truth.leases.size > 0) await this.#runner.wait(calmMs, "all leases to end");
    this.#leases.checkNewEntries();
    while (!this.#isQuiescent()) await this.#runner.wait(calmMs, this.#pendingCondition());
    for (const member of this.#cluster.running) this.#members.compareWithTruth(member);
    this.#members.compare(this.#cluster.members);
  }

  #isQuiescent(): boolean {
    return this.#pendingCondition() === "";
  }

  #pendingCondition(): string {
    const { members } = this.#cluster;
    if (members.some(({ failsReads }) => failsReads)) return "the disks to recover";

    const ofMember = members.map((member) => this.#pendingConditionOf(member)).find(Boolean);
    if (ofMember !== undefined) return ofMember;

    const missing = this.#operator?.missing ?? this.#witnessFaults?.missing;
    if (missing) return missing;
    const behind = this.#watches.findIndex(({ check }) => !check.isComplete);
    return behind < 0 ? "" : `watcher ${behind} to get everything`;
  }

  #pendingConditionOf(member: SimMember): string | undefined {
    const { name, peerUrl, server, node } = member;
    // A member that never joined may have been removed before it started.
    const isNone = member.id === undefined && this.#operator?.isMember(peerUrl) === false;
    if (member.isGone || isNone || this.#isDouble(name, server)) return undefined;
    if (member.hasUnusableData) return `${name} to heal`;

    const applied = server?.machine.appliedIndex;
    if (applied !== this.#truth.index) return `${name} to apply ${this.#truth.index} (it is at ${applied})`;
    if (server?.corruption.alarm !== undefined) return `${name} to clear its alarm`;
    return node?.isRecovering ? `${name} to recover from its loss` : undefined;
  }

  /** Whether the member is waiting because another host is running under its name. */
  #isDouble(name: string, server: SimServer | undefined): boolean {
    const { members } = this.#cluster;
    return server === undefined && members.some((other) => other.name === name && other.server !== undefined);
  }

  #report(): SimulationReport {
    const checks = this.#watches.map(({ check }) => check);
    const sum = (of: (check: WatchCheck) => number) => checks.reduce((total, check) => total + of(check), 0);
    return {
      ...this.#counts,
      seed: this.#options.seed,
      size: this.#cluster.members.length,
      simulatedMs: this.#cluster.events.nowMs,
      events: this.#cluster.events.count,
      entries: this.#truth.index,
      revisions: this.#truth.revision,
      elections: this.#members.elections,
      snapshots: this.#snapshots,
      hashesCompared: this.#members.hashesCompared,
      watchEvents: sum(({ events }) => events),
      watchCompactions: sum(({ compactions }) => compactions),
      leaseRenewals: this.#leases.renewals,
      leaseExpiries: this.#leases.expiries,
      histories: [...this.#history.keys].length,
      memberChanges: this.#operator?.changes ?? 0,
      messages: this.#cluster.messages,
      faults: new Map([
        ...this.#faults.counts,
        ...((this.#autoFaults ?? this.#lostTails)?.counts ?? []),
        ...(this.#witnessFaults?.counts ?? []),
        ...(this.#recoveryFaults?.counts ?? []),
        ["read error", this.#readFaults],
      ]),
    };
  }
}
