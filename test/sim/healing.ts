/**
 * One, two or three members, mostly with a backup, whose databases, rows, WAL frames and backup files become
 * unreadable or stale. Such a cluster may lose writes, so the checkers of `Simulation` do not apply.
 * check/loss-check.ts derives from the faults what it must keep, and when it may need an operator.
 */

import { basename } from "node:path";
import type { Entry } from "../../src/codec/raftpb/entry.ts";
import type { Config } from "../../src/config/config.ts";
import { inSync } from "../../src/datadir/history-state.ts";
import { RepairWantedError } from "../../src/lib/lost-data-error.ts";
import { Prng } from "../../src/lib/testing/prng.ts";
import { RawNode } from "../../src/raft/raw-node.ts";
import { failedWith } from "../../src/recovery/failure.ts";
import type { MemberHooks } from "../../src/recovery/host.ts";
import { type BaseSource, UnfitBaseError } from "../../src/recovery/rebuild/base-source.ts";
import type { WithSources } from "../../src/recovery/rebuild/perform.ts";
import { isFarAbove } from "../../src/replication/raft/revision-bump.ts";
import { fakeAuthentication } from "../../src/server/auth/testing/fake-tokens.ts";
import { parseSegmentName } from "../../src/storage/wal/segment-name.ts";
import type { Wal, WalBatch } from "../../src/storage/wal/wal.ts";
import { AttemptsCheck } from "./check/attempts-check.ts";
import { checkAuthKept } from "./check/auth-check.ts";
import { LossCheck } from "./check/loss-check.ts";
import { type Base, Marks } from "./check/readable.ts";
import { Violation } from "./check/violation.ts";
import { VoteCheck } from "./check/vote-check.ts";
import { HealingClient } from "./healing-client.ts";
import { type FaultKind, HealingFaults } from "./healing-faults.ts";
import { HealingOperator } from "./healing-operator.ts";
import { Runner } from "./runner.ts";
import { isSameUpload, SimBackup } from "./world/sim-backup.ts";
import { SimCluster } from "./world/sim-cluster.ts";
import type { SimMember } from "./world/sim-member.ts";
import type { SimRecoveryHost } from "./world/sim-recovery-host.ts";

// The sender of a base loads this on demand. That would take real time in the first seed only.
await import("../../src/storage/wal/log-follower.ts");

export interface HealingOptions {
  readonly seed: number;
  /** By default, this and `recovery` depend on the seed. Two members have a witness. */
  readonly size?: 1 | 2 | 3;
  readonly recovery?: Config["recovery"];
  /** By default, this depends on the seed too. A pair always has `auto`. */
  readonly isAuto?: boolean | undefined;
  /** Whether each fault hits one disk, and only after the site has healed from the one before. */
  readonly hasOneFault?: boolean | undefined;
  /** By default, all that suit the size. */
  readonly faults?: readonly FaultKind[] | undefined;
  /** Injects a bug into the steps of the recovery loop. */
  readonly patchHost?: ((host: SimRecoveryHost, member: SimMember) => void) | undefined;
  readonly log?: (line: string) => void;
}

const faultyMs = { single: 50_000, cluster: 30_000 };
/** One fault at a time also waits for the site to heal. */
const faultEveryMs = { several: 4_000, one: 2_000 };
const slowDisk = { slow: 0.5, slowMs: 300 };
/** A backup that lags is not always the best copy. */
const uploadEveryMs = [500, 500, 3_000];
/** The delay between attempts to heal grows with each. */
const calmMsMax = 600_000;
/** How long the cluster is out of service before an operator acts. */
const operatorMs = { single: 15_000, cluster: 45_000 };

/** How the members are set up. A third of the seeds have what a user gets who changes only the binary. */
function deploymentOf(options: HealingOptions, random: Prng) {
  const isPinned = options.size === 2 || (options.recovery ?? "default") !== "default" || options.isAuto;
  if (!isPinned && random.chance(1 / 3)) {
    const size = options.size ?? random.pick([1, 3] as const);
    return { size, recovery: "default", isAuto: false, hasBackup: false } as const;
  }

  const size = options.size ?? random.pick([1, 1, 1, 2, 2, 3] as const);
  const healing = ["automatic", "automatic", "automatic", "default", "default"] as const;
  const withOperator = size === 1 ? (["manual", "off"] as const) : (["default", "manual"] as const);
  const recovery =
    options.recovery ?? random.pick(options.hasOneFault ? healing : [...healing, ...withOperator]);

  const mayLackAuto = size !== 2 && recovery === "default";
  const isAuto = options.isAuto ?? (!mayLackAuto || random.chance(0.5));
  const isLikeEtcd = mayLackAuto && !isAuto;
  return { size, recovery, isAuto, hasBackup: isLikeEtcd || random.chance(0.8) };
}

