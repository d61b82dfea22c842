/** The faults of `HealingSimulation`. Each tells the checks what it has done. */

import type { Prng } from "../../src/lib/testing/prng.ts";
import { authBuckets } from "../../src/state/auth/auth-state.ts";
import { membershipBuckets } from "../../src/state/membership/cluster.ts";
import { metaBucket } from "../../src/state/membership/conf-state-row.ts";
import { BackendCorruptError } from "../../src/storage/backend/errors.ts";
import type { AttemptsCheck } from "./check/attempts-check.ts";
import type { LossCheck } from "./check/loss-check.ts";
import { authentication, isAheadOfWal, isUnloadable, type Marks, type TailFault } from "./check/readable.ts";
import type { VoteCheck } from "./check/vote-check.ts";
import { type HealingClient, itemKeys } from "./healing-client.ts";
import { type HealingOperator, isSegment } from "./healing-operator.ts";
import { isSameUpload, type SimBackup, type SimPosition } from "./world/sim-backup.ts";
import type { SimCluster } from "./world/sim-cluster.ts";
import type { SimMember } from "./world/sim-member.ts";

export interface FaultOptions {
  readonly cluster: SimCluster;
  readonly backup: SimBackup | undefined;
  readonly random: Prng;
  readonly hasOneFault: boolean;
  readonly marks: Marks;
  readonly check: LossCheck;
  readonly attempts: AttemptsCheck;
  readonly votes: VoteCheck;
  readonly operator: HealingOperator;
  readonly client: HealingClient;
  readonly log: (text: string) => void;
  /** Runs `action`, and fails the simulation if it rejects. */
  readonly guard: (action: () => unknown) => void;
  readonly onRollback: (member: SimMember) => void;
}

const times = <const T>(count: number, item: T): T[] => Array<T>(count).fill(item);

/** These need no second fault in order to matter. The commonest one on real devices is the commonest here. */
const faultsOfOneDisk = [
  ...times(7, "lying card"),
  ...times(3, "unreadable files"),
  "unreadable files after a stop",
  ...times(2, "unreadable files after a change of users"),
  "corrupt row",
  "power loss",
  "long outage",
  "terminate",
] as const;
const commonFaults = [...faultsOfOneDisk, "target outage", "slow uploads", "corrupt backup"] as const;
const singleFaults = [...commonFaults, "disk image", "rollback"] as const;
export type FaultKind = (typeof singleFaults)[number];

/** What a fault does to one of the files of a member. */
type FileFault =
  | TailFault
  | "database"
  | "meta"
  | "row"
  | "stale page"
  | "frame"
  | "stale block"
  | "stale file"
  | "lost disk";

/** What a power failure does to a member. */
type Effect = readonly FileFault[];

/** Four of five cuts hit the end of the WAL, and few hit anything else. */
const effectsOfLyingCard: readonly Effect[] = [
  ...times(4, []),
  ...times(7, ["lost end"]),
  ...times(3, ["hole"]),
  ...times(4, ["garbage"]),
  ["stale page", "lost end"],
  ["meta", "lost end"],
];

const effectsOnAnyFile: readonly Effect[] = [
  ...times(2, []),
  ...times(3, ["database"]),
  ...times(2, ["frame"]),
  ...times(2, ["stale page"]),
  ["row"],
  ["meta"],
  ["lost disk"],
  ["stale block"],
  ["stale file"],
  ["database", "frame"],
  ["meta", "frame"],
  ["row", "frame"],
  ["row", "frame", "garbage"],
  ["stale page", "frame"],
  ["stale page", "stale block"],
  ["meta", "stale block"],
];

/** The database shows the change, and the only intact base may lack it. */
const effectsAfterChange: readonly Effect[] = [
  ["meta", "frame", "garbage"],
  ["meta", "hole"],
  ["meta", "lost end"],
  ["stale page", "lost end"],
];

