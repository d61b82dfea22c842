/**
 * Writes the backup while this member is the leader. No client request waits for it: entries are read from
 * the log, and a slow target only increases the part of the log that is retained.
 */

import { EntriesGoneError } from "../../codec/entry-record.ts";
import type { Timer } from "../../lib/clock.ts";
import type { RaftIndex } from "../../lib/ids.ts";
import { LostDataError } from "../../lib/lost-data-error.ts";
import type { Fault } from "../../lib/problems.ts";
import { waitAtMost } from "../../lib/wait-at-most.ts";
import {
  type BackupPosition,
  decodePosition,
  encodePosition,
  type TargetIdentity,
  type VerifiedFiles,
} from "../position.ts";
import { BackupKeyError } from "../read-files.ts";
import { adoptIdentity, confirmIdentity } from "../target-identity.ts";
import { readHeads, type TimelineHead } from "../timelines.ts";
import { leadMsOf } from "./announcements.ts";
import { AuthOffUpdater } from "./auth-off-updater.ts";
import type { BackupDependencies } from "./dependencies.ts";
import { Failures } from "./failures.ts";
import { type FoundParent, findParent, type LogGap } from "./find-parent.ts";
import { Housekeeper } from "./housekeeper.ts";
import type { BackupProgress } from "./metrics.ts";
import { Readiness } from "./readiness.ts";
import { RecoveryPointIndex } from "./recovery-points.ts";
import { TimelineWriter } from "./timeline-writer.ts";
import { FileGoneError } from "./upload.ts";
import { whileProgressing } from "./while-progressing.ts";

/** How often the member records what it has applied, which is the resolution of a restore to a time. */
const pollIntervalMsMax = 1000;
const pollIntervalMsMin = 100;
/** How long a shutdown, or the start of an embedded store, waits for entries to be uploaded. */
const stopTimeoutMs = 1000;
/** A backup that is this much older than `--backup-delay` allows is a problem. */
const lateAfterMs = 300_000;
/** How long a new leader may take to find the end of an existing backup before that is a problem. */
const takeoverMsMax = 30_000;
/** A follower concludes that its leader makes no backup after this many requests, at most this far apart. */
const emptyPollsMax = 3;
const emptyPollMs = 10_000;

const noRecoveryPoint = "the backup has no confirmed recovery point yet";

/**
 * Of `delayMs`, one poll passes before an entry is noticed, and two are left for its upload. Only a poll
 * announces, so the rest is rounded down.
 */
function announceAfterMsOf(delayMs: number, pollIntervalMs: number): number {
  const polls = Math.floor((delayMs - leadMsOf(delayMs)) / pollIntervalMs) - 3;
  return polls * pollIntervalMs;
}

export class BackupWriter {
  readonly #deps: BackupDependencies;
  readonly #points: RecoveryPointIndex;
  readonly #failures: Failures;
  readonly #housekeeper: Housekeeper;
  readonly #authOff: AuthOffUpdater;
  readonly #readiness: Readiness;
  readonly #pollIntervalMs: number;
  /** How long entries wait before the position announces them. */
  readonly #announceAfterMs: number;
  #position: BackupPosition;
  #positionWrite: Promise<void> = Promise.resolve();
  /** When a follower next requests the leader's position, on the monotonic clock. */
  #followAtMs = 0;
  /** Consecutive requests that have returned no position. */
  #emptyPolls = 0;
  #timer: Timer | undefined;
  #round: Promise<void> | undefined;
  #timeline: TimelineWriter | undefined;
  /** The label of the latest restorable point before the current timeline; 0 if none is known. */
  #earlierMs = 0;
  #logGap: LogGap | undefined;
  /** When this member last was not the leader, on the monotonic clock. */
  #followedAtMs: number;
  /** What `prepareToStop` has left of the time that `stop` may take. */
  #stopTimeoutMs = stopTimeoutMs;
  /** The entries up to this index do not wait for `--backup-delay`. */
  #overdueIndex = 0;
  #preparedToStop: Promise<void> | undefined;
  /** Set if `prepareToStop` has given up, so that the lack of a recovery point is no longer temporary. */
  #endsWithoutSnapshot = false;
  #isStopping = false;
  #hasStopped = false;

