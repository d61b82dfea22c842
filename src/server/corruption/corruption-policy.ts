/**
 * Decides what a member does about corruption in its own backend. src/server/DESIGN.md lists the
 * conditions under which it stops for a repair.
 *
 * An error is a finding that lasts only while the failed operation keeps failing, so that operation is
 * repeated with backoff.
 *
 * Reads need no decision: they fail with the backend's error. Applying an entry does, because every replica,
 * and every replay of the log, must reach the same outcome. Only a single member may reject an entry, and
 * only after it has recorded that durably. A member with peers waits, and `leave.ts` decides whether it
 * leaves.
 */

import { CorruptionError, EtcdError, GrpcCode } from "../../codec/errors/etcd-error.ts";
import type { Clock, Timer } from "../../lib/clock.ts";
import type { RaftIndex } from "../../lib/ids.ts";
import type { Logger } from "../../lib/logger.ts";
import { retryDelayMs, transientMsMax } from "../../runtime/disk/confirm-read.ts";
import type { EntryRejections } from "../../state/apply/apply-context.ts";
import type { Cluster } from "../../state/membership/cluster.ts";
import type { MvccStore } from "../../state/mvcc/store.ts";
import {
  type Backend,
  type CorruptionJournal,
  type CorruptionRecord,
  type Retry,
  storedAlarm,
} from "../../storage/backend/backend.ts";
import { BackendCorruptError } from "../../storage/backend/errors.ts";

/** Minimum interval between log messages, so that client retries do not flood the server log. */
const logIntervalMs = 60_000;
/**
 * Bounds the journal and its copy in memory. Beyond it, all writes are rejected before they reach the log.
 */
const rejectedEntriesMax = 1_000_000;
/** Further failed reads share the outcome of the oldest finding. */
const findingsMax = 16;

export interface CorruptionPolicyOptions {
  readonly cluster: Pick<Cluster, "localId" | "members">;
  readonly clock: Pick<Clock, "monotonicMs" | "after">;
  readonly logger: Logger;
  /** Whether the log can rebuild the store. The member then always rejoins, as if it had peers. */
  readonly isCache?: boolean | undefined;
  /** Is logged with the remedy. Clients do not get it, because it has the host's paths. */
  readonly repairCommand?: string | undefined;
  /** The last index of the WAL at startup. A previous process may have acknowledged the entries up to it. */
  readonly replayedIndex: RaftIndex;
  /** Undefined if the settings permit no repair. @see RepairEnvironment.runId */
  readonly runId?: string | undefined;
  /** Stops the server. The process then recovers, or stays up only to report the error. */
  readonly halt: (error: Error) => void;
}

interface Finding {
  readonly error: CorruptionError;
  /**
   * `confirmed`: the disk has returned the same wrong data again, or the finding is `lasting`. Requests fail
   * with `DataLoss`. `lasting`: the operation has failed for `transientMsMax`. The member may stop serving.
   */
  state: "new" | "confirmed" | "lasting";
  timer?: Timer;
}

export class CorruptionPolicy implements EntryRejections {
  readonly #options: CorruptionPolicyOptions;
  #backend: Pick<Backend, "dropCaches"> | undefined;
  #journal: CorruptionJournal | undefined;
  #store: Pick<MvccStore, "dropCaches"> | undefined;
  /** By the location of a read, or by "write", "compaction" or "stored". Oldest first. */
  readonly #findings = new Map<string, Finding>();
  /** Whether the journal holds an alarm. */
  #isStored = false;
  /**
   * What the check at the start has found. It raises no alarm, because no request may ever need those rows.
   */
  #checkFinding: CorruptionError | undefined;
  #hasTriedRepair = false;
  /** How many earlier runs in a row have stopped for a repair, and were ended before that had a result. */
  interruptedRepairs = 0;
  /** The finding for which an entry waits, and the function that applies the entry again. */
  #waiting: { readonly finding: Finding; readonly mayFail: boolean; readonly retry: () => void } | undefined;
  readonly #rejected = new Set<number>();
  /**
   * Maps each corrupt row that has caused a rejection since the alarm was last cleared to the index of the
   * first entry that it caused to be rejected.
   */
  readonly #causes = new Map<string, number>();
  readonly #nextLogMs = new Map<string, number>();

  constructor(options: CorruptionPolicyOptions) {
    this.#options = options;
  }

