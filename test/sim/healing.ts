/**
 * A single member with a backup, whose data becomes corrupt, is rolled back or is lost, while the backup
 * target comes and goes. Such a member may lose writes, so the checkers of `Simulation` do not apply. This
 * one tracks what each fault may cost, and checks that no more is lost and that no revision in the backup
 * repeats.
 */
import type { Config } from "../../src/config/config.ts";
import { LostDataError } from "../../src/lib/lost-data-error.ts";
import { Prng } from "../../src/lib/prng.ts";
import { isLostData } from "../../src/recovery/failure.ts";
import type { MemberHooks } from "../../src/recovery/host.ts";
import { isFarAbove } from "../../src/replication/raft/revision-bump.ts";
import { inSync, newGeneration } from "../../src/server/datadir/history-state.ts";
import { BackendCorruptError } from "../../src/storage/backend/errors.ts";
import { bytesOf, textOf } from "../framework/test-client.ts";
import { Violation } from "./check/violation.ts";
import { Runner } from "./runner.ts";
import { ClusterClient } from "./scenarios/cluster-client.ts";
import type { DurableStore } from "./world/durable-store.ts";
import { backedUpKey, SimBackup } from "./world/sim-backup.ts";
import { SimCluster } from "./world/sim-cluster.ts";
import type { SimMember } from "./world/sim-member.ts";
import type { SimRecoveryHost } from "./world/sim-recovery-host.ts";

export interface HealingOptions {
  readonly seed: number;
  /** By default it depends on the seed. */
  readonly recovery?: Config["recovery"];
  /** Injects a bug into the steps of the recovery loop. */
  readonly patchHost?: ((host: SimRecoveryHost) => void) | undefined;
  readonly log?: (line: string) => void;
}

const faultKinds = [
  "power loss",
  "terminate",
  "target outage",
  "slow uploads",
  "disk image",
  "rollback",
  "lost disk",
  "corrupt row",
  "corrupt database",
  "corrupt WAL",
] as const;
type FaultKind = (typeof faultKinds)[number];

const faultyMs = 150_000;
const faultEveryMs = 5_000;
/** The delay between attempts to heal grows with each. */
const calmMsMax = 1_500_000;
/** How long a member waits before an operator acts. */
const operatorMs = 15_000;

export class HealingSimulation {
  readonly cluster: SimCluster;
  readonly #seed: number;
  readonly #log: HealingOptions["log"];
  readonly #random: Prng;
  readonly #member: SimMember;
  readonly #backup: SimBackup;
  readonly #client: ClusterClient;
  readonly #runner: Runner;
  /** The values are increasing numbers. The member must serve this one, or a later one. */
  #floor = 0;
  #lastValue = 0;
  /** `#floor` when the disk image was taken. */
  #imageFloor = 0;
  /** Changes whenever a fault lowers `#floor`, so that responses from before it are ignored. */
  #epoch = 0;
  /** When a call last succeeded, or an operator last acted. */
  #progressMs = 0;
  /** Until then, the target responds but falls behind. */
  #nextUploadMs = 0;
  #isCalm = false;
  #isComparing = false;

  constructor({ seed, recovery, patchHost, log }: HealingOptions) {
    this.#seed = seed;
    this.#log = log;
    this.#random = new Prng(seed, 30);
    this.cluster = new SimCluster({
      seed,
      size: 1,
      isAuto: true,
      ...(log && { log }),
      hooks: {
        ...(patchHost && { patchHost }),
        onFatal: (member, error) => {
          const isInjected = member.hasUnusableData && isLostData(error);
          if (!isInjected) this.#runner.fail(new Violation("alive", `${error.stack}`));
        },
        onExit: (member) => this.cluster.events.after(500, () => member.start()),
      },
    });
    this.#runner = new Runner(this.cluster.events, calmMsMax);
    this.#client = new ClusterClient(this.cluster);
    this.#backup = new SimBackup(this.#random);
    this.#member = this.cluster.members[0]!;
    this.#member.backup = this.#backup;
    this.cluster.onMessage = (member, message) => {
      // An offline device must boot, so it then takes the repair, although the backup may have more.
      const isOffline = message === "failed to repair or restore the data" && !this.#backup.isReachable;
      if (isOffline && member.repairOutcome === "loses last writes") this.#mayLoseAfter(0);
    };
    this.#member.recovery =
      recovery ?? this.#random.pick(["automatic", "automatic", "default", "manual", "off"] as const);
  }

