/**
 * Checks on every member that it could back up as the leader, and that its key file could restore the backup.
 * It never writes. Only the leader checks that a restore would choose this cluster's history
 * (restore-check.ts), because the result is the same for every member that has the same target. See
 * ../DESIGN.md.
 */
import { messageOf } from "../../lib/caught.ts";
import type { Fault } from "../../lib/problems.ts";
import type { BackupPosition } from "../position.ts";
import { BackupTargetError } from "../target.ts";
import { requireIdentity } from "../target-identity.ts";
import { readTimelineFile } from "../timeline-file.ts";
import type { BackupDependencies } from "./dependencies.ts";
import { probeIntervalMs } from "./other-writers.ts";

const keyFileIntervalMs = 5000;
/**
 * A bucket's settings rarely change, so it is checked once in this many probe intervals: hourly by default.
 */
const probesPerBucketCheck = 12;
const intervalMsMax = 3_600_000;
const retryMsMin = 5000;

/** How long a finding must last before it is a problem. */
const graceMs = {
  /**
   * A second check suffices. The first may have fallen between the two steps of a replacement or a remount.
   */
  mistake: 4000,
  outage: 300_000,
  /** Members differ while they are restarted one by one with a new setting. */
  rollout: 900_000,
} as const;

interface Finding {
  readonly cause: keyof typeof graceMs;
  readonly text: string;
  readonly remedy?: string;
}

export class Readiness {
  readonly #deps: BackupDependencies;
  readonly #position: () => BackupPosition;
  readonly #target: RepeatedCheck;
  readonly #keyFile: RepeatedCheck;
  /** The timeline that was last requested. */
  #timeline: string | undefined;
  /** The last one that the target had. */
  #foundTimeline: string | undefined;
  /**
   * The key that encrypts that timeline. Undefined if none does, or if this member's target does not have the
   * timeline.
   */
  #clusterKeyId: string | undefined;
  /**
   * Whether this process once had the cluster's key. If it lacks the key now, its own restart is probably
   * next.
   */
  #hadClusterKey = false;

  constructor(deps: BackupDependencies, position: () => BackupPosition) {
    this.#deps = deps;
    this.#position = position;

    const probeMs = probeIntervalMs(deps);
    const isBucket = deps.directory === "";
    const intervalMs = isBucket ? Math.min(probesPerBucketCheck * probeMs, intervalMsMax) : probeMs;
    this.#target = new RepeatedCheck(deps, { intervalMs, retryMsMax: probeMs }, () => this.#checkTarget());

    const keyFileSchedule = { intervalMs: keyFileIntervalMs, retryMsMax: keyFileIntervalMs };
    this.#keyFile = new RepeatedCheck(deps, keyFileSchedule, () => this.#checkKeyFile());
  }

  /** Starts the checks that are due, and does not wait for them. */
  poll(): void {
    // A new timeline may have another key, or be in another target.
    const isNewTimeline = this.#position().written?.timeline !== this.#timeline;
    this.#target.poll(isNewTimeline);
    this.#keyFile.poll(false);
  }

  get targetFault(): Fault {
    const { problem, hasHung } = this.#target;
    const text = hasHung ? "it does not respond" : problem?.text;
    return {
      kind: "backup",
      subject: "target",
      text: text && `cannot back up to ${this.#deps.target.location}: ${text}`,
      remedy: problem?.remedy,
    };
  }

  get keyFault(): Fault {
    const { problem } = this.#keyFile;
    return { kind: "backup", subject: "key", text: problem?.text, remedy: problem?.remedy };
  }

  async #checkTarget(): Promise<Finding | undefined> {
    const { target, directory, local } = this.#deps;
    const position = this.#position();
    const timeline = position.written?.timeline;
    this.#timeline = timeline;

    const isDirectory = directory !== "";
    try {
      if (isDirectory) {
        await requireIdentity(target, directory, position);
        await local.requireWritable(directory);

        // The directory may be a mounted bucket, which serves the two checks above from its cache. To read
        // the timeline file, it would list the timeline and download the file, so that is done only once per
        // timeline.
        if (timeline !== undefined && timeline === this.#foundTimeline) return undefined;
      }
      if (timeline !== undefined) return await this.#checkTimeline(timeline);

      // There is no backup yet. A listing fails for wrong credentials and for a missing bucket.
      await target.directories();
      return undefined;
    } catch (error) {
      const isLasting = error instanceof BackupTargetError && error.isMisconfigured;
      return { cause: isLasting ? "mistake" : "outage", text: messageOf(error) };
    }
  }

