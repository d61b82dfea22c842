/**
 * Checks in the background that the target still holds everything that the latest recovery point depends on.
 */

import { parseName, type RecoveryPoint } from "../names.ts";
import type { VerifiedFiles } from "../position.ts";
import {
  BadFileError,
  type LogFile,
  type LogSource,
  logFiles,
  type SnapshotFile,
  tryRead,
  verifyFile,
} from "../read-files.ts";
import { readTimelineFile } from "../timeline-file.ts";
import type { BackupDependencies } from "./dependencies.ts";

/** The chain that starts at the latest snapshot: the files that restore the recovery point `to`. */
export interface LatestChain {
  readonly snapshot: SnapshotFile;
  readonly sources: readonly LogSource[];
  readonly to: RecoveryPoint;
}

export interface BrokenChain {
  readonly snapshot: SnapshotFile;
  readonly reason: string;
  /** The last point of the chain that is known to be restorable. */
  readonly restorable: RecoveryPoint | undefined;
}

export interface MonitorContext {
  readonly deps: BackupDependencies;
  /** What this member or an earlier leader has read back. It may describe another chain. */
  readonly verifiedFiles: () => VerifiedFiles | undefined;
  /** Never rejects. */
  readonly saveVerified: (verified: VerifiedFiles) => Promise<void>;
}

/**
 * The period of the checks is `--backup-delay`. While the chain does not change, it grows to this fraction of
 * that time.
 */
const idleFraction = 0.1;
const idlePeriodMaxMs = 300_000;
/** A listing costs about 350 bytes per file, so a longer chain is listed less often. */
const listedFilesPerPeriod = 10;
const periodsMin = 3;

/**
 * Three checks: the snapshot exists (every period), each new file is read back once, and a listing shows that
 * the files that were read still exist with the same total size. They are read again only if it does not.
 * Other corruption lasts until the next snapshot replaces the chain.
 */
export class ChainMonitor {
  readonly #context: MonitorContext;
  readonly #signal: AbortSignal;
  readonly #onBroken: (broken: BrokenChain) => void;
  readonly #delayMs: number;
  /** Monotonic milliseconds. */
  #confirmedMs: number;
  #overdueAtMs: number;
  #changedMs = 0;
  #probedMs = Number.NEGATIVE_INFINITY;
  #walkedMs = Number.NEGATIVE_INFINITY;
  #listedMs = Number.NEGATIVE_INFINITY;
  #listedFiles = 0;
  #isProbing = false;
  #isWalking = false;
  #chain: LatestChain | undefined;
  /** The chain of the last walk that found nothing wrong. */
  #intact: LatestChain | undefined;

  constructor(context: MonitorContext, signal: AbortSignal, onBroken: (broken: BrokenChain) => void) {
    this.#context = context;
    this.#signal = signal;
    this.#onBroken = onBroken;
    this.#delayMs = Math.max(context.deps.settings.delayMs, 1000);
    this.#confirmedMs = context.deps.clock.monotonicMs();
    this.#overdueAtMs = this.#confirmedMs + periodsMin * this.#delayMs;
  }

  /** The latest snapshot whose chain was read completely and has not been found broken since. */
  get verified(): SnapshotFile | undefined {
    return this.#intact?.snapshot;
  }

  get isChecking(): boolean {
    return this.#isWalking;
  }

  /** Milliseconds since the target last confirmed the chain; 0 while the confirmations arrive on time. */
  get unconfirmedMs(): number {
    const nowMs = this.#context.deps.clock.monotonicMs();
    return nowMs > this.#overdueAtMs ? nowMs - this.#confirmedMs : 0;
  }