  /** Rejects with the first violation. */
  async run(): Promise<void> {
    const { events } = this.cluster;
    try {
      this.#member.start();
      void this.#runClient();
      this.#every(500, () => this.#upload());
      this.#every(1_000, () => this.#operate());
      this.#every(faultEveryMs, () => this.#isCalm || this.#inject(this.#random.pick(faultKinds)));
      await this.#runner.runUntil(faultyMs);

      this.#isCalm = true;
      this.#backup.isReachable = true;
      if (this.#member.repairOutcome === "blocked") this.#member.repairOutcome = "complete";
      while (!this.#isHealed)
        await this.#runner.wait(faultyMs, "the member to serve, in sync with its backup");
    } catch (error) {
      const at = `seed ${this.#seed}, at ${events.nowMs.toFixed(0)} ms`;
      const replay = `npm run suite -- sim --healing --seed ${this.#seed} --seeds 1`;
      throw new Error(`${at}: ${(error as Error).message}\n  replay: ${replay}`, { cause: error });
    }
  }

  get #isHealed(): boolean {
    const { server, hasUnusableData, history } = this.#member;
    const hasServed = this.#progressMs > faultyMs && server?.isLeader === true;
    return hasServed && !hasUnusableData && history.kind === "in sync" && this.#backedUpValue >= this.#floor;
  }

  get #backedUpValue(): number {
    const { value } = this.#backup;
    return value === undefined ? 0 : Number(textOf(value));
  }