export class HealingSimulation {
  readonly cluster: SimCluster;
  readonly check: LossCheck;
  readonly faults: HealingFaults;
  /** Why members that may heal themselves have needed an operator. */
  readonly operatorReasons = new Set<string>();
  readonly #options: HealingOptions;
  readonly #random: Prng;
  readonly #kind: "single" | "cluster";
  readonly #backup: SimBackup | undefined;
  readonly #client: HealingClient;
  readonly #runner: Runner;
  readonly #votes = new VoteCheck();
  readonly #attempts = new AttemptsCheck();
  readonly #operator: HealingOperator;
  /** The entries that each member has saved, by index. */
  readonly #logs = new Map<SimMember, Map<number, Entry>>();
  /** The ID with which each member has last started. */
  readonly #ids = new Map<SimMember, SimMember["id"]>();
  /** When a read last succeeded, or an operator last acted. */
  #progressMs = 0;
  #servedMs = 0;
  /** When a read last succeeded while all members were intact. */
  #healedMs = 0;
  #isComparing = false;

  constructor(options: HealingOptions) {
    const { seed, log, hasOneFault = false } = options;
    const random = new Prng(seed, 30);
    const { size, recovery, isAuto, hasBackup } = deploymentOf(options, random);
    this.#options = options;
    this.#random = random;
    this.#kind = size === 1 ? "single" : "cluster";

    const cluster = new SimCluster({
      seed,
      size,
      isAuto,
      hasWitness: size === 2,
      settings: { snapshotCount: random.pick([10, 100]), retainedBytesMax: random.pick([0, 1_000_000]) },
      ...(log && { log }),
      hooks: {
        patchHost: (host, member) => this.#patchHost(host, member),
        wrapWal: (wal, member) => this.#observe(wal, member),
        extendOptions: async (_, plain) => ({
          ...plain,
          authentication: fakeAuthentication(undefined, { trustCertificates: true }),
        }),
        makeNode: (config, start, member) => {
          if (size > 1) this.#guard(() => this.#votes.onStart(member, config.id, start.hardState));
          return new RawNode(config, start);
        },
        onServer: (_, member) => this.#onStart(member),
        onFatal: (member, error) => this.#guard(() => this.#onFailure(member, error)),
        onExit: (member) => cluster.events.after(500, () => member.start()),
      },
    });
    this.cluster = cluster;
    this.#runner = new Runner(cluster.events, calmMsMax);

    // Two members then commit entries that the third has yet to write.
    if (size === 3 && random.chance(0.3)) Object.assign(cluster.members[0]!.diskSpeed, slowDisk);

    const backup = hasBackup ? new SimBackup(random) : undefined;
    for (const member of cluster.members) Object.assign(member, { backup, recovery });
    this.#backup = backup;

    const marks = new Marks();
    const check = new LossCheck({ members: cluster.members, backup, marks, hasOneFault });
    this.check = check;

    const site = { cluster, backup, check, random, log: (text: string) => this.#log(text) };
    this.#operator = new HealingOperator(site);
    this.#client = new HealingClient({
      ...site,
      onServed: () => this.#onServed(),
      onViolation: (violation) => this.#runner.fail(violation),
    });
    this.faults = new HealingFaults({
      ...site,
      marks,
      hasOneFault,
      attempts: this.#attempts,
      votes: this.#votes,
      operator: this.#operator,
      client: this.#client,
      guard: (action) => this.#guard(action),
      onRollback: (member) => this.#logs.get(member)!.clear(),
    });