  /** A timeline's ID is unique, so a target that has the cluster's latest one is the cluster's target. */
  async #checkTimeline(timeline: string): Promise<Finding | undefined> {
    const { target, keyIds } = this.#deps;
    try {
      const { keyId } = await readTimelineFile(target, timeline);
      this.#foundTimeline = timeline;
      this.#clusterKeyId = keyId;
      this.#hadClusterKey ||= keyId === undefined || keyIds.includes(keyId);
      return undefined;
    } catch (error) {
      // The leader detects corrupt metadata, and starts another timeline.
      if (!(error instanceof BackupTargetError)) return undefined;
      if (!error.isMissing) throw error;

      this.#clusterKeyId = undefined;
      return {
        cause: "rollout",
        text: `it does not have timeline ${timeline}, which this cluster writes`,
        remedy: "set the same backup-to on every member",
      };
    }
  }

  async #checkKeyFile(): Promise<Finding | undefined> {
    const { keyIds, local } = this.#deps;
    const clusterKeyId = this.#clusterKeyId;
    if (clusterKeyId !== undefined && !keyIds.includes(clusterKeyId)) {
      return {
        cause: this.#hadClusterKey ? "rollout" : "mistake",
        text: `cannot continue or restore the backup: it is encrypted with key ${clusterKeyId}, which this member has not loaded`,
        remedy: "copy the leader's backup-key-file to this member, and restart it",
      };
    }
    if (keyIds.length === 0) return undefined;

    const remedy =
      "put the key file back before this member restarts: copy it from a peer or from your own copy";
    try {
      const stored = await local.readKeyIds();

      // A restore needs the key of the current timeline, and the key with which this member would encrypt as
      // the leader.
      const neededIds = [clusterKeyId, keyIds[0]];
      const lost = neededIds.find((id) => id !== undefined && !stored.includes(id));
      if (lost === undefined) return undefined;
      return {
        cause: "mistake",
        text: `the backup key file no longer has key ${lost}, which a restore needs`,
        remedy,
      };
    } catch (error) {
      return { cause: "mistake", text: `a restart or a restore would fail: ${messageOf(error)}`, remedy };
    }
  }
}

interface Schedule {
  readonly intervalMs: number;
  /** After a finding, the check is repeated with a delay that doubles up to this limit. */
  readonly retryMsMax: number;
}

/**
 * Repeats a check, one run at a time, and turns a finding into a problem once a run confirms it after its
 * grace period.
 */
class RepeatedCheck {
  problem: Finding | undefined;
  readonly #deps: BackupDependencies;
  readonly #schedule: Schedule;
  readonly #check: () => Promise<Finding | undefined>;
  /** All times are on the monotonic clock. */
  #dueMs = Number.NEGATIVE_INFINITY;
  #runningSinceMs: number | undefined;
  #found: { readonly cause: Finding["cause"]; readonly sinceMs: number } | undefined;

  /** `check` never rejects. */
  constructor(deps: BackupDependencies, schedule: Schedule, check: () => Promise<Finding | undefined>) {
    this.#deps = deps;
    this.#schedule = schedule;
    this.#check = check;
  }

  /** A call to a hung file system may never return. */
  get hasHung(): boolean {
    const nowMs = this.#deps.clock.monotonicMs();
    return nowMs - (this.#runningSinceMs ?? nowMs) > graceMs.outage;
  }

  poll(isUrgent: boolean): void {
    const nowMs = this.#deps.clock.monotonicMs();
    const isDue = isUrgent || nowMs >= this.#dueMs;
    if (!isDue || this.#runningSinceMs !== undefined) return;

    this.#runningSinceMs = nowMs;
    void this.#check().then((finding) => {
      this.#runningSinceMs = undefined;
      if (finding === undefined) this.#passed();
      else this.#failed(finding);
    });
  }

  #passed(): void {
    const { clock, logger } = this.#deps;
    if (this.problem !== undefined) logger.info("a backup check passes again", { was: this.problem.text });

    this.problem = undefined;
    this.#found = undefined;
    this.#dueMs = clock.monotonicMs() + this.#schedule.intervalMs;
  }

  #failed(finding: Finding): void {
    const { clock, logger } = this.#deps;
    const nowMs = clock.monotonicMs();
    if (this.#found?.cause !== finding.cause) this.#found = { cause: finding.cause, sinceMs: nowMs };

    const lastedMs = nowMs - this.#found.sinceMs;
    this.#dueMs = nowMs + Math.min(Math.max(lastedMs, retryMsMin), this.#schedule.retryMsMax);

    // A problem stays until a check passes, also if its cause changes.
    const isListed = this.problem !== undefined;
    if (!isListed && lastedMs < graceMs[finding.cause]) return;

    if (!isListed) logger.warn("a backup check has failed", { error: finding.text, action: finding.remedy });
    this.problem = finding;
  }
}