  #every(meanMs: number, action: () => unknown): void {
    this.cluster.events.after(this.#random.float() * 2 * meanMs, () => {
      this.#runner.check(action);
      this.#every(meanMs, action);
    });
  }

  /** Reads and writes one key. It pauses at times, because an idle member recovers differently. */
  async #runClient(): Promise<void> {
    const [random, { events }] = [this.#random, this.cluster];
    for (;;) {
      const pauseMs = random.chance(0.03) ? random.below(30_000) : random.below(500);
      await new Promise<void>((resolve) => events.after(this.#isCalm ? 500 : pauseMs, resolve));

      const writes = !this.#isCalm && random.chance(0.5);
      await (writes ? this.#put() : this.#get()).catch(() => {});
    }
  }

  async #put(): Promise<void> {
    const [epoch, value] = [this.#epoch, ++this.#lastValue];
    await this.#client.send(this.#member, "put", { key: bytesOf(backedUpKey), value: bytesOf(`${value}`) });
    if (epoch === this.#epoch) this.#floor = value;
  }

  async #get(): Promise<void> {
    // A cache could hide a corrupt row forever.
    if (this.#member.hasUnusableData) this.#member.server?.store.dropCaches();

    const [epoch, floor] = [this.#epoch, this.#floor];
    const { kvs } = await this.#client.send(this.#member, "range", { key: bytesOf(backedUpKey) });
    this.#progressMs = this.cluster.events.nowMs;

    const value = kvs[0] === undefined ? 0 : Number(textOf(kvs[0].value));
    if (epoch === this.#epoch && value < floor)
      this.#runner.fail(
        new Violation("durable", `the member serves write ${value}, and has lost write ${floor}`),
      );
  }

  /** The steps of the backup writer, and of recovery/backup-history.ts. */
  #upload(): void {
    const [member, backup] = [this.#member, this.#backup];
    const { server } = member;
    if (server === undefined || !backup.isReachable || this.#isComparing) return;

    // The model uploads from the backend, so that must have all entries.
    const { appliedTerm, revision } = server.store.position;
    const isLeaderReady = server.isLeader && appliedTerm === server.log.term;
    if (!isLeaderReady || member.stores!.current.position.revision !== revision) return;

    const { history } = member;
    if (history.kind === "forked" && isFarAbove(revision, history.backupRevision)) member.history = inSync;
    if (member.history.kind !== "in sync") {
      this.#isComparing = true;
      void this.#compareBeforeUpload(member.loopHooks!).catch(() => {});
      return;
    }

    const hasOtherWrites = !backup.isEmpty && !backup.isPartOf(member);
    if (hasOtherWrites && !isFarAbove(revision, backup.revision))
      throw new Violation(
        "unique revisions",
        `revision ${revision} is not above the backup's ${backup.revision}`,
      );
    if (this.cluster.events.nowMs >= this.#nextUploadMs) backup.upload(member);
  }

  async #compareBeforeUpload(hooks: MemberHooks): Promise<void> {
    const member = this.#member;
    const { history, server, incarnation } = member;
    const { appliedIndex: index, revision } = server!.store.position;

    const comparison = await this.#backup.compare(
      { clusterId: server!.cluster.id, index, revision },
      history,
    );
    // Only the loop's verdict is awaited from here on, which a crash can prevent.
    this.#isComparing = false;
    const generation = await hooks.beforeUpload({
      history,
      comparison,
      revision,
      leaseRevisions: 0,
      isSoleVoter: true,
    });
    if (member.incarnation !== incarnation) return;

    if (generation !== undefined) this.#backup.startGeneration(generation.id);
    member.history = inSync;
    this.#runner.check(() => this.#upload());
  }

  /**
   * Takes a way out that the member's log offers. A member that may heal itself gets no help with corruption.
   */
  #operate(): void {
    const [member, backup, { nowMs }] = [this.#member, this.#backup, this.cluster.events];
    if (nowMs - this.#progressMs < operatorMs) return;

    const { history, repairOutcome } = member;
    const isWaiting = member.staleReason !== undefined;
    const isStale = isWaiting && history.kind === "behind";

    // Only its own history in the backup can replace keys that a repair loses, and only if that has every
    // write that the member has served. A member whose apply loop waits for a corrupt row uploads no more.
    const isBackupUnfit = history.kind !== "in sync" || member.isAheadOfBackup;
    const hasNoCopy = member.isHalted && repairOutcome === "loses keys" && isBackupUnfit;
    const needsRepair = member.hasUnusableData && (member.recovery !== "automatic" || hasNoCopy);
    const needsRestore = isWaiting && member.recovery === "manual" && backup.isReachable;
    if (!isStale && !needsRepair && !needsRestore) return;

    this.#progressMs = Math.min(nowMs, faultyMs);
    member.crash("kill");
    if (needsRepair) member.repairData();
    else if (isStale && this.#random.chance(0.5))
      member.history = newGeneration(`kept at ${nowMs}`, history.staleness.backupRevision);
    else if (!backup.isEmpty) {
      this.#mayLoseAfter(this.#backedUpValue);
      void backup.restoreInto(member);
    }
    this.cluster.events.after(100, () => member.start());
  }

  #inject(kind: FaultKind): void {
    const [member, backup, random] = [this.#member, this.#backup, this.#random];
    this.#log?.(`${this.cluster.events.nowMs.toFixed(1)} fault: ${kind}`);

    switch (kind) {
      case "power loss":
        this.#losePower();
        break;
      case "terminate":
        void member.stop();
        break;
      case "target outage":
        backup.isReachable = false;
        this.cluster.events.after(random.below(20_000), () => (backup.isReachable = true));
        break;
      case "slow uploads":
        this.#nextUploadMs = this.cluster.events.nowMs + random.below(60_000);
        break;
      case "disk image":
        this.#keepImage();
        break;
      case "rollback":
        this.#whileIntact(() => {
          if (member.rollBack()) this.#mayLoseAfter(this.#imageFloor);
        });
        break;
      case "lost disk":
        this.#loseDisk();
        break;
      case "corrupt row":
        this.#corruptRow();
        break;
      case "corrupt database":
      case "corrupt WAL":
        this.#corruptAtStart(kind === "corrupt WAL");
    }
  }

  #losePower(): void {
    const member = this.#member;

    this.#whileDown(() => {
      // A corrupt row can block the replay of the WAL. The member then cannot serve, and takes the backup.
      const needsBackup = member.hasUnusableData && member.repairOutcome === "loses keys";
      if (needsBackup) this.#mayLoseAfter(this.#backedUpValue);
    });
  }

  #keepImage(): void {
    // A rollback to an image without data would be a lost disk.
    const hasData = this.#member.isUp || this.#member.history.kind === "behind";
    if (!hasData) return;

    this.#whileIntact(() => {
      this.#member.keepImage();
      this.#imageFloor = this.#floor;
    });
  }

  #loseDisk(): void {
    // With `--recovery off`, the member would start a new cluster beside the backup.
    if (this.#member.recovery === "off") return;

    this.#whileDown(() => {
      this.#member.loseDisk();
      this.#mayLoseAfter(this.#backedUpValue);
    });
  }

  /** By itself it may cost nothing, because the member knows the revision that it has served. */
  #corruptRow(): void {
    const member = this.#member;
    const hasRow = this.#floor > 0;
    if (!member.isUp || member.hasUnusableData || !hasRow) return;

    member.repairOutcome = this.#random.pick(["complete", "loses keys", "blocked"] as const);
    (member.stores!.current as DurableStore).corrupt(backedUpKey);
    member.server!.store.dropCaches();
  }

  /** The better of the backup and of a repair is the least that the member must keep. */
  #corruptAtStart(isWal: boolean): void {
    const member = this.#member;
    // Only the backup can replace keys that a repair loses.
    const isBackedUp = member.isUp && member.history.kind === "in sync" && this.#backup.isPartOf(member);
    const outcomes = isBackedUp ? (["complete", "loses keys", "blocked"] as const) : (["complete"] as const);
    const outcome = isWal ? "loses last writes" : this.#random.pick(outcomes);
    if (isWal && !isBackedUp) return;

    this.#whileIntact(() => {
      member.repairOutcome = outcome;
      member.startError = isWal
        ? new LostDataError("the WAL is corrupt")
        : new BackendCorruptError("store", "page", "corrupt");
      if (outcome === "loses keys" || outcome === "loses last writes")
        this.#mayLoseAfter(this.#backedUpValue);
    });
  }

  #mayLoseAfter(value: number): void {
    this.#floor = Math.min(this.#floor, value);
    this.#imageFloor = Math.min(this.#imageFloor, value);
    this.#epoch++;
  }

  #whileIntact(change: () => void): void {
    if (!this.#member.hasUnusableData) this.#whileDown(change);
  }

  #whileDown(change: () => void): void {
    const member = this.#member;
    member.crash("power");
    change();
    this.cluster.events.after(this.#random.below(2_000), () => member.start());
  }
}