  /**
   * The error of the oldest finding, or undefined if there is none. Unlike a replicated CORRUPT alarm, it
   * blocks no request.
   */
  get alarm(): string | undefined {
    return this.#findings.values().next().value?.error.message;
  }

  get isCorrupt(): boolean {
    return this.#findings.size > 0 || this.#checkFinding !== undefined;
  }

  /** An error that has lasted too long to be transient, if there is one. */
  get lasting(): CorruptionError | undefined {
    return [...this.#findings.values()].find(({ state }) => state === "lasting")?.error;
  }

  /** The reason to stop for a repair. Undefined after one has failed, until the alarm is cleared. */
  get repairable(): CorruptionError | undefined {
    return this.#hasTriedRepair ? undefined : (this.lasting ?? this.#checkFinding);
  }

  /** Whether only failed reads show the corruption, so that the disk may merely be unavailable. */
  get mayBeOutage(): boolean {
    const isFailedRead = ({ error }: Finding) => error instanceof BackendCorruptError && error.mayBeIoError;
    return this.#checkFinding === undefined && [...this.#findings.values()].every(isFailedRead);
  }

  /**
   * Durably uses up the one repair for which a serving member stops. That precedes the attempt, so that a
   * member which cannot write its journal does not stop.
   * @throws if the journal cannot be written.
   */
  async recordAttempt(): Promise<void> {
    const error = this.#checkFinding?.message;
    await this.#journal?.append({
      event: "attempt",
      boot: this.#options.runId ?? "",
      ...(error && { error }),
    });
    this.#hasTriedRepair = true;
  }

  /** The finding that stops this member from applying or storing entries, if there is one. */
  get blocking(): Readonly<Finding> | undefined {
    return this.#waiting?.finding ?? this.#findings.get("write");
  }

  /** The error for requests that would wait for an entry that cannot be applied, otherwise undefined. */
  get applyError(): EtcdError | undefined {
    if (this.#waiting?.finding.state !== "lasting") return undefined;
    return new EtcdError(GrpcCode.unavailable, "etclite: corruption stops this member from applying entries");
  }

  /** Starts to monitor the backend in use, and discards the state of the previous one. */
  attach(backend: Backend, store: Pick<MvccStore, "dropCaches">): void {
    const journal = backend.corruptionJournal;
    this.stop();
    this.#retryEntry();
    this.#backend = backend;
    this.#journal = journal;
    this.#store = store;
    this.#rejected.clear();
    this.#causes.clear();
    for (const record of journal?.records ?? []) this.#load(record);
    const stored = storedAlarm(journal?.records ?? []);
    this.#isStored = stored !== undefined;

    const check = backend.checkAtOpen;
    // A salvage can fail thousands of reads on one bad sector, and a disk can take seconds for each. That
    // outage is justified only once a request needs those rows.
    const isWorthRepair = check?.kind === "unreadable" && !check.hasBadSectors;
    this.#checkFinding = isWorthRepair
      ? Object.assign(new CorruptionError(check.problem), { version: check.version })
      : undefined;
    this.#loadAttempt(journal?.records ?? []);
    if (check?.kind === "intact") this.#checkFinding = undefined;
    if (check?.kind === "intact" && stored === undefined) this.#recordDisarmed();
    if (stored !== undefined) {
      const finding: Finding = { error: new CorruptionError(stored), state: "new" };
      this.#findings.set("stored", finding);
      if (backend.checkAtOpen?.kind === "intact") this.#clear("stored");
      else this.#advance(finding, "lasting");
    }
    backend.onCorruption?.((error, retry) => {
      if (this.#backend === backend) this.detected(error, retry);
    });
  }

  /** A repair that succeeds removes the journal, so it has failed if the same run loads the record. */
  #loadAttempt(records: readonly CorruptionRecord[]): void {
    const last = records.findLast(({ event }) => event === "attempt" || event === "disarmed");
    this.#hasTriedRepair = last?.event === "attempt";
    this.interruptedRepairs = 0;
    if (last?.event !== "attempt" || last.boot === undefined) return;

    this.#hasTriedRepair = last.boot === this.#options.runId;
    if (!this.#hasTriedRepair) {
      const sinceDisarmed = records.slice(records.findLastIndex(({ event }) => event === "disarmed") + 1);
      this.interruptedRepairs = sinceDisarmed.filter(({ event }) => event === "attempt").length;

      // Only the first start after a reboot checks the database.
      if (last.error !== undefined) this.#checkFinding ??= new CorruptionError(last.error);
      return;
    }

    this.#record({ event: "attempt" });
    this.#options.logger.warn("the repair has failed, so this member serves its old data", {
      remedy: `${this.#remedy}. After \`etclite ctl alarm disarm\`, it tries once more`,
      command: this.#command,
    });
  }

  /** Forgets all findings and ignores the backend. */
  stop(): void {
    this.#backend = undefined;
    for (const { timer } of this.#findings.values()) timer?.cancel();
    this.#findings.clear();
  }

  /** Raises the alarm until `retry` succeeds. `what` names an operation other than a read. */
  detected(error: BackendCorruptError, retry: Retry, what?: "write" | "compaction"): void {
    if (this.#backend === undefined) return;
    const key = what ?? error.location;
    const isWithinLimit = what !== undefined || this.#findings.size < findingsMax;
    if (!this.#findings.has(key) && isWithinLimit) {
      const finding: Finding = { error, state: "new" };
      this.#findings.set(key, finding);
      this.#repeat(key, finding, { retry, sinceMs: this.#options.clock.monotonicMs(), error });
    }
    const { state } = this.#findingOf(key)!;
    error.isUnconfirmed = error.mayBeIoError && state === "new";
    this.#log(state === "new" ? "failed" : "corrupt", error);
  }

  #findingOf(key: string): Finding | undefined {
    return this.#findings.get(key) ?? this.#findings.values().next().value;
  }

  #repeat(
    key: string,
    finding: Finding,
    failure: { retry: Retry; sinceMs: number; error: BackendCorruptError },
  ): void {
    const { clock } = this.#options;
    const failingMs = () => clock.monotonicMs() - failure.sinceMs;
    const isCurrent = () => this.#findings.get(key) === finding;
    const delayMs = retryDelayMs(failingMs());
    const untilLastingMs = finding.state === "lasting" ? delayMs : Math.max(0, transientMsMax - failingMs());
    finding.timer = clock.after(Math.min(delayMs, untilLastingMs), async () => {
      await this.#backend?.dropCaches?.();
      const isFixed =
        isCurrent() &&
        (await failure.retry().then(
          () => true,
          () => false,
        ));
      if (!isCurrent()) return;
      if (isFixed) return this.#clear(key);
      if (failingMs() >= transientMsMax) this.#advance(finding, "lasting");
      else if (!failure.error.mayBeIoError) this.#advance(finding, "confirmed");
      this.#repeat(key, finding, failure);
    });
  }

  #advance(finding: Finding, state: Finding["state"]): void {
    if (finding.state === state) return;
    finding.state = state;
    finding.error.isUnconfirmed = false;
    if (!this.#isStored) this.#record({ event: "detected", error: finding.error.message });
    this.#isStored = true;
    this.#log("corrupt", finding.error);
    if (this.#options.isCache) this.#options.halt(finding.error);
    else if (this.#waiting?.finding === finding && this.#waiting.mayFail) this.#retryEntry();
  }

  #clear(key: string): void {
    const finding = this.#findings.get(key)!;
    this.#findings.delete(key);
    this.#log("recovered", finding.error);
    if (this.#findings.size === 0) this.#recordDisarmed();
    if (this.#waiting?.finding === finding) this.#retryEntry();
  }

  #retryEntry(): void {
    this.#waiting?.retry();
    this.#waiting = undefined;
  }

  /**
   * Clears the alarm until corruption is detected again. Has no effect while entries cannot be applied or
   * stored.
   */
  disarm(): void {
    if (this.blocking !== undefined) return;
    for (const { timer } of this.#findings.values()) timer?.cancel();
    this.#findings.clear();
    this.#recordDisarmed();
  }

  #recordDisarmed(): void {
    const hasAttempt = this.#hasTriedRepair || this.interruptedRepairs > 0;
    if (this.#isStored || hasAttempt) this.#record({ event: "disarmed" });
    this.interruptedRepairs = 0;
    this.#isStored = false;
    this.#hasTriedRepair = false;
  }

  get hasRejected(): boolean {
    return this.#rejected.size > 0;
  }

  isRejected(index: RaftIndex): boolean {
    return this.#rejected.has(index);
  }

  beforeRetry(index: RaftIndex, error: BackendCorruptError, mayFail: boolean): Promise<void> | undefined {
    const finding = this.#findingOf(error.location);
    if (finding === undefined) return undefined;
    const wouldHalt = this.isSingleMember && this.#mayBeAcknowledged(index, error);
    const isFinal = wouldHalt ? finding.state === "lasting" : finding.state !== "new";
    if (mayFail && isFinal) return undefined;
    return new Promise((retry) => {
      this.#waiting = { finding, mayFail, retry };
    });
  }

  /**
   * A replayed entry that is not in the journal may have been acknowledged before the row became corrupt. If
   * the row had already caused a rejection, the entry cannot have succeeded: the previous process was killed
   * before it rejected it. This does not hold for errors from SQLite, which name no row and need not recur.
   */
  #mayBeAcknowledged(index: RaftIndex, error: BackendCorruptError): boolean {
    const wasKnown = !error.mayBeIoError && (this.#causes.get(error.location) ?? index) < index;
    return index <= this.#options.replayedIndex && !wasKnown;
  }

  reject(index: RaftIndex, error: BackendCorruptError): Promise<void> {
    if (!this.isSingleMember || this.#mayBeAcknowledged(index, error)) throw error;
    const record = { event: "rejected", index, location: error.location } as const;
    this.#load(record);
    return new Promise((resolve) => {
      (this.#journal?.append(record) ?? Promise.resolve()).then(resolve, () => this.#options.halt(error));
    });
  }

  /**
   * The error for new writes once a corrupt member has no capacity left for them, otherwise undefined. Until
   * then, a member whose backend is unwritable keeps its changes in memory and in the WAL.
   */
  writeError(hasOverlayCapacity: boolean): EtcdError | undefined {
    const failed = hasOverlayCapacity ? undefined : this.#findings.get("write");
    if (failed?.state === "new") return EtcdError.from(failed.error);
    if (failed === undefined && this.#rejected.size < rejectedEntriesMax) return this.applyError;
    return new EtcdError(
      GrpcCode.dataLoss,
      `etclite: the member is corrupt and accepts no more writes; ${this.#remedy}: ${this.alarm}`,
    );
  }

  get isSingleMember(): boolean {
    const { cluster, isCache } = this.#options;
    const members = cluster.members();
    return !isCache && members.length === 1 && members[0]!.id === cluster.localId;
  }

  get #remedy(): string {
    if (this.isSingleMember) return "stop the member and run `etclite utl repair` as its log shows";
    return this.#options.isCache ? "none: the member rebuilds its data from the log" : "replace the member";
  }

  get #command(): string | undefined {
    return this.isSingleMember ? this.#options.repairCommand : undefined;
  }

  #log(event: "failed" | "recovered" | "corrupt", cause: CorruptionError): void {
    const { clock, logger } = this.#options;
    const nowMs = clock.monotonicMs();
    if (nowMs < (this.#nextLogMs.get(event) ?? nowMs)) return;
    this.#nextLogMs.set(event, nowMs + logIntervalMs);

    const key = cause instanceof BackendCorruptError ? cause.key : undefined;
    const fields = { error: key === undefined ? cause.message : `${cause.message}, key ${key}` };
    const mayRepair = this.#options.runId !== undefined && !this.#hasTriedRepair;
    const remedy = mayRepair ? `unless the member repairs itself, ${this.#remedy}` : this.#remedy;
    if (event === "failed") logger.warn("a read of the backend failed; retrying", fields);
    else if (event === "recovered") logger.warn("the error in the backend no longer occurs", fields);
    else logger.error("detected corruption in the backend", { ...fields, remedy, command: this.#command });
  }

  #record(record: CorruptionRecord): void {
    this.#journal?.append(record).catch((error: Error) => {
      this.#options.logger.warn("failed to record the corruption alarm", { error: error.message });
    });
  }

  #load(record: CorruptionRecord): void {
    // The rows may have been readable after this, so later entries may have been acknowledged.
    if (record.event === "disarmed") this.#causes.clear();
    if (record.event !== "rejected") return;

    this.#rejected.add(record.index);
    if (!this.#causes.has(record.location)) this.#causes.set(record.location, record.index);
    // A cache must not let a later entry succeed that would fail in a replay.
    this.#store?.dropCaches();
  }
}