    cluster.onMessage = (member, message, fields) => {
      this.#operator.read(member, message, fields);
      this.faults.onMessage(message);
      if (message === "forcing restart member") member.forcesNewCluster = false;
    };
  }

  /** Rejects with the first violation. */
  async run(): Promise<void> {
    const { events } = this.cluster;
    const endMs = faultyMs[this.#kind];
    const { seed, hasOneFault, faults: kinds } = this.#options;
    try {
      this.cluster.startAll();
      void this.#client.run();
      this.#every(this.#random.pick(uploadEveryMs), () => this.#upload());
      this.#every(2_000, () => this.#operate());
      await this.#runner.runUntil(3_000);

      this.#every(hasOneFault ? faultEveryMs.one : faultEveryMs.several, () => this.#inject(kinds));
      await this.#runner.runUntil(endMs);

      this.faults.stop();
      this.#client.isCalm = true;
      this.cluster.startAll();
      while (!this.#isHealed || this.#servedMs <= endMs)
        await this.#runner.wait(endMs, "the cluster to serve, intact and in sync with its backup");
    } catch (error) {
      const flags = hasOneFault ? "--healing --one-fault" : "--healing";
      const replay = `npm run suite -- sim ${flags} --seed ${seed} --seeds 1`;
      const at = `seed ${seed}, at ${events.nowMs.toFixed(0)} ms`;
      throw new Error(`${at}: ${(error as Error).message}\n  replay: ${replay}`, { cause: error });
    }
  }

  get #isHealed(): boolean {
    const { leader, members } = this.cluster;
    const isIntact = (member: SimMember) =>
      member.isUp && !member.hasUnusableData && !member.node!.isRecovering;
    if (leader === undefined || !members.every(isIntact)) return false;

    const backup = this.#backup;
    const hasNothingToUpload = backup === undefined || this.check.required.size === 0;
    return hasNothingToUpload || (leader.history.kind === "in sync" && backup.isPartOf(leader));
  }

  /**
   * Whether a single member's database is the only copy of some entries, although it has a backup. That lasts
   * until the next upload, after a repair has replaced the WAL or a trim has dropped those entries.
   */
  get #hasGapAfterBackup(): boolean {
    const backup = this.#backup;
    if (this.#kind !== "single" || backup === undefined) return false;

    const paths = this.cluster.members[0]!.disk.paths();
    const segments = paths.flatMap((path) => parseSegmentName(basename(path)) ?? []);
    return segments.every(({ firstIndex }) => firstIndex > backup.position.index + 1);
  }

  #inject(kinds: HealingOptions["faults"]): Promise<void> | undefined {
    const hasServedSince = this.#healedMs > this.faults.lastMs;
    const hasData = this.check.required.size > 0;
    const isRedundant = this.faults.isRedundant && !this.#hasGapAfterBackup;
    const isSettled = hasServedSince && hasData && this.#isHealed && isRedundant;
    return isSettled || !this.#options.hasOneFault ? this.faults.injectAny(kinds) : undefined;
  }

  #onServed(): void {
    this.#servedMs = this.cluster.events.nowMs;
    if (!this.#isHealed) return;

    this.#healedMs = this.#servedMs;
    this.#progressMs = this.#servedMs;
    this.#operator.forget();
    this.faults.learners.clear();
    this.check.forgetFaults();

    // An old image without a write counts as healed even before its comparison with the backup.
    const isCompared = this.#backup === undefined || this.cluster.leader!.history.kind === "in sync";
    if (isCompared) this.#operator.hasSeenRollback = false;
  }

  #log(text: string): void {
    this.#options.log?.(`${this.cluster.events.nowMs.toFixed(1)} ${text}`);
  }

  /** An asynchronous `action` may await only promises that need no simulated time. */
  #every(meanMs: number, action: () => unknown): void {
    this.cluster.events.after(this.#random.float() * 2 * meanMs, () => {
      this.#guard(action);
      this.#every(meanMs, action);
    });
  }

  #guard(action: () => unknown): void {
    void (async () => action())().catch((error: unknown) => this.#runner.fail(error));
  }

  #onStart(member: SimMember): void {
    this.#attempts.onStart(member);
    this.check.knownLosses = new Set();

    const { name, id, initialClusterState, node, server } = member;
    const keepsId = (this.#ids.get(member) ?? id) === id;
    this.#ids.set(member, id);
    if (!keepsId && initialClusterState !== "auto" && this.#kind === "cluster")
      this.#runner.fail(new Violation("membership", `${name} has changed its ID without auto`));

    const hasLostEnd = this.faults.withLostEnd.delete(member);
    const votesWithPeers = keepsId && server!.cluster.voters().length > 1;
    if (hasLostEnd && votesWithPeers && !node!.isRecovering)
      this.#runner.fail(new Violation("log safety", `${name} counts in a quorum without the end of its WAL`));
  }

  async #onFailure(member: SimMember, error: Error): Promise<void> {
    if (failedWith(error, false).kind === "other") throw new Violation("alive", `${error.stack}`);
    if (!(error instanceof RepairWantedError) || !member.isUp) return;

    const isOut = ({ isUp, failsReads }: SimMember) => !isUp || failsReads;
    this.#attempts.onStop(member, this.cluster.members.some(isOut) || this.#backup?.isReachable === false);

    // An earlier fault may have left no base until the backup has caught up.
    if (!(await this.check.hasBaseFor(member))) this.#attempts.onFault();
  }

  /**
   * Checks what a single member has done to its data by itself.
   * @param mayDropTail As of the time before that step.
   */
  async #onRepair(member: SimMember, takesBack: boolean, mayDropTail: boolean): Promise<void> {
    const { name, recovery } = member;
    const { foreignEnd } = this.faults;
    const isForeign = foreignEnd !== undefined && isSameUpload(foreignEnd, this.#backup!.position);
    if (takesBack && isForeign)
      throw new Violation("stale data", `the old image of ${name} has taken the backup's writes`);
    if (recovery === "automatic" || this.#kind === "cluster") return;

    // The check of durability still demands every write that it could have applied or fetched.
    if (mayDropTail) this.check.knownLosses = new Set();

    const lost = await this.check.knownLossOf(member);
    if (lost !== undefined) throw new Violation("lossless", `${name} has given up write ${lost} by itself`);
  }

  #observe(wal: Wal, member: SimMember): Wal {
    const log = this.#logs.get(member) ?? new Map<number, Entry>();
    this.#logs.set(member, log);

    const save = wal.save.bind(wal);
    wal.save = (batch, done) => {
      for (const entry of batch.entries) log.set(entry.index, entry);
      save(batch, (error) => {
        if (!error && batch.mustSync) this.#onSynced(member, batch);
        done(error);
      });
    };
    return wal;
  }

  #onSynced(member: SimMember, { hardState }: WalBatch): void {
    this.faults.onWrite(member);
    if (hardState !== undefined) this.#votes.onSynced(member, hardState);
  }

  /** Tells the check which copies a member could not reach, before it acts on that. */
  #patchHost(host: SimRecoveryHost, member: SimMember): void {
    // An operator has given it another disk.
    if (member.id === undefined) this.#votes.onCorruption(member, undefined);

    const unreachable = new Set<Base["owner"]>();
    const ownerOf = ({ name }: BaseSource) =>
      this.cluster.members.find((peer) => name.endsWith(peer.name)) ?? this.#backup;
    const isReachable = (owner: Base["owner"]) =>
      owner instanceof SimBackup ? owner.isReachable : owner?.isUp;

    const observed = (source: BaseSource): BaseSource => ({
      ...source,
      async fetch(wanted, staging) {
        const owner = ownerOf(source);
        const wasReachable = isReachable(owner);
        return source.fetch(wanted, staging).catch((error: unknown) => {
          const isDown = !wasReachable || !isReachable(owner);
          if (isDown && !(error instanceof UnfitBaseError)) unreachable.add(owner);
          throw error;
        });
      },
    });

    const [sourcesOf, withSite] = [host.sourcesOf.bind(host), host.withSite.bind(host)];
    host.sourcesOf = (...args): WithSources => {
      unreachable.clear();
      return (wal, use) => sourcesOf(...args)(wal, (sources, peers) => use(sources.map(observed), peers));
    };
    host.withSite = (work) =>
      withSite((site) =>
        work({
          ...site,
          stage: async (build) => {
            const result = await site.stage(build);
            if (unreachable.size > 0) await this.check.excuseCopies(unreachable, "unreachable copy");
            return result;
          },
        }),
      );

    const askBackup = host.askBackup.bind(host);
    host.askBackup = async (...args) => {
      if (!this.#backup!.isReachable)
        await this.check.excuseCopies(new Set([this.#backup]), "unreachable copy");
      return askBackup(...args);
    };

    const [repair, rebase] = [host.repair.bind(host), host.rebase.bind(host)];
    const checked = async <Failure>(perform: () => Promise<Failure>, takesBack: boolean) => {
      const mayDropTail = await this.check.mayDropTail();
      const failure = await perform();
      if (failure === undefined) this.#guard(() => this.#onRepair(member, takesBack, mayDropTail));
      return failure;
    };
    host.repair = (...args) => checked(() => repair(...args), false);
    host.rebase = (step, survey) => checked(() => rebase(step, survey), step.takesBack !== undefined);

    if (this.#kind === "single") checkAuthKept(host, member, (violation) => this.#runner.fail(violation));

    this.#operator.attach(host, member);
    this.#options.patchHost?.(host, member);
  }

  /** The steps of the backup writer, and of recovery/backup-history.ts. */
  #upload(): void {
    const [member, backup] = [this.cluster.leader, this.#backup];
    if (backup === undefined) return;

    for (const { server } of this.cluster.members)
      server?.log.retain(backup.position.index as Entry["index"]);
    if (member === undefined || !backup.isReachable || this.#isComparing) return;

    // The model uploads from the backend, so that must have all entries.
    const server = member.server!;
    const { appliedTerm, revision } = server.store.position;
    if (appliedTerm !== server.log.term || member.stores!.current.position.revision !== revision) return;

    const { history } = member;
    if (history.kind === "forked" && isFarAbove(revision, history.backupRevision)) member.history = inSync;
    if (member.history.kind !== "in sync") {
      this.#isComparing = true;
      void this.#compareBeforeUpload(member, member.loopHooks!).catch(() => {});
      return;
    }

    // A cluster cannot bump after its start. `LossCheck` covers the revisions that its clients have seen.
    const mayDiffer = this.faults.corruptKeys.has(backup.lastKey) || this.check.mayShiftRevisions;
    const isComparable = this.#kind === "single" && !backup.isEmpty && !mayDiffer;
    const hasOtherWrites = isComparable && !backup.isPartOf(member);
    if (hasOtherWrites && !isFarAbove(revision, backup.revision))
      throw new Violation(
        "unique revisions",
        `revision ${revision} is not above the backup's ${backup.revision}`,
      );
    this.#uploadFrom(member, backup);
  }

  #uploadFrom(member: SimMember, backup: SimBackup): void {
    if (this.cluster.events.nowMs < this.faults.nextUploadMs) {
      backup.announce(member);
      return;
    }

    const earlier = member.backupPosition;
    backup.upload(member, (index) => this.#logs.get(member)!.get(index));
    if (member.backupPosition !== earlier) this.faults.earlierPositions.set(member, earlier);

    for (const follower of this.cluster.members.filter((other) => other.isUp && other !== member))
      follower.backupPosition = member.backupPosition && { ...member.backupPosition, isFromPeer: true };
  }

  async #compareBeforeUpload(member: SimMember, hooks: MemberHooks): Promise<void> {
    const backup = this.#backup!;
    const { history, server, incarnation } = member;
    const { appliedIndex: index, revision } = server!.store.position;
    const isSoleVoter = server!.cluster.voters().length === 1;

    const comparison = await backup.compare({ clusterId: server!.cluster.id, index, revision }, history);
    // Only the loop's verdict is awaited from here on, which a crash can prevent.
    this.#isComparing = false;
    const generation = await hooks.beforeUpload({
      history,
      comparison,
      revision,
      leaseRevisions: 0,
      isSoleVoter,
    });
    if (member.incarnation !== incarnation) return;

    if (generation !== undefined) backup.startGeneration(generation.id);
    member.history = inSync;
    this.#guard(() => this.#upload());
  }

  /** A cluster that may heal itself gets no help, unless the faults excuse that. */
  async #operate(): Promise<void> {
    const { events, members } = this.cluster;
    const isDue = events.nowMs - this.#progressMs >= operatorMs[this.#kind];
    const isTroubled = members.some(
      (member) => !member.isUp || member.hasUnusableData || !member.server!.hasLeader,
    );
    const canAct = events.nowMs > this.faults.downUntilMs && this.#backup?.isReachable !== false;
    if (!isDue || !isTroubled || !canAct) return;

    // The voters do not wait for a learner, which may then be left with entries that they have lost.
    const { withLaterWrites } = this.#operator;
    const wasLearner = (member: SimMember) => this.faults.learners.has(member) || this.check.hasLostPromotion;
    if (
      withLaterWrites !== undefined &&
      wasLearner(withLaterWrites) &&
      this.check.exceptions.use("learner")
    ) {
      this.#progressMs = events.nowMs;
      return this.#operator.moveDataAside(withLaterWrites);
    }

    const { recovery, staleReason } = members[0]!;
    const isAutomatic = recovery === "automatic" || recovery === "default";
    const mayBeStale = this.#operator.hasSeenRollback || this.check.hasLookedStale;
    const isStale = mayBeStale && staleReason !== undefined;
    if (isAutomatic && isStale) this.check.exceptions.use("stale data");
    if (isAutomatic && !isStale) {
      const excuse = await this.check.excuseOperator(this.#attempts.hasSpentAttempt);
      if (excuse === undefined) return;

      this.#log(`an operator is needed: ${excuse}`);
      this.operatorReasons.add(excuse);
    }

    this.#progressMs = events.nowMs;
    await this.check.around(() => {});
    await this.#operator.act();
  }
}