/** The time of the check after a reboot. The longest exceeds every wait for a peer. */
const checkMs = [0, 0, 300, 3_000, 15_000];
/** A member exits within this time after SIGTERM, and is restarted only later. */
const stopMs = 400;
/** An operator waits this long after a member has started. */
const startMs = 10_000;
/** The most writes that a card holds back after it has acknowledged them. */
const heldWritesMax = 12;

/** A start reads the first of these to compare the database with the WAL, and the others only afterwards. */
const metaBuckets = [metaBucket, membershipBuckets.members, authBuckets.users];
/** The reset of a card reader. Two in a row are still shorter than a lasting error. */
const burstMsMax = 4_000;
/** The log messages that start a step which a crash may interrupt. */
const steps = /tries to repair|checking the database for a member|^repaired the database/;

const isLearner = ({ server }: SimMember): boolean =>
  server?.cluster.member(server.cluster.localId)?.isLearner === true;

export class HealingFaults {
  /** The faults so far. */
  readonly injected = new Set<FaultKind | FileFault>();
  /** The members that have lost the end of their WAL and must suspect that, and have not started since. */
  readonly withLostEnd = new Set<SimMember>();
  /** A repair may have deleted these. */
  readonly corruptKeys = new Set<string | undefined>();
  /** The members that were learners when a fault hit, since the cluster was last intact. */
  readonly learners = new Set<SimMember>();
  /** Each member's record of its uploads before the latest one. */
  readonly earlierPositions = new Map<SimMember, SimPosition | undefined>();
  /** The end of the backup, if a rolled-back disk has never seen that upload. */
  foreignEnd: SimPosition | undefined;
  /** When the last fault hit, or will hit. */
  lastMs = 0;
  /** Until then, the target responds but falls behind. */
  nextUploadMs = 0;
  /** Until then, a fault keeps a member down. */
  downUntilMs = 0;
  readonly #options: FaultOptions;
  /** The synced writes of each member since its last reboot. */
  readonly #writes = new Map<SimMember, number>();
  /** The writes that had to be served when the disk image was taken. */
  #inImage: ReadonlySet<string> | undefined;
  #isStopped = false;

  constructor(options: FaultOptions) {
    this.#options = options;
  }

  /** Whether all members are running voters, and a pair has its witness and does not depend on it. */
  get isRedundant(): boolean {
    const { members, witness } = this.#options.cluster;
    const isVoter = (member: SimMember) => member.isUp && !member.isStopping && !isLearner(member);
    if (!members.every(isVoter)) return false;

    const hasWitness = ({ server }: SimMember) => server!.cluster.witnessId !== undefined;
    return witness === undefined || (members.every(hasWitness) && !this.#isSolo);
  }

  /** Whether the witness would elect only one of the members. */
  get #isSolo(): boolean {
    const { members, witness } = this.#options.cluster;
    return members.some(({ node }) => node!.lastTerm <= (witness?.grantedTerm ?? 0));
  }

  /** Ends the faults, and the outages that they have started. */
  stop(): void {
    const { backup } = this.#options;
    this.#isStopped = true;
    this.nextUploadMs = 0;
    if (backup) backup.isReachable = true;
  }

