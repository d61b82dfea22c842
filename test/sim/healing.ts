/**
 * One, two or three members, mostly with a backup, whose databases, rows, WAL frames and backup files become
 * unreadable or stale. Such a cluster may lose writes, so the checkers of `Simulation` do not apply.
 * check/loss-check.ts derives from the faults what it must keep, and when it may need an operator.
 */

import type { Entry } from "../../src/codec/raftpb/entry.ts";
import type { Config } from "../../src/config/config.ts";
import { RepairWantedError } from "../../src/lib/lost-data-error.ts";
import { Prng } from "../../src/lib/prng.ts";
import { failedWith } from "../../src/recovery/failure.ts";
import type { MemberHooks } from "../../src/recovery/host.ts";
import { type BaseSource, UnfitBaseError } from "../../src/recovery/rebuild/base-source.ts";
import type { WithSources } from "../../src/recovery/rebuild/perform.ts";
import { isFarAbove } from "../../src/replication/raft/revision-bump.ts";
import { inSync } from "../../src/server/datadir/history-state.ts";
import { authBuckets } from "../../src/state/auth/auth-state.ts";
import { membershipBuckets } from "../../src/state/membership/cluster.ts";
import { metaBucket } from "../../src/state/membership/conf-state-row.ts";
import { BackendCorruptError } from "../../src/storage/backend/errors.ts";
import type { Wal } from "../../src/storage/wal/wal.ts";
import { bytesOf, textOf } from "../framework/test-client.ts";
import { AttemptsCheck } from "./check/attempts-check.ts";
import { LossCheck } from "./check/loss-check.ts";
import { type Base, isUnloadable, Marks } from "./check/readable.ts";
import { Violation } from "./check/violation.ts";
import { HealingOperator, isSegment } from "./healing-operator.ts";
import { Runner } from "./runner.ts";
import { ClusterClient } from "./scenarios/cluster-client.ts";
import { isSameUpload, SimBackup, type SimPosition } from "./world/sim-backup.ts";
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
  /** By default, all that suit the size. */
  readonly faults?: readonly FaultKind[] | undefined;
  /** Injects a bug into the steps of the recovery loop. */
  readonly patchHost?: ((host: SimRecoveryHost, member: SimMember) => void) | undefined;
  readonly log?: (line: string) => void;
}

const commonFaults = [
  "power loss",
  "long outage",
  "terminate",
  "target outage",
  "slow uploads",
  "corrupt backup",
  "unreadable files",
  "unreadable files",
  "unreadable files",
  "unreadable files after a stop",
  "corrupt row",
] as const;
const singleFaults = [...commonFaults, "disk image", "rollback"] as const;
type FaultKind = (typeof singleFaults)[number];

/** What a power failure does to a member. */
const effects = [
  "none",
  "none",
  "database",
  "database",
  "database",
  "frame",
  "frame",
  "row",
  "both",
  "meta",
  "meta and frame",
  "lost disk",
  "stale page",
  "stale page",
  "stale block",
  "stale page and block",
  "meta and block",
  "stale file",
] as const;

/** The time of the check after a reboot. The longest exceeds every wait for a peer. */
const checkMs = [0, 0, 300, 3_000, 15_000];
/** A member exits within this time after SIGTERM, and is restarted only later. */
const stopMs = 400;

/** A start reads the first of these to compare the database with the WAL, and the others only afterwards. */
const metaBuckets = [metaBucket, membershipBuckets.members, authBuckets.users];
/** The reset of a card reader. Two in a row are still shorter than a lasting error. */
const burstMsMax = 4_000;

const faultyMs = { single: 50_000, cluster: 30_000 };
const faultEveryMs = 4_000;
/** The delay between attempts to heal grows with each. */
const calmMsMax = 600_000;
/** An operator waits this long after a member has started. */
const startMs = 10_000;
/** How long the cluster is out of service before an operator acts. */
const operatorMs = { single: 15_000, cluster: 45_000 };
/** The log messages that start a step which a crash may interrupt. */
const steps = /tries to repair|checking the database for a member|^repaired the database/;

const isLearner = ({ server }: SimMember): boolean =>
  server?.cluster.member(server.cluster.localId)?.isLearner === true;