  private constructor(deps: BackupDependencies, points: RecoveryPointIndex, position: BackupPosition) {
    const { clock, logger, metrics, settings } = deps;
    this.#deps = deps;
    this.#points = points;
    this.#position = position;
    this.#followedAtMs = clock.monotonicMs();
    this.#failures = new Failures(clock, logger, metrics.failures);
    this.#housekeeper = new Housekeeper(deps, () => this.#position);
    this.#authOff = new AuthOffUpdater(deps);
    this.#readiness = new Readiness(deps, () => this.#position);
    this.#pollIntervalMs = Math.min(Math.max(settings.delayMs / 10, pollIntervalMsMin), pollIntervalMsMax);
    this.#announceAfterMs = announceAfterMsOf(settings.delayMs, this.#pollIntervalMs);
  }

  static async start(deps: BackupDependencies): Promise<BackupWriter> {
    const position = decodePosition(await deps.position.read());
    const writer = new BackupWriter(deps, await RecoveryPointIndex.open(deps.points), position);
    writer.#schedulePoll();
    deps.logger.problems?.observe(() => writer.#faults());
    return writer;
  }

  #schedulePoll(): void {
    this.#timer = this.#deps.clock.after(this.#pollIntervalMs, () => {
      this.#poll();
      this.#schedulePoll();
    });
  }

  /** The encoded position, for peers. */
  get positionText(): string {
    return encodePosition({ ...this.#position, hasKey: this.#deps.keyIds.length > 0 });
  }

  /** Undefined unless this member is the leader. */
  get progress(): BackupProgress | undefined {
    const { server, clock } = this.#deps;
    if (!server.isLeaderReady) return undefined;

    const timeline = this.#timeline;
    const wallMs = clock.wallMs();
    const isRestorable = !this.#housekeeper.hasProblem && !this.#authOff.isMissing;

    if (timeline?.chain === undefined) {
      const labelMs = timeline?.restorable?.atMs ?? this.#earlierMs;
      const waitingEntries = Math.max(0, server.applied.index - (timeline?.restorable?.index ?? 0));
      // A time label in the future gives no usable age.
      return { latestMs: isRestorable && labelMs <= wallMs ? labelMs : 0, waitingEntries };
    }

    const waitingEntries = Math.max(0, server.applied.index - timeline.sentIndex);
    if (!isRestorable) return { latestMs: 0, waitingEntries };

    const lagMs = waitingEntries === 0 ? 0 : this.#waitedMs(timeline.sentIndex);
    const ageMs = Math.max(lagMs, timeline.monitor.unconfirmedMs);
    return { latestMs: Math.max(0, wallMs - ageMs), waitingEntries };
  }

  #faults(): Fault[] {
    const { keyFault, targetFault } = this.#readiness;
    const { progress } = this;
    const roleFaults = progress === undefined ? this.#followerFaults() : this.#leaderFaults(progress);

    // The error of a failed upload is more exact than a check of the target.
    const hasUploadError = this.#deps.server.isLeaderReady && this.#failures.message !== undefined;
    return hasUploadError ? [...roleFaults, keyFault] : [...roleFaults, keyFault, targetFault];
  }

  #followerFaults(): Fault[] {
    // While the setting is first rolled out, there is no backup yet.
    const hasStopped = this.#position.written !== undefined && this.#emptyPolls >= emptyPollsMax;
    if (!hasStopped || this.#deps.server.hasSplitBrain) return [];

    const remedy = "set the same backup-to on every member";
    return [{ kind: "backup", text: "no leader continues the backup", remedy }];
  }

  #leaderFaults({ latestMs }: BackupProgress): Fault[] {
    const error = this.#failures.message;
    const text = error
      ? `cannot back up to ${this.#deps.target.location}: ${error}`
      : this.#describeLag(latestMs);
    if (this.#endsWithoutSnapshot) return [{ kind: "backup", text: error ? text : noRecoveryPoint }];
    return [{ kind: "backup", text, isUsualAtFirst: !error }, ...this.#housekeeper.faults];
  }

  /** Returns undefined unless the backup is late, and no other fault explains that. */
  #describeLag(latestMs: number): string | undefined {
    const { clock, settings } = this.#deps;

    const isNewLeader = clock.monotonicMs() - this.#followedAtMs < takeoverMsMax;
    const searchesBackup = this.#timeline === undefined && this.#position.written !== undefined;
    if (isNewLeader && searchesBackup) return undefined;

    const isLate = clock.wallMs() - latestMs > settings.delayMs + lateAfterMs;
    if (!isLate || this.#housekeeper.hasProblem) return undefined;

    if (latestMs === 0) return noRecoveryPoint;
    return `the backup lacks the writes since ${new Date(latestMs).toISOString()}`;
  }

  /** Upper bound of the time that the entry after `index` has been waiting. */
  #waitedMs(index: RaftIndex): number {
    const { clock } = this.#deps;
    const first = this.#points.after(index);
    if (first === undefined) return this.#pollIntervalMs;
    const ms =
      first.recordedMs === undefined ? clock.wallMs() - first.atMs : clock.monotonicMs() - first.recordedMs;
    return Math.abs(ms) + this.#pollIntervalMs;
  }

  /**
   * Uploads what a leader has applied so far, and a snapshot if one is due. Resolves when that is done or has
   * failed, or after the time that a stop may take. The upload then continues. Never rejects.
   */
  async catchUp(): Promise<void> {
    const { clock, server } = this.#deps;

    // Each short process may abandon a snapshot, and end before the housekeeper's first run.
    this.#housekeeper.removeUnfinished();

    this.#overdueIndex = server.applied.index;
    await waitAtMost(clock, stopTimeoutMs, this.#completeNewRound());
  }

  async #completeNewRound(): Promise<void> {
    await this.#round;
    this.#poll();
    await this.#round;

    // That round may have announced a snapshot.
    this.#timeline?.skipLead();
    await this.#runNextRound();
    await this.#timeline?.snapshotSettled();
  }

  /** A round that is running may have missed what the caller has to upload. Never rejects. */
  async #runNextRound(): Promise<void> {
    await this.#round;
    this.#startRound();
    await this.#round;
  }

  /**
   * Call it just before the member stops, while the recovery loop can still permit a first upload. If the
   * target has no snapshot from which this leader's data can be restored, it waits for one, for as long as
   * the upload makes progress. Acts only once, and never rejects.
   * @param hasResponded Whether the target has responded to this process before the writer started.
   */
  prepareToStop(hasResponded: boolean): Promise<void> {
    this.#preparedToStop ??= this.#prepareToStop(hasResponded);
    return this.#preparedToStop;
  }

  async #prepareToStop(hasResponded: boolean): Promise<void> {
    const { clock, server, activity, directory } = this.#deps;
    await this.#startNow();
    if (!server.isLeaderReady) return;

    if (this.#mayLackSnapshot) {
      this.#overdueIndex = server.applied.index;
      const uploaded = this.#completeNewRound();
      const isReachable = hasResponded || activity.hasResponded;
      const isOver = () => !isReachable || this.#failures.isBackingOff || this.#isStopping;
      await whileProgressing({ clock, activity, isBucket: directory === "", isOver }, uploaded);
      this.#endsWithoutSnapshot = this.#mayLackSnapshot;
    }

    const isRecorded = this.#position.restorableIn === this.#restorableIn;
    if (this.#timeline === undefined || isRecorded) return;
    await this.#savePosition({ ...this.#position, restorableIn: this.#restorableIn });
  }

  /** Only a timeline knows, and a slow target may delay that beyond the end of each short run. */
  get #mayLackSnapshot(): boolean {
    const restorableIn = this.#timeline === undefined ? this.#position.restorableIn : this.#restorableIn;
    return restorableIn !== this.#deps.target.location;
  }

  /** @see BackupPosition.restorableIn */
  get #restorableIn(): string | undefined {
    return this.#timeline?.chain === undefined ? undefined : this.#deps.target.location;
  }

  /**
   * Starts a leader's timeline without waiting for the next poll, because `stop` uploads nothing without one.
   * Its time counts towards the limit of `stop`.
   */
  async #startNow(): Promise<void> {
    const { clock, server } = this.#deps;
    if (this.#timeline !== undefined || !server.isLeaderReady) return;

    const deadlineMs = clock.monotonicMs() + stopTimeoutMs;
    this.#poll();
    await waitAtMost(clock, stopTimeoutMs, Promise.resolve(this.#round));
    this.#stopTimeoutMs = Math.max(0, deadlineMs - clock.monotonicMs());
  }

  /** Uploads the remaining entries if that takes at most one second, and stops. */
  async stop(): Promise<void> {
    const { clock, logger, target } = this.#deps;
    this.#isStopping = true;
    this.#timer?.cancel();
    this.#housekeeper.cancel();
    await waitAtMost(clock, this.#stopTimeoutMs, this.#flush());
    this.#hasStopped = true;

    const waitingEntries = this.progress?.waitingEntries ?? 0;
    // An operator who stops the server in order to restore its backup needs to know.
    if (waitingEntries > 0 || this.#timeline?.lacksSnapshot) {
      logger.warn("the latest changes are not in the backup yet; they are uploaded after the next start", {
        target: target.location,
        "waiting-entries": waitingEntries,
      });
    }
    this.#timeline?.stop();
  }

  async #flush(): Promise<void> {
    await this.#round;
    if (this.#timeline === undefined || !this.#deps.server.isLeaderReady) return;
    this.#recordApplied();
    // After a failure the next leader uploads these entries.
    await this.#timeline.sendEntries(0, Number.POSITIVE_INFINITY).catch(() => {});
    if (this.#timeline.chain === undefined) await this.#timeline.snapshotSettled();
  }

  #poll(): void {
    if (this.#isStopping) return;
    this.#recordApplied();
    this.#pollMonitor();
    this.#readiness.poll();
    this.#startRound();
  }

  #readBurst(): void {
    // Nothing is read from the log while a file waits, and a small disk would soon trim those entries.
    this.#timeline?.skipLead();
    this.#poll();
  }

  #startRound(): void {
    if (this.#isStopping) return;
    this.#round ??= this.#runRound().finally(() => {
      this.#round = undefined;
    });
  }

  #pollMonitor(): void {
    const chain = this.#timeline?.chain;
    if (chain !== undefined) this.#timeline?.monitor.poll(chain);
  }

  #recordApplied(): void {
    const { server, clock } = this.#deps;
    this.#points.record({ ...server.applied, atMs: clock.wallMs(), recordedMs: clock.monotonicMs() });
  }

  /** Never rejects. */
  async #runRound(): Promise<void> {
    const { server, log } = this.#deps;
    if (!server.isLeaderReady) {
      this.#housekeeper.cancel();
      this.#timeline?.stop();
      this.#timeline = undefined;
      this.#earlierMs = 0;
      this.#followedAtMs = this.#deps.clock.monotonicMs();
      // A follower that becomes the leader may have to resume from any point.
      log.retain(0 as RaftIndex);
      void this.#followLeader();
      return;
    }

    if (this.#failures.isBackingOff) return;
    try {
      await this.#backUp();
    } catch (error) {
      if (!this.#isStopping) this.#failures.failed(error);
    }
    if (this.#isStopping) return;

    this.#pollMonitor();
    // Also after a failure: the target may be full. Not during a check, whose result may call for another
    // run.
    if (!this.#timeline?.monitor.isChecking) this.#housekeeper.poll(this.#timeline);
  }

  /** Keeps the position current, because the leader may be gone when this member needs it. Never rejects. */
  async #followLeader(): Promise<void> {
    const { clock, settings } = this.#deps;
    if (clock.monotonicMs() < this.#followAtMs) return;

    // No other request starts while this one is pending.
    this.#followAtMs = Number.POSITIVE_INFINITY;
    await this.#adoptPeerPosition();

    const delayMs = Math.min(settings.delayMs, this.#emptyPolls > 0 ? emptyPollMs : Infinity);
    const intervalMs = this.#position.written === undefined ? 0 : delayMs;
    this.#followAtMs = clock.monotonicMs() + Math.max(intervalMs, pollIntervalMsMax);
  }

  /** Returns whether a peer knew a later timeline than this member. Never rejects. */
  async #adoptPeerPosition(): Promise<boolean> {
    // A peer that joined before a bump was settled has the position of the replaced history.
    const replaced = this.#position.generation?.replaces.map(({ timeline }) => timeline) ?? [];
    const texts = await this.#deps.peerPositions();
    const isEmptyPoll = !texts.some(Boolean) && !this.#deps.server.lacksLeader;
    this.#emptyPolls = isEmptyPoll ? this.#emptyPolls + 1 : 0;

    const peers = texts
      .map(decodePosition)
      .filter(({ written }) => !replaced.includes(written?.timeline ?? ""));
    if (this.#isStopping || this.#timeline !== undefined) return false;

    const own = this.#position;
    const indexOf = ({ written }: BackupPosition) => written?.index ?? -1;
    const hasOwnTimeline = ({ written }: BackupPosition) => written?.timeline === own.written?.timeline;
    const latest = peers.reduce((best, peer) => (indexOf(peer) > indexOf(best) ? peer : best), own);
    const isLater = !hasOwnTimeline(latest);

    // A peer on the same timeline may still know more about the verified files and the target.
    const source = isLater ? latest : (peers.find(hasOwnTimeline) ?? own);
    const target = adoptIdentity(this.#deps.directory, own.target, source.target);
    if (isLater) {
      await this.#deps.history?.clear().catch((error: Error) => {
        this.#deps.logger.warn("failed to clear the history state", { error: error.message });
      });
      await this.#savePosition({ ...latest, target, isFromPeer: true, hasKey: undefined });
    } else if (source.verified?.last !== own.verified?.last) {
      await this.#savePosition({ ...own, verified: source.verified });
    }

    await this.#saveIdentity(target);
    return isLater;
  }

  async #saveIdentity(target: TargetIdentity | undefined): Promise<void> {
    const known = this.#position.target;
    const isUnchanged = target?.id === known?.id && target?.directory === known?.directory;
    if (!isUnchanged) await this.#savePosition({ ...this.#position, target });
  }

  /** @throws BackupTargetError if the target is not the one that this cluster has been using. */
  async #confirmTarget(): Promise<void> {
    const { target, directory, peerPositions } = this.#deps;
    if (directory !== "" && this.#position.target === undefined) {
      const texts = await peerPositions();
      const peer = texts.map(decodePosition).find((one) => one.target);
      await this.#saveIdentity(adoptIdentity(directory, undefined, peer?.target));
    }

    const identity = await confirmIdentity(target, directory, this.#position, () => this.#newId());
    await this.#saveIdentity(identity);
  }

  async #prepareTarget(startsTimeline: boolean): Promise<void> {
    await this.#confirmTarget();
    if (startsTimeline) this.#authOff.invalidate();
    await this.#authOff.update();
  }

  #newId(): string {
    return `${this.#deps.random().toString(16)}${this.#deps.random().toString(16)}`;
  }

  async #backUp(): Promise<void> {
    const { log } = this.#deps;
    if (this.#timeline === undefined) {
      this.#timeline = await this.#startTimeline();
      // The entries of that time are not buffered, and a small disk may trim them before the next poll.
      this.#recordApplied();
    }

    const timeline = this.#timeline;
    try {
      await timeline.sendEntries(this.#announceAfterMs, this.#overdueIndex);
    } catch (error) {
      if (!timeline.isEnded) throw error;
      await this.#endTimeline(timeline, error as Error);
      return;
    } finally {
      log.retain(timeline.sentIndex);
    }

    if (this.#authOff.isDue) await this.#prepareTarget(false);
    await timeline.snapshotIfDue();
    if (!timeline.lacksSnapshot) this.#failures.succeeded();
  }

  async #startTimeline(): Promise<TimelineWriter> {
    const deps = this.#deps;
    this.#points.discardAfter(deps.server.applied.index);

    // An empty mount point must not settle the comparison with the backup.
    await this.#confirmTarget();
    const heads = await readHeads(deps.target);
    await this.#checkEncryption([...heads.values()]);

    // The comparison may replace the position's file, so this member's own writes to it must be complete.
    await this.#positionWrite;
    const mustReload = await deps.history?.beforeUpload();
    if (mustReload) this.#position = decodePosition(await deps.position.read());

    const found = await this.#findParent(heads);
    this.#logStart(found);

    const { id, replaces = [] } = found?.generation ?? this.#position.generation ?? {};
    const context = {
      deps,
      points: this.#points,
      generation: { id: id || this.#newId(), replaces },
      savePosition: (position: BackupPosition) =>
        this.#savePosition({
          ...position,
          verified: this.#position.verified,
          target: this.#position.target,
          restorableIn: this.#restorableIn,
        }),
      prepareTarget: (startsTimeline: boolean) => this.#prepareTarget(startsTimeline),
      verifiedFiles: () => this.#position.verified,
      saveVerified: (verified: VerifiedFiles) => this.#savePosition({ ...this.#position, verified }),
      onStall: (error: Error) => this.#failures.failed(error),
      onRelease: () => void this.#runNextRound(),
      onBacklog: () => deps.clock.nextIteration(() => this.#readBurst()),
    };
    return TimelineWriter.start(context, found);
  }

  #logStart(found: FoundParent | undefined): void {
    const { target, keyIds, logger } = this.#deps;
    const fields = {
      target: target.location,
      key: keyIds[0],
      "parent-timeline": found?.parent.timeline,
      "after-index": found?.parent.index,
    };

    if (found === undefined) logger.info("beginning a backup with a snapshot", fields);
    else if (found.start.kind === "extend chain") logger.info("continuing the backup", fields);
    else logger.warn("beginning a backup with a snapshot", { ...fields, reason: found.start.reason });
  }

  /**
   * Warns about plaintext that encryption has left behind. @throws BackupKeyError instead of adding plaintext
   * to an encrypted backup.
   */
  async #checkEncryption(heads: readonly TimelineHead[]): Promise<void> {
    const { keyIds, peerPositions } = this.#deps;
    if (keyIds.length > 0) return this.#warnAboutPlaintext(heads);

    const encrypted = heads.findLast(({ info }) => info?.keyId !== undefined);
    if (encrypted) throw BackupKeyError.missing(encrypted.id, encrypted.info?.keyId, []);
    if (heads.length > 0) return;

    // An empty target does not show whether the backup is meant to be encrypted.
    const texts = await peerPositions();
    const peerHasKey = texts.some((text) => decodePosition(text).hasKey);
    if (peerHasKey) throw new BackupKeyError("another member has --backup-key-file, and this one does not");
  }

  #warnAboutPlaintext(heads: readonly TimelineHead[]): void {
    const { settings, clock, logger } = this.#deps;
    const at = heads.findLastIndex(({ info }) => info !== undefined && info.keyId === undefined);
    if (at < 0) return;

    const untilMs = (heads[at + 1]?.info?.beginMs ?? clock.wallMs()) + settings.retentionMs;
    logger.warn("the backup still has unencrypted files; they remain until they expire or you delete them", {
      "last-timeline": heads[at]!.id,
      "earliest-expiry": settings.retentionMs === 0 ? "never" : new Date(untilMs).toISOString(),
    });
  }

  async #findParent(heads: ReadonlyMap<string, TimelineHead>): Promise<FoundParent | undefined> {
    const found = await findParent(this.#deps, heads, this.#position, this.#logGap);
    if (found !== undefined) return found;

    // A member that has just joined may not have polled the previous leader yet.
    const hasAdopted = await this.#adoptPeerPosition();
    if (!hasAdopted) return undefined;
    return findParent(this.#deps, await readHeads(this.#deps.target), this.#position, this.#logGap);
  }

  #savePosition(position: BackupPosition): Promise<void> {
    // A slow target can respond after the stop, when another server may have the data directory.
    if (this.#hasStopped) return this.#positionWrite;

    this.#position = position;
    const write = () => this.#deps.position.replace(encodePosition(position));
    // A full data disk must not stop the backup.
    this.#positionWrite = this.#positionWrite.then(write).catch((error: Error) => {
      this.#deps.logger.warn("failed to save the backup position", { error: error.message });
    });
    return this.#positionWrite;
  }

  /**
   * Waits for a running snapshot upload: a target that is slower than the writes would otherwise never
   * receive a complete one.
   */
  async #endTimeline(timeline: TimelineWriter, error: Error): Promise<void> {
    this.#deps.logger.warn("the backup cannot continue its timeline and may have a gap", {
      "after-index": timeline.sentIndex,
      error: error.message,
    });

    const isLasting = error instanceof EntriesGoneError || error instanceof LostDataError;
    if (isLasting) this.#logGap = { afterIndex: timeline.sentIndex, reason: error.message };

    // The points may name entries that a shared log has lost, which would end the next timeline as well.
    this.#points.discardAfter(timeline.sentIndex);
    await timeline.snapshotSettled();
    this.#earlierMs = error instanceof FileGoneError ? 0 : (timeline.restorable?.atMs ?? this.#earlierMs);
    timeline.stop();
    this.#timeline = undefined;
  }
}