  onWrite(member: SimMember): void {
    // No card holds back the bootstrap until clients have written.
    if (this.#options.check.required.size === 0) return;

    this.#writes.set(member, (this.#writes.get(member) ?? 0) + 1);
  }

  onMessage(message: string): void {
    const { random, hasOneFault } = this.#options;
    if (steps.test(message) && !hasOneFault && random.chance(0.2)) this.#interrupt();
  }

  /** @param kinds By default, all that suit the variant and the size. */
  injectAny(kinds?: readonly FaultKind[]): Promise<void> | undefined {
    if (this.#isStopped) return;

    const { cluster, random, hasOneFault, attempts, log } = this.#options;
    const ofSize = cluster.members.length === 1 ? singleFaults : commonFaults;
    const kind = random.pick<FaultKind>(kinds ?? (hasOneFault ? faultsOfOneDisk : ofSize));

    log(`fault: ${kind}`);
    this.injected.add(kind);
    this.lastMs = cluster.events.nowMs;
    attempts.onFault();
    return this.#inject(kind, random.pick(cluster.members));
  }

  #inject(kind: FaultKind, member: SimMember): Promise<void> | undefined {
    const { cluster, backup, random, check } = this.#options;
    const { events, members } = cluster;
    const victims = random.chance(0.6) ? members : [member];

    switch (kind) {
      case "power loss":
        return this.#whileDown(victims, () => {});
      case "long outage":
        return this.#whileDown([member], () => {}, 20_000);
      case "terminate":
        this.lastMs += stopMs;
        return void member.stop();
      case "target outage":
        if (backup === undefined) return;
        backup.isReachable = false;
        return void events.after(random.below(20_000), () => (backup.isReachable = true));
      case "slow uploads":
        this.nextUploadMs = events.nowMs + random.below(60_000);
        return;
      case "corrupt backup":
        return check.around(() => this.#corruptBackup());
      case "lying card":
        return this.#failPower(victims, effectsOfLyingCard);
      case "unreadable files":
        return this.#failPower(victims, effectsOnAnyFile);
      case "unreadable files after a stop":
        for (const victim of victims) void victim.stop();
        return this.#failPowerAfter(stopMs, victims, effectsOnAnyFile);
      case "unreadable files after a change of users":
        return this.#enableAuthAndFailPower(victims);
      case "corrupt row":
        return check.around(() => this.#corruptRow(member));
      case "disk image":
        return this.#keepImage(member);
      case "rollback":
        return this.#rollBack(member);
    }
  }

  /** The first point stays, so that there is always one to restore. */
  #corruptBackup(): void {
    const { backup, random } = this.#options;
    const later = backup?.points.slice(1) ?? [];
    for (const point of later.slice(-1 - random.below(3))) point.isCorrupt = true;
  }

  #enableAuthAndFailPower(victims: readonly SimMember[]): undefined {
    const { client, check, random, hasOneFault } = this.#options;
    if (check.required.has(authentication)) return;

    // The client may be pausing, so another fault may come first.
    const startedMs = this.lastMs;
    client.enableAuth(() => {
      const mayInject = !hasOneFault || this.lastMs === startedMs;
      if (mayInject) this.#failPowerAfter(100 + random.below(300), victims, effectsAfterChange);
    });
  }

  #failPowerAfter(delayMs: number, victims: readonly SimMember[], effects: readonly Effect[]): undefined {
    const { cluster, guard } = this.#options;
    this.lastMs = cluster.events.nowMs + delayMs;
    cluster.events.after(delayMs, () => guard(() => this.#isStopped || this.#failPower(victims, effects)));
  }

  #failPower(victims: readonly SimMember[], effects: readonly Effect[]): Promise<void> {
    const { random, hasOneFault } = this.#options;

    return this.#whileDown(victims, async () => {
      for (const member of hasOneFault ? [random.pick(victims)] : victims) {
        const effect = random.pick(effects);
        const isSecondFault = hasOneFault && this.#isSolo;
        if (!isSecondFault) await this.#corruptFiles(member, effect, victims);
      }
    });
  }

  /**
   * Whether the cluster depends on what `fault` destroys. A member that is unaware of its loss and a peer
   * that lags are a quorum, if the third member is down.
   */
  async #isNeeded(member: SimMember, fault: FileFault, victims: readonly SimMember[]): Promise<boolean> {
    // An earlier part of the effect is a trace only if it has found something to corrupt.
    const hasTrace = member.images.stores.some((image) => isUnloadable(member, image));
    const mayLeaveNoTrace = !hasTrace && ["lost end", "hole", "stale block"].includes(fault);
    if (!mayLeaveNoTrace || victims.length < 3) return false;

    const copies = await Promise.all(victims.map((one) => this.#options.marks.copyOf(one)));
    const own = copies.find((copy) => copy.member === member)!;
    return copies.some(({ endIndex }) => endIndex < own.endIndex);
  }

  async #corruptFiles(member: SimMember, effect: Effect, victims: readonly SimMember[]): Promise<void> {
    const { marks, votes, random, hasOneFault, log } = this.#options;
    log(`${member.name}: ${effect.join(" and ") || "none"}`);

    // What has survived the power failure is on the disk.
    for (const image of member.images.stores) image.durableCount = image.written.length;

    for (const fault of effect) {
      const isSecondFault = hasOneFault && (await this.#isNeeded(member, fault, victims));
      if (isSecondFault) return log(`${member.name}: ${fault} is omitted, because a peer lags`);

      this.injected.add(fault);
      await this.#corruptFile(member, fault);
    }

    const copy = await marks.copyOf(member);
    votes.onCorruption(member, copy.hardState);

    const mustSuspectLoss = confirmsNothing(member) || isAheadOfWal(copy);
    if (copy.endsWithMark && mustSuspectLoss) this.withLostEnd.add(member);

    if (!hasOneFault && member.disk.paths().length > 0 && random.chance(0.4)) this.#planBurst(member);
  }

  async #corruptFile(member: SimMember, fault: FileFault): Promise<unknown> {
    const { cluster, marks, random } = this.#options;
    const [image, second] = member.images.stores;
    const hasOneDatabase = image !== undefined && second === undefined && member.disk.paths().some(isSegment);

    // A voter that forgets a vote and cannot notice that may elect two leaders, whatever the recovery does.
    const mayHideVote = cluster.members.length === 1 || confirmsNothing(member);

    switch (fault) {
      case "database":
        if (hasOneDatabase) member.startError = new BackendCorruptError("store", "page", "corrupt");
        return;
      case "meta":
        if (hasOneDatabase) image.corruptBucket = random.pick(metaBuckets);
        return;
      case "stale page":
        if (hasOneDatabase) image.staleKey ??= this.#pickStoredKey(member, random.chance(0.5));
        return;
      case "row":
        return this.#corruptRow(member);
      case "frame":
        return marks.corruptFrame(member, random);
      case "stale block":
        return marks.revertBlock(member, random, mayHideVote);
      case "stale file":
        return this.#revertFile(member);
      case "lost disk":
        return this.#loseDisk(member);
      default:
        return this.#loseHeldWrites(member, fault, mayHideVote);
    }
  }

  async #loseHeldWrites(member: SimMember, fault: TailFault, mayHideVote: boolean): Promise<void> {
    const { marks, random } = this.#options;
    const count = Math.min(this.#writes.get(member) ?? 0, 1 + random.below(heldWritesMax));
    if (count === 0) return;

    await marks.corruptTail(member, random, { fault, count, mayHideVote });
    if (fault === "lost end" && random.chance(0.7)) await this.#loseLaterRows(member);
  }

  /** A card that loses writes in order also loses those to the database, which then shows no loss. */
  async #loseLaterRows(member: SimMember): Promise<void> {
    const [image, second] = member.images.stores;
    if (image === undefined || second !== undefined || image.isClosed || member.hasUnusableData) return;

    const { log } = await this.#options.marks.copyOf(member);
    const indexAt = (at: number) => {
      const step = image.written.at(at);
      return step !== undefined && "memtable" in step ? step.memtable.appliedIndex : 0;
    };
    const isLost = () => log.get(indexAt(-1))?.isReadable === false && log.has(indexAt(-2) + 1);
    while (isLost()) image.written.pop();
    image.durableCount = image.written.length;
  }

  #loseDisk(member: SimMember): void {
    // The member would start a new cluster beside the backup. Without `auto`, its wait is not modeled.
    const isAuto = member.initialClusterState === "auto";
    const isSingle = this.#options.cluster.members.length === 1;
    if (member.recovery === "off" || (!isAuto && isSingle)) return;

    member.loseDisk();
    // As in etcd, it could otherwise vote again under its old ID.
    member.staysDown = !isAuto;
  }

  #revertFile(member: SimMember): void {
    const { random, check, attempts } = this.#options;
    if (random.chance(0.5)) {
      const lost = member.images.stores[0]?.journal.pop();
      if (lost?.event === "rejected") check.exceptions.use("lost rejection");
      if (lost?.event === "attempt") attempts.forget(member);
    } else if (this.earlierPositions.has(member) && member.backupPosition !== undefined) {
      member.backupPosition = this.earlierPositions.get(member);
    }
  }

  /** The errors pass, so they excuse nothing. They may start at any read of a recovery's many scans. */
  #planBurst(member: SimMember): void {
    const { cluster, random, attempts, log } = this.#options;
    const readsBefore = random.below(random.pick([5, 30, 150]));
    const durationMs = random.below(burstMsMax);

    const start = () => {
      log(`${member.name}: reads fail for ${durationMs} ms`);
      attempts.onFault();
      member.readsFailUntilMs = cluster.events.nowMs + durationMs;
    };
    member.plannedBurst = { readsBefore, start };
  }

  /** Returns an old marker, or a key that is overwritten and deleted, if the database has it durably. */
  #pickStoredKey(member: SimMember, isItem = false): string | undefined {
    const { client, random } = this.#options;
    const [image] = member.images.stores;
    const key = isItem ? random.pick(itemKeys) : client.pickOldMarker();
    const hasRow = image?.written
      .slice(0, image.durableCount)
      .some((step) => "memtable" in step && step.memtable.versions.some((row) => row.key === key));
    return hasRow ? key : undefined;
  }

  #corruptRow(member: SimMember): void {
    const key = this.#pickStoredKey(member);
    if (key === undefined || member.hasUnusableData) return;

    member.images.stores[0]!.corruptKeys.add(key);
    this.corruptKeys.add(key);
    member.server?.store.dropCaches();
  }

  #keepImage(member: SimMember): Promise<void> | undefined {
    // A rollback to an image without data would be a lost disk.
    const hasData = member.isUp || member.history.kind === "behind";
    if (!hasData || member.hasUnusableData) return;

    return this.#whileDown([member], () => {
      member.keepImage();
      this.#inImage = this.#options.check.required;
    });
  }

  #rollBack(member: SimMember): Promise<void> | undefined {
    if (member.hasUnusableData) return;

    const { backup, attempts, operator, check, onRollback } = this.#options;
    return this.#whileDown([member], () => {
      if (!member.rollBack()) return;

      const end = backup?.position;
      this.foreignEnd = isSameUpload(end, member.backupPosition) ? undefined : end;
      attempts.forget(member);
      onRollback(member);
      operator.hasSeenRollback = true;
      check.keepOnly(this.#inImage!);
      check.allowRepeats("stale data");
    });
  }

  /** Cuts the power of a member that is recovering, within the next moments. */
  #interrupt(): void {
    const { cluster, random, guard } = this.#options;
    const member = cluster.members.find(({ isUp, isRunning }) => isRunning && !isUp);
    if (member === undefined) return;

    cluster.events.after(random.below(400), () =>
      guard(() => this.#isStopped || this.#whileDown([member], () => {})),
    );
  }

  async #whileDown(members: readonly SimMember[], change: () => unknown, downMsMax = 2_000): Promise<void> {
    const { cluster, check, operator, attempts, random } = this.#options;
    for (const member of cluster.members.filter(isLearner)) this.learners.add(member);

    await check.around(() => {
      for (const member of members) member.reboot();
      return change();
    });

    const { events } = cluster;
    operator.forget();
    attempts.onFault();
    for (const member of members) {
      this.#writes.delete(member);
      member.check.durationMs = random.pick(checkMs);
      const upMs = events.nowMs + downMsMax + member.check.durationMs + startMs;
      this.downUntilMs = Math.max(this.downUntilMs, upMs);
      events.after(random.below(downMsMax), () => member.start());
    }
  }
}

/** Whether the member's database is unusable, and was not closed. */
function confirmsNothing(member: SimMember): boolean {
  const [image] = member.images.stores;
  return image !== undefined && isUnloadable(member, image) && !image.isClosed;
}