export class HealingSimulation {
  readonly cluster: SimCluster;
  readonly check: LossCheck;
  readonly #options: HealingOptions;
  readonly #random: Prng;
  readonly #kind: "single" | "cluster";
  readonly #backup: SimBackup | undefined;
  readonly #client: ClusterClient;
  readonly #runner: Runner;
  readonly #marks = new Marks();
  readonly #attempts = new AttemptsCheck();
  readonly #operator: HealingOperator;
  /** The entries that each member has saved, by index. */
  readonly #logs = new Map<SimMember, Map<number, Entry>>();
  /** The ID with which each member has last started. */
  readonly #ids = new Map<SimMember, SimMember["id"]>();
  /** The members that have lost the end of their WAL and their database, and have not started since. */
  readonly #withLostEnd = new Set<SimMember>();
  /** The writes that had to be served when the disk image was taken. */
  #inImage: ReadonlySet<string> | undefined;
  /** A repair may have deleted these. */
  readonly #corruptKeys = new Set<string | undefined>();
  /** The members that were learners when a fault hit, since the cluster was last intact. */
  readonly #learners = new Set<SimMember>();
  /** Each member's record of its uploads before the latest one. */
  readonly #earlierPositions = new Map<SimMember, SimPosition | undefined>();
  /** The end of the backup, if a rolled-back disk has never seen that upload. */
  #foreignEnd: SimPosition | undefined;
  #lastKey = 0;
  /** When a read last succeeded, or an operator last acted. */
  #progressMs = 0;
  #servedMs = 0;
  /** Until then, the target responds but falls behind. */
  #nextUploadMs = 0;
  /** Until then, a fault keeps a member down. */
  #downUntilMs = 0;
  #isCalm = false;
  #isComparing = false;

