/** Checks in the background that the target still holds everything that the latest recovery point depends on. */
import type { RecoveryPoint } from "../names.ts";
import {
  BadFileError,
  type LogSource,
  logFiles,
  type SnapshotFile,
  tryRead,
  verifyFile,
} from "../read-files.ts";
import { readTimelineFile } from "../timeline-file.ts";
import type { BackupDependencies } from "./dependencies.ts";

/** The files that restore the recovery point `to`: a snapshot and the entries after it. */
export interface Chain {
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

/** Cost budgets per `--backup-delay`: a larger chain is checked less often. */
const listedFilesPerPeriod = 200;
const readFilesPerPeriod = 4;
const readBytesPerPeriod = 256 * 1024;
const periodsMin = 3;

/**
 * Three checks of increasing cost: the snapshot exists (every period), all files are listed, and all checksums match. The last one
 * also runs at once for every new or inherited snapshot, and when a listing shows that a file has changed its size.
 */
export class ChainMonitor {
  readonly #deps: BackupDependencies;
  readonly #signal: AbortSignal;
  readonly #onBroken: (broken: BrokenChain) => void;
  readonly #periodMs: number;
  /** Monotonic milliseconds. */
  #confirmedMs: number;
  #probeAtMs = 0;
  #listAtMs = 0;
  #readAtMs = 0;
  #isProbing = false;
  #isWalking = false;
  #snapshot: SnapshotFile | undefined;
  #verified: SnapshotFile | undefined;
  /** The result of the last complete walk. */
  #previous: Walked | undefined;

  constructor(deps: BackupDependencies, signal: AbortSignal, onBroken: (broken: BrokenChain) => void) {
    this.#deps = deps;
    this.#signal = signal;
    this.#onBroken = onBroken;
    this.#periodMs = Math.max(deps.settings.delayMs, 1000);
    this.#confirmedMs = deps.clock.monotonicMs();
  }

  /** The latest snapshot whose chain was read completely and has not been found broken since. */
  get verified(): SnapshotFile | undefined {
    return this.#verified;
  }

  /** Milliseconds since the target last confirmed the chain; 0 while the confirmations arrive on time. */
  get unconfirmedMs(): number {
    const ms = this.#deps.clock.monotonicMs() - this.#confirmedMs;
    return ms > periodsMin * this.#periodMs ? ms : 0;
  }

  /** Starts the checks that are due, and does not wait for them. */
  poll(chain: Chain): void {
    const nowMs = this.#deps.clock.monotonicMs();
    if (chain.snapshot !== this.#snapshot) {
      this.#snapshot = chain.snapshot;
      this.#confirmedMs = nowMs;
      this.#readAtMs = this.#listAtMs = 0;
    }
    if (!this.#isProbing && nowMs >= this.#probeAtMs) void this.#probe(chain.snapshot);
    if (!this.#isWalking && nowMs >= this.#listAtMs) void this.#walk(chain, nowMs >= this.#readAtMs);
  }

  async #probe(snapshot: SnapshotFile): Promise<void> {
    const { target, clock } = this.#deps;
    this.#isProbing = true;
    // While the target is unreachable, `unconfirmedMs` grows.
    const exists = await target.has(snapshot.name).catch(() => undefined);
    this.#isProbing = false;
    this.#probeAtMs = clock.monotonicMs() + this.#periodMs;
    if (exists) this.#confirmedMs = clock.monotonicMs();
    if (exists === false)
      this.#report({ snapshot, reason: `${snapshot.name} is missing`, restorable: undefined });
  }

  async #walk(chain: Chain, readsContent: boolean): Promise<void> {
    const { snapshot } = chain;
    const walked: Walked = { snapshot, files: 0, bytes: 0, restorable: undefined, isResized: false };
    this.#isWalking = true;
    try {
      let bad = await this.#findBadFile(chain, readsContent, walked);
      if (bad === undefined && walked.isResized && !readsContent)
        bad = await this.#findBadFile(chain, true, walked);
      if (bad === undefined) this.#previous = walked;
      if (bad !== undefined) this.#report({ snapshot, reason: bad.message, restorable: walked.restorable });
      else if (readsContent) {
        this.#verified = snapshot;
        const periods = walked.files / readFilesPerPeriod + walked.bytes / readBytesPerPeriod;
        if (snapshot === this.#snapshot) this.#readAtMs = this.#after(periods);
      }
    } catch {
      // The target is unreachable or the writer has stopped. The walk is repeated.
    }
    if (snapshot === this.#snapshot) this.#listAtMs = this.#after(walked.files / listedFilesPerPeriod);
    this.#isWalking = false;
  }

  #after(periods: number): number {
    return this.#deps.clock.monotonicMs() + Math.max(periodsMin, periods) * this.#periodMs;
  }

  async #findBadFile(
    { snapshot, sources, to }: Chain,
    readsContent: boolean,
    walked: Walked,
  ): Promise<BadFileError | undefined> {
    const { target } = this.#deps;
    const signal = this.#signal;
    const check = async (read: () => Promise<unknown>) => {
      signal.throwIfAborted();
      const result = await tryRead(target, read, signal);
      if (result instanceof BadFileError) throw result;
    };
    const previous = this.#previous?.snapshot === snapshot ? this.#previous : undefined;
    const compareSizes = () => {
      if (walked.files === previous?.files && walked.bytes !== previous.bytes) walked.isResized = true;
    };
    const walk = async () => {
      // Opening the snapshot detects that it was archived or made unreadable.
      if (readsContent) await check(() => verifyFile(target, snapshot, signal));
      else await check(() => readFirstChunk(target.read(snapshot.name), snapshot.name));
      Object.assign(walked, { files: 0, bytes: 0, restorable: snapshot });
      for await (const page of target.scan(snapshot.name)) walked.bytes += page[0]?.bytes ?? 0;
      compareSizes();
      const timelines = new Set([snapshot.timeline]);
      for await (const file of logFiles(target, sources, snapshot.index, to.index)) {
        signal.throwIfAborted();
        timelines.add(file.timeline);
        if (readsContent || file.bytes === 0) await check(() => verifyFile(target, file));
        walked.files++;
        walked.bytes += file.bytes;
        walked.restorable = file;
        compareSizes();
      }
      // Without its metadata, a timeline is cut off from its history.
      for (const timeline of timelines) await check(() => readTimelineFile(target, timeline));
      return undefined;
    };
    return tryRead(target, walk, signal);
  }

  #report(broken: BrokenChain): void {
    if (broken.snapshot === this.#verified) this.#verified = undefined;
    if (!this.#signal.aborted) this.#onBroken(broken);
  }
}

interface Walked {
  readonly snapshot: SnapshotFile;
  /** The files that the previous walk listed have a different total size now. */
  isResized: boolean;
  files: number;
  bytes: number;
  restorable: RecoveryPoint | undefined;
}

async function readFirstChunk(chunks: AsyncIterable<Uint8Array>, name: string): Promise<void> {
  for await (const chunk of chunks) if (chunk.length > 0) return;
  throw new Error(`${name} is empty`);
}