  /** Starts the checks that are due, and does not wait for them. */
  poll(chain: LatestChain): void {
    const nowMs = this.#context.deps.clock.monotonicMs();
    const isNew = chain.snapshot !== this.#chain?.snapshot;
    if (isNew || chain.to.index !== this.#chain?.to.index) this.#changedMs = nowMs;
    this.#chain = chain;
    if (isNew) {
      this.#confirm();
      this.#walkedMs = Number.NEGATIVE_INFINITY;
      this.#listedMs = Number.NEGATIVE_INFINITY;
    }

    const periodMs = this.#periodMs;
    const isProbeDue = nowMs >= this.#probedMs + periodMs;
    if (isProbeDue && !this.#isProbing) void this.#probe(chain.snapshot);

    const hasWalkedRecently = nowMs < this.#walkedMs + periodsMin * this.#delayMs;
    if (this.#isWalking || hasWalkedRecently) return;

    const listingPeriods = Math.max(periodsMin, this.#listedFiles / listedFilesPerPeriod);
    const listsAll = nowMs >= this.#listedMs + listingPeriods * periodMs;
    const hasNewFiles = chain.to.index !== this.#intact?.to.index;
    if (listsAll || hasNewFiles) void this.#walk(chain, listsAll);
  }

  get #periodMs(): number {
    const idleMs = this.#context.deps.clock.monotonicMs() - this.#changedMs;
    return Math.max(this.#delayMs, Math.min(idleFraction * idleMs, idlePeriodMaxMs));
  }

  #confirm(): void {
    this.#confirmedMs = this.#context.deps.clock.monotonicMs();
    // The period may grow until the next probe.
    this.#overdueAtMs = this.#confirmedMs + this.#periodMs / (1 - idleFraction) + 2 * this.#delayMs;
  }

  async #probe(snapshot: SnapshotFile): Promise<void> {
    const { target, clock } = this.#context.deps;
    this.#isProbing = true;
    // While the target is unreachable, `unconfirmedMs` grows.
    const exists = await target.has(snapshot.name).catch(() => undefined);
    this.#isProbing = false;
    this.#probedMs = clock.monotonicMs();
    if (exists) this.#confirm();
    if (exists === false)
      this.#report({ snapshot, reason: `${snapshot.name} is missing`, restorable: undefined });
  }

  async #walk(chain: LatestChain, listsAll: boolean): Promise<void> {
    const { deps, verifiedFiles, saveVerified } = this.#context;
    const { snapshot } = chain;
    const known = verifiedFiles();
    const walked: Walked = {
      verified: known?.snapshot === snapshot.name ? known : undefined,
      restorable: undefined,
    };
    const walk = async () => {
      if (listsAll) await this.#checkListing(chain, walked);
      await this.#readNewFiles(chain, walked);
    };

    this.#isWalking = true;
    try {
      const bad = await tryRead(deps.target, walk, this.#signal);
      if (bad === undefined) this.#intact = chain;
      else this.#report({ snapshot, reason: bad.message, restorable: walked.restorable });
      if (listsAll && snapshot === this.#chain?.snapshot) this.#listedMs = deps.clock.monotonicMs();
    } catch {
      // The target is unreachable or the writer has stopped. The next walk continues from here.
    }

    if (walked.verified !== undefined && walked.verified !== known) void saveVerified(walked.verified);
    if (snapshot === this.#chain?.snapshot) this.#walkedMs = deps.clock.monotonicMs();
    this.#isWalking = false;
  }

  /**
   * Discards `walked.verified` if the size of those files has changed. @throws BadFileError if a file is
   * missing.
   */
  async #checkListing({ snapshot, sources, to }: LatestChain, walked: Walked): Promise<void> {
    const { target } = this.#context.deps;
    const { verified } = walked;
    const timelines = new Set([snapshot.timeline]);
    let bytes = await this.#sizeOf(snapshot);
    let verifiedBytes = verified?.last === snapshot.name ? bytes : undefined;
    walked.restorable = verified && snapshot;
    this.#listedFiles = 0;

    for await (const file of logFiles(target, sources, snapshot.index, to.index)) {
      this.#signal.throwIfAborted();
      timelines.add(file.timeline);
      bytes += file.bytes;
      this.#listedFiles++;

      const wasVerified = verified !== undefined && verifiedBytes === undefined;
      if (wasVerified) walked.restorable = file;
      if (file.name === verified?.last) verifiedBytes = bytes;
    }

    if (verifiedBytes !== verified?.bytes) {
      walked.verified = undefined;
      walked.restorable = undefined;
    }

    // Without its metadata, a timeline is cut off from its history.
    for (const timeline of timelines) await this.#check(() => readTimelineFile(target, timeline));
  }

  /** Reads the files after `walked.verified`, and advances it. @throws BadFileError */
  async #readNewFiles({ snapshot, sources, to }: LatestChain, walked: Walked): Promise<void> {
    const { target } = this.#context.deps;
    const verify = async (file: SnapshotFile | LogFile, bytes: number) => {
      await this.#check(() => verifyFile(target, file, this.#signal));
      walked.verified = {
        snapshot: snapshot.name,
        last: file.name,
        bytes: (walked.verified?.bytes ?? 0) + bytes,
      };
      walked.restorable = file;
    };

    if (walked.verified === undefined) await verify(snapshot, await this.#sizeOf(snapshot));
    const name = parseName(walked.verified!.last);
    const last = name?.kind === "entries" ? name : snapshot;
    walked.restorable = last;

    const skipVerified = (source: LogSource): LogSource => {
      const hasLastFile = last !== snapshot && source.timeline === last.timeline;
      return hasLastFile ? { ...source, startIndex: last.index + 1 } : source;
    };
    const unread = sources.filter(({ through }) => through > last.index).map(skipVerified);
    for await (const file of logFiles(target, unread, last.index, to.index)) await verify(file, file.bytes);
  }

  async #sizeOf({ name }: SnapshotFile): Promise<number> {
    for await (const [file] of this.#context.deps.target.scan(name))
      if (file !== undefined) return file.bytes;
    return 0;
  }

  async #check(read: () => Promise<unknown>): Promise<void> {
    this.#signal.throwIfAborted();
    const result = await tryRead(this.#context.deps.target, read, this.#signal);
    if (result instanceof BadFileError) throw result;
  }

  #report(broken: BrokenChain): void {
    if (broken.snapshot === this.verified) this.#intact = undefined;
    if (!this.#signal.aborted) this.#onBroken(broken);
  }
}

/** How far a walk has come. It is updated file by file, so that it remains valid after an error. */
interface Walked {
  verified: VerifiedFiles | undefined;
  restorable: RecoveryPoint | undefined;
}