  constructor(options: HealingOptions) {
    const { seed, log } = options;
    const random = new Prng(seed, 30);
    const size = options.size ?? random.pick([1, 1, 2, 3] as const);
    this.#options = options;
    this.#random = random;
    this.#kind = size === 1 ? "single" : "cluster";

    const settings = ["automatic", "automatic", "default", "default", "default", "manual", "off"] as const;
    const recovery = options.recovery ?? random.pick(size === 1 ? settings : settings.slice(1, -1));
    const mayLackAuto = size !== 2 && recovery === "default";
    const isAuto = options.isAuto ?? (!mayLackAuto || random.chance(0.4));

    this.cluster = new SimCluster({
      seed,
      size,
      isAuto,
      hasWitness: size === 2,
      settings: { snapshotCount: random.pick([10, 100]), retainedBytesMax: random.pick([0, 1_000_000]) },
      ...(log && { log }),
      hooks: {
        patchHost: (host, member) => this.#patchHost(host, member),
        wrapWal: (wal, member) => this.#observe(wal, member),
        onServer: (_, member) => this.#onStart(member),
        onFatal: (member, error) => this.#guard(() => this.#onFailure(member, error)),
        onExit: (member) => this.cluster.events.after(500, () => member.start()),
      },
    });
    this.#runner = new Runner(this.cluster.events, calmMsMax);
    this.#client = new ClusterClient(this.cluster);

    const { cluster } = this;
    const backup = random.chance(0.8) ? new SimBackup(random) : undefined;
    for (const member of cluster.members) Object.assign(member, { backup, recovery });
    this.#backup = backup;

    this.check = new LossCheck(cluster.members, backup, this.#marks);
    this.#operator = new HealingOperator({
      cluster,
      backup,
      check: this.check,
      random,
      log: (text) => this.#log(text),
    });
    cluster.onMessage = (member, message, fields) => {
      this.#operator.read(member, message, fields);
      if (message === "forcing restart member") member.forcesNewCluster = false;
      if (steps.test(message) && random.chance(0.2)) this.#interrupt();
    };
  }

  /** Rejects with the first violation. */
  async run(): Promise<void> {
    const { events } = this.cluster;
    const endMs = faultyMs[this.#kind];
    const { faults = this.#kind === "single" ? singleFaults : commonFaults } = this.#options;
    try {
      this.cluster.startAll();
      void this.#runClient();
      this.#every(500, () => this.#upload());
      this.#every(2_000, () => this.#operate());
      await this.#runner.runUntil(3_000);

      this.#every(faultEveryMs, () => this.#isCalm || this.#inject(this.#random.pick(faults)));
      await this.#runner.runUntil(endMs);

      this.#isCalm = true;
      this.#nextUploadMs = 0;
      if (this.#backup) this.#backup.isReachable = true;
      this.cluster.startAll();
      while (!this.#isHealed || this.#servedMs <= endMs)
        await this.#runner.wait(endMs, "the cluster to serve, intact and in sync with its backup");
    } catch (error) {
      const { seed } = this.#options;
      const replay = `npm run suite -- sim --healing --seed ${seed} --seeds 1`;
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

    const hasLostEnd = this.#withLostEnd.delete(member);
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

  /** Checks a database that a single member has installed by itself. */
  async #onRepair(member: SimMember, takesBack: boolean): Promise<void> {
    const { name, recovery } = member;
    const isForeign =
      this.#foreignEnd !== undefined && isSameUpload(this.#foreignEnd, this.#backup!.position);
    if (takesBack && isForeign)
      throw new Violation("stale data", `the old image of ${name} has taken the backup's writes`);
    if (recovery === "automatic" || this.#kind === "cluster") return;

    const lost = await this.check.knownLossOf(member);
    if (lost !== undefined) throw new Violation("lossless", `${name} has given up write ${lost} by itself`);
  }

  #observe(wal: Wal, member: SimMember): Wal {
    const log = this.#logs.get(member) ?? new Map<number, Entry>();
    this.#logs.set(member, log);

    const save = wal.save.bind(wal);
    wal.save = (batch, done) => {
      for (const entry of batch.entries) log.set(entry.index, entry);
      save(batch, done);
    };
    return wal;
  }

  /** Tells the check which copies a member could not reach, before it acts on that. */
  #patchHost(host: SimRecoveryHost, member: SimMember): void {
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
    const checked = <Failure>(failure: Failure, takesBack: boolean) => {
      if (failure === undefined) this.#guard(() => this.#onRepair(member, takesBack));
      return failure;
    };
    host.repair = async (...args) => checked(await repair(...args), false);
    host.rebase = async (step, survey) => checked(await rebase(step, survey), step.takesBack !== undefined);

    this.#operator.attach(host, member);
    this.#options.patchHost?.(host, member);
  }

  /** Writes and reads. It pauses at times, because an idle member recovers differently. */
  async #runClient(): Promise<void> {
    const [random, { events, members }] = [this.#random, this.cluster];
    for (;;) {
      const pauseMs = random.chance(0.01) ? random.below(20_000) : random.below(300);
      await new Promise<void>((resolve) => events.after(this.#isCalm ? 500 : pauseMs, resolve));

      const member = random.pick(members);
      const call = random.chance(this.#isCalm ? 0.3 : 0.7) ? this.#put(member) : this.#get(member);
      await call.catch((error: unknown) => error instanceof Violation && this.#runner.fail(error));
    }
  }

  /** Some writes need an old value, so that a corrupt row blocks their replay. */
  async #put(member: SimMember): Promise<void> {
    const [random, { check }] = [this.#random, this];
    const { epoch } = check;
    const oldKey = random.chance(0.1) ? this.#pickOldKey() : undefined;
    const ignoreValue = oldKey !== undefined;
    const key = oldKey ?? `k${++this.#lastKey}`;
    const value = bytesOf(ignoreValue ? "" : key.padEnd(1_000, "."));

    const { header } = await this.#client.send(member, "put", { key: bytesOf(key), value, ignoreValue });
    if (epoch === check.epoch) check.acknowledged(ignoreValue ? undefined : key, Number(header!.revision));
  }

  /** Picks one of the first keys that were acknowledged, so that faults and writes often meet in a row. */
  #pickOldKey(): string | undefined {
    return [...this.check.required][this.#random.below(3)];
  }

  async #get(member: SimMember): Promise<void> {
    // A cache could hide a corrupt row forever.
    if (member.hasUnusableData) member.server?.store.dropCaches();

    const { check } = this;
    const { epoch, required } = check;
    const range = { key: bytesOf("k"), rangeEnd: bytesOf("l"), keysOnly: !member.hasUnusableData };
    const { kvs } = await this.#client.send(member, "range", range);
    if (epoch !== check.epoch) return;

    check.served(new Set(kvs.map(({ key }) => textOf(key))), required);
    this.#servedMs = this.cluster.events.nowMs;
    if (!this.#isHealed) return;

    this.#progressMs = this.#servedMs;
    this.#operator.forget();
    this.#learners.clear();
    check.forgetFaults();

    // An old image without a write counts as healed even before its comparison with the backup.
    const isCompared = this.#backup === undefined || this.cluster.leader!.history.kind === "in sync";
    if (isCompared) this.#operator.hasSeenRollback = false;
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
    const mayDiffer = this.#corruptKeys.has(backup.lastKey) || this.check.used.has("lost rejection");
    const isComparable = this.#kind === "single" && !backup.isEmpty && !mayDiffer;
    const hasOtherWrites = isComparable && !backup.isPartOf(member);
    if (hasOtherWrites && !isFarAbove(revision, backup.revision))
      throw new Violation(
        "unique revisions",
        `revision ${revision} is not above the backup's ${backup.revision}`,
      );
    if (this.cluster.events.nowMs >= this.#nextUploadMs) this.#uploadFrom(member, backup);
  }

  #uploadFrom(member: SimMember, backup: SimBackup): void {
    const earlier = member.backupPosition;
    backup.upload(member, (index) => this.#logs.get(member)!.get(index));
    if (member.backupPosition !== earlier) this.#earlierPositions.set(member, earlier);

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
    const canAct = events.nowMs > this.#downUntilMs && this.#backup?.isReachable !== false;
    if (!isDue || !isTroubled || !canAct) return;

    // The voters do not wait for a learner, which may then be left with entries that they have lost.
    const { withLaterWrites } = this.#operator;
    const wasLearner = (member: SimMember) => this.#learners.has(member) || this.check.hasLostPromotion;
    if (withLaterWrites !== undefined && wasLearner(withLaterWrites)) {
      this.check.used.add("learner");
      this.#progressMs = events.nowMs;
      return this.#operator.moveDataAside(withLaterWrites);
    }

    const { recovery, staleReason } = members[0]!;
    const isAutomatic = recovery === "automatic" || recovery === "default";
    const mayBeStale = this.#operator.hasSeenRollback || this.check.hasLookedStale;
    const isStale = mayBeStale && staleReason !== undefined;
    if (isAutomatic && !isStale) {
      const excuse = await this.check.excuseOperator(this.#attempts.hasSpentAttempt);
      if (excuse === undefined) return;

      this.#log(`an operator is needed: ${excuse}`);
    }

    this.#progressMs = events.nowMs;
    await this.check.around(() => {});
    await this.#operator.act();
  }

  #inject(kind: FaultKind): Promise<void> | undefined {
    const [backup, random, { events, members }] = [this.#backup, this.#random, this.cluster];
    const member = random.pick(members);
    this.#log(`fault: ${kind}`);
    this.#attempts.onFault();

    switch (kind) {
      case "power loss":
        return this.#whileDown(random.chance(0.5) ? members : [member], () => {});
      case "long outage":
        return this.#whileDown([member], () => {}, 20_000);
      case "terminate":
        return void member.stop();
      case "target outage":
        if (backup === undefined) return;
        backup.isReachable = false;
        return void events.after(random.below(20_000), () => (backup.isReachable = true));
      case "slow uploads":
        this.#nextUploadMs = events.nowMs + random.below(60_000);
        return;
      case "corrupt backup":
        return this.check.around(() => this.#corruptBackup());
      case "unreadable files":
        return this.#failPower(random.chance(0.7) ? members : [member]);
      case "unreadable files after a stop":
        return this.#stopAndFailPower(random.chance(0.7) ? members : [member]);
      case "corrupt row":
        return this.check.around(() => this.#corruptRow(member));
      case "disk image":
        return this.#keepImage(member);
      case "rollback":
        return this.#rollBack(member);
    }
  }

  /** The first point stays, so that there is always one to restore. */
  #corruptBackup(): void {
    const later = this.#backup?.points.slice(1) ?? [];
    for (const point of later.slice(-1 - this.#random.below(3))) point.isCorrupt = true;
  }

  #stopAndFailPower(victims: readonly SimMember[]): undefined {
    for (const member of victims) void member.stop();
    this.cluster.events.after(stopMs, () => this.#guard(() => this.#isCalm || this.#failPower(victims)));
  }

  #failPower(victims: readonly SimMember[]): Promise<void> {
    return this.#whileDown(victims, async () => {
      for (const member of victims) await this.#corruptFiles(member, this.#random.pick(effects));
    });
  }

  async #corruptFiles(member: SimMember, effect: (typeof effects)[number]): Promise<void> {
    this.#log(`${member.name}: ${effect}`);

    const hasOneDatabase = member.images.stores.length === 1 && member.disk.paths().some(isSegment);
    if ((effect === "database" || effect === "both") && hasOneDatabase)
      member.startError = new BackendCorruptError("store", "page", "corrupt");
    if (effect.startsWith("meta") && hasOneDatabase)
      member.images.stores[0]!.corruptBucket = this.#random.pick(metaBuckets);
    if (effect.startsWith("stale page") && hasOneDatabase) this.#revertPage(member);
    if (effect.endsWith("block")) await this.#revertBlock(member);
    if (effect === "stale file") this.#revertFile(member);
    if (effect.endsWith("frame") || effect === "both") await this.#marks.corruptFrame(member, this.#random);
    if (effect === "row") this.#corruptRow(member);
    if (this.#random.chance(0.4)) this.#planBurst(member);
    if (effect === "lost disk") this.#loseDisk(member);
  }

  #loseDisk(member: SimMember): void {
    // The member would start a new cluster beside the backup. Without `auto`, its wait is not modeled.
    const isAuto = member.initialClusterState === "auto";
    if (member.recovery === "off" || (!isAuto && this.#kind === "single")) return;

    member.loseDisk();
    // As in etcd, it could otherwise vote again under its old ID.
    member.staysDown = !isAuto;
  }

  #revertPage(member: SimMember): void {
    const key = this.#pickStoredKey(member);
    if (key !== undefined) member.images.stores[0]!.staleKey ??= key;
  }

  /** A cluster member whose loss nothing reveals breaks Raft's assumptions. `--lost-tails` covers that. */
  async #revertBlock(member: SimMember): Promise<void> {
    const [image] = member.images.stores;
    const confirmsNothing = image !== undefined && isUnloadable(member, image) && !image.isClosed;
    await this.#marks.revertBlock(member, this.#random, this.#kind === "single" || confirmsNothing);

    const { endsWithMark } = await this.#marks.copyOf(member);
    if (endsWithMark && confirmsNothing) this.#withLostEnd.add(member);
  }

  #revertFile(member: SimMember): void {
    if (this.#random.chance(0.5)) {
      const lost = member.images.stores[0]?.journal.pop();
      if (lost?.event === "rejected") this.check.used.add("lost rejection");
      if (lost?.event === "attempt") this.#attempts.forget(member);
    } else if (this.#earlierPositions.has(member) && member.backupPosition !== undefined) {
      member.backupPosition = this.#earlierPositions.get(member);
    }
  }

  /** The errors pass, so they excuse nothing. They may start at any read of a recovery's many scans. */
  #planBurst(member: SimMember): void {
    const random = this.#random;
    const readsBefore = random.below(random.pick([5, 30, 150]));
    const durationMs = random.below(burstMsMax);

    const start = () => {
      this.#log(`${member.name}: reads fail for ${durationMs} ms`);
      this.#attempts.onFault();
      member.readsFailUntilMs = this.cluster.events.nowMs + durationMs;
    };
    member.plannedBurst = { readsBefore, start };
  }

  /** Returns an old key, if the member's database has it durably. */
  #pickStoredKey(member: SimMember): string | undefined {
    const [image] = member.images.stores;
    const key = this.#pickOldKey();
    const hasRow = image?.written
      .slice(0, image.durableCount)
      .some((step) => "memtable" in step && step.memtable.versions.some((row) => row.key === key));
    return hasRow ? key : undefined;
  }

  #corruptRow(member: SimMember): void {
    const key = this.#pickStoredKey(member);
    if (key === undefined || member.hasUnusableData) return;

    member.images.stores[0]!.corruptKeys.add(key);
    this.#corruptKeys.add(key);
    member.server?.store.dropCaches();
  }

  #keepImage(member: SimMember): Promise<void> | undefined {
    // A rollback to an image without data would be a lost disk.
    const hasData = member.isUp || member.history.kind === "behind";
    if (!hasData || member.hasUnusableData) return;

    return this.#whileDown([member], () => {
      member.keepImage();
      this.#inImage = this.check.required;
    });
  }

  #rollBack(member: SimMember): Promise<void> | undefined {
    if (member.hasUnusableData) return;

    return this.#whileDown([member], () => {
      if (!member.rollBack()) return;

      const end = this.#backup?.position;
      this.#foreignEnd = isSameUpload(end, member.backupPosition) ? undefined : end;
      this.#attempts.forget(member);
      this.#logs.get(member)!.clear();
      this.#operator.hasSeenRollback = true;
      this.check.keepOnly(this.#inImage!);
      this.check.allowRepeats("stale data");
    });
  }

  /** Cuts the power of a member that is recovering, within the next moments. */
  #interrupt(): void {
    const member = this.cluster.members.find(({ isUp, isRunning }) => isRunning && !isUp);
    if (member === undefined) return;

    this.cluster.events.after(this.#random.below(400), () =>
      this.#guard(() => this.#isCalm || this.#whileDown([member], () => {})),
    );
  }

  async #whileDown(members: readonly SimMember[], change: () => unknown, downMsMax = 2_000): Promise<void> {
    for (const member of this.cluster.members.filter(isLearner)) this.#learners.add(member);

    await this.check.around(() => {
      for (const member of members) member.reboot();
      return change();
    });

    const { events } = this.cluster;
    this.#operator.forget();
    this.#attempts.onFault();
    for (const member of members) {
      member.check.durationMs = this.#random.pick(checkMs);
      const upMs = events.nowMs + downMsMax + member.check.durationMs + startMs;
      this.#downUntilMs = Math.max(this.#downUntilMs, upMs);
      events.after(this.#random.below(downMsMax), () => member.start());
    }
  }
}
