/**
 * Applies retention to this member's history, and checks that a restore would choose that history. Runs in
 * the background on the leader: no upload waits for it.
 */
import type { Fault } from "../../lib/problems.ts";
import { type Catalog, listErrorsOf, readCatalog } from "../catalog.ts";
import { generationOf, type History, isReplacedBy } from "../histories.ts";
import type { BackupPosition } from "../position.ts";
import { runAhead } from "../read-files.ts";
import { replacedHistories } from "../replaced-histories.ts";
import { describeWriter } from "../timeline-file.ts";
import type { BackupDependencies } from "./dependencies.ts";
import { OtherWriters, probeIntervalMs } from "./other-writers.ts";
import { findRestoreProblem, type RestoreProblem } from "./restore-check.ts";
import { expiredFiles, type RetentionContext } from "./retention.ts";
import type { TimelineWriter } from "./timeline-writer.ts";

const intervalMs = 3_600_000;
/**
 * A run lists the complete target. A larger one is listed less often, but at least once per snapshot
 * interval.
 */
const listedFilesPerInterval = 500;
/** An incomplete upload of this age has been abandoned. */
const unfinishedMs = 24 * 3_600_000;
/** The pause after a run, as a multiple of that run's duration. It is capped at `intervalMs`. */
const pauseFactor = 4;
/**
 * A listing may lag, so a run whose result is in doubt is repeated after this fraction of its budget, which
 * then quadruples.
 */
const recheckFraction = 1 / 256;

export class Housekeeper {
  readonly #deps: BackupDependencies;
  readonly #position: () => BackupPosition;
  readonly #otherWriters: OtherWriters;
  #running: AbortController | undefined;
  #dueMs = 0;
  #pauseUntilMs = 0;
  /** The number of entries files in the latest listing. */
  #listedFiles = 0;
  #lastVerified: string | undefined;
  /** The last index of each history by the ID of its tip, as of the previous run. */
  #endIndexes = new Map<string, number>();
  /** Since when each snapshot of this member's history is known, on the monotonic clock. */
  #knownSinceMs = new Map<string, number>();
  /** The tips of the replaced histories that the log has named. */
  #loggedReplaced = "";
  #problem: RestoreProblem | undefined;
  /** Whether a listing has shown a problem, or a history that continues beyond the writer's timeline. */
  #isInDoubt = false;
  #retentionError: string | undefined;
  #rechecks = 0;
  #hadSplitBrain = false;
  #probedMs = 0;
  #probedTip: string | undefined;

  constructor(deps: BackupDependencies, position: () => BackupPosition) {
    this.#deps = deps;
    this.#position = position;
    this.#otherWriters = new OtherWriters(deps);
  }

  /** Whether an automatic restore would wait, or restore another history. */
  get hasProblem(): boolean {
    return this.#problem !== undefined;
  }

  get faults(): Fault[] {
    const problem = this.#problem;
    const error = this.#retentionError;
    return [
      {
        kind: "backup",
        subject: "restore",
        text: problem && `an automatic restore would fail: ${problem.error}`,
        remedy:
          problem?.action ?? `run \`${this.#commandLineOf("drill")} --all\`; see docs/operations/backup.md`,
      },
      {
        kind: "backup",
        subject: "retention",
        text: error && `cannot remove old backups: ${error}`,
        remedy:
          "allow deletions in the target, or set a --backup-retention that is longer than the target's own",
      },
    ];
  }

  /**
   * Starts a run after each verified snapshot or split brain, and hourly for a small backup. `writer` is
   * undefined if no timeline could be started.
   */
  poll(writer: TimelineWriter | undefined): void {
    const nowMs = this.#deps.clock.monotonicMs();
    if (this.#running !== undefined || nowMs < this.#pauseUntilMs) return;

    const verified = writer?.monitor.verified?.name;
    const { hasSplitBrain = false } = this.#deps.server;
    const hasNewSnapshot = verified !== undefined && verified !== this.#lastVerified;
    const isRunDue = nowMs >= this.#dueMs || hasNewSnapshot || hasSplitBrain !== this.#hadSplitBrain;

    // Between two runs, a probe checks for other writers.
    const tipId = writer?.tipId;
    const isProbeStale = tipId !== this.#probedTip || nowMs >= this.#probedMs + probeIntervalMs(this.#deps);
    const isProbeDue = verified !== undefined && isProbeStale;
    if (!isRunDue && !isProbeDue) return;

    this.#lastVerified = verified;
    this.#probedMs = nowMs;
    this.#probedTip = tipId;
    this.#hadSplitBrain = hasSplitBrain;
    this.#running = new AbortController();

    if (isRunDue) void this.#run(writer, this.#running.signal);
    else void this.#probe(writer!);
  }

  /** Calls for a run if a few requests suggest another result of the restore's plan. Never rejects. */
  async #probe(writer: TimelineWriter): Promise<void> {
    const hasChanged = await this.#otherWriters.hasChanged(writer, this.hasProblem).catch(() => false);
    this.#running = undefined;
    if (hasChanged) this.#dueMs = 0;
  }

  #report(problem: RestoreProblem | undefined): void {
    const { target, logger, metrics } = this.#deps;
    const fields = { target: target.location, ...problem };
    if (problem !== undefined) {
      metrics.failures.inc();
      logger.error("an automatic restore would not recover this cluster from its backup", fields);
    } else if (this.hasProblem) logger.info("the backup can be restored automatically again", fields);
    this.#problem = problem;
  }

  /** Removes abandoned uploads without waiting for a run, which reports a failure that lasts. */
  removeUnfinished(): void {
    this.#deps.target.removeUnfinished(unfinishedMs).catch(() => {});
  }

  /** Aborts the current run, if any. */
  cancel(): void {
    // The results are obsolete when this member is the leader again.
    this.#problem = undefined;
    this.#lastVerified = undefined;
    this.#running?.abort(new Error("this member no longer writes the backup"));
  }

  /** Never rejects: a target may allow uploads and forbid deletions. */
  async #run(writer: TimelineWriter | undefined, signal: AbortSignal): Promise<void> {
    const { target, clock, logger } = this.#deps;
    const startMs = clock.monotonicMs();

    let failure: string | undefined;
    const warn = (error: Error) => {
      if (signal.aborted) return;
      failure = error.message;
      logger.warn("failed to remove old backups", { target: target.location, error: error.message });
    };
    await this.#checkAndExpire(writer, signal).catch(warn);
    if (!signal.aborted) await target.removeUnfinished(unfinishedMs).catch(warn);
    this.#retentionError = failure;

    const endMs = clock.monotonicMs();
    const delayMs = this.#nextDelayMs;
    this.#rechecks = this.#isInDoubt ? this.#rechecks + 1 : 0;
    this.#dueMs = signal.aborted ? 0 : endMs + delayMs;
    this.#pauseUntilMs = endMs + Math.min(pauseFactor * (endMs - startMs), intervalMs);
    this.#running = undefined;
  }

  /** The time between the end of a run and the next one. */
  get #nextDelayMs(): number {
    const budgetMs = (this.#listedFiles / listedFilesPerInterval) * intervalMs;
    const regularMs = Math.max(intervalMs, Math.min(budgetMs, this.#deps.settings.snapshotIntervalMs));
    if (!this.#isInDoubt) return regularMs;

    const recheckMs = Math.max(intervalMs, budgetMs) * recheckFraction * 4 ** this.#rechecks;
    return Math.min(recheckMs, regularMs);
  }

  async #checkAndExpire(writer: TimelineWriter | undefined, signal: AbortSignal): Promise<void> {
    const { target } = this.#deps;
    const tipIdBefore = writer?.tipId;
    const snapshot = writer?.monitor.verified;
    const ids = await target.directories();
    const catalog = await readCatalog(target, { skipSizes: true, signal });
    signal.throwIfAborted();

    const segments = [...catalog.timelines.values()].flatMap((timeline) => timeline.segments);
    this.#listedFiles = segments.reduce((sum, { files }) => sum + files, 0);

    // The writer may have started a child timeline during the listing.
    const own = writer ? historyWithTip(catalog, [tipIdBefore, writer.tipId]) : this.#earlierHistory(catalog);
    this.#otherWriters.remember(ids, catalog, own);
    if (snapshot) this.#report(findRestoreProblem(this.#deps, catalog, { tipId: tipIdBefore!, snapshot }));
    this.#isInDoubt = this.hasProblem || (snapshot !== undefined && own === undefined);

    this.#logOtherHistories(catalog, own);
    if (own === undefined) return;

    // A history that grows no longer counts as replaced. Otherwise an idle cluster would lose its backup to a
    // test server.
    const isReplaced = catalog.histories.some((other) => isReplacedBy(own, generationOf(other)));
    if (snapshot && isReplaced) this.#deps.server.proposeNoOp?.();

    if (snapshot && !this.hasProblem) this.#logReplacedHistories(catalog);

    const verified = writer ? writer.monitor.verified?.name : this.#position().verified?.snapshot;
    await this.#removeExpired(catalog, this.#retentionContext(own, verified), signal);
  }

  /**
   * The history of a member that cannot start a timeline. If the target is full, only retention lets it
   * continue.
   */
  #earlierHistory(catalog: Catalog): History | undefined {
    const history = historyWithTip(catalog, [this.#position().written?.timeline]);
    // A history that is ahead of this data belongs to the server that this one was copied from.
    const isAhead = history !== undefined && history.endIndex > this.#deps.server.applied.index;
    return isAhead ? undefined : history;
  }

  #retentionContext(history: History, verified: string | undefined): RetentionContext {
    const { settings, clock } = this.#deps;
    const nowMs = clock.monotonicMs();
    const known = this.#knownSinceMs;
    this.#knownSinceMs = new Map(history.snapshots.map(({ name }) => [name, known.get(name) ?? nowMs]));

    const observedMs = new Map([...this.#knownSinceMs].map(([name, sinceMs]) => [name, nowMs - sinceMs]));
    return { policy: settings, history, verified, wallMs: clock.wallMs(), observedMs };
  }

  /** @throws the first error, after deleting what can be deleted. */
  async #removeExpired(catalog: Catalog, context: RetentionContext, signal: AbortSignal): Promise<void> {
    const { target } = this.#deps;
    let failure: unknown = listErrorsOf(catalog.timelines.values()).map((message) => new Error(message))[0];
    /**
     * Timelines with a file that could not be deleted. Their metadata stays, so that the file remains part of
     * its history.
     */
    const failed = new Set<string>();
    const remove = async (name: string) => {
      const timeline = name.slice(0, name.indexOf("/"));
      if (failed.has(timeline)) return;
      await target.remove(name).catch((error: unknown) => {
        failure ??= error;
        failed.add(timeline);
      });
    };
    await removeAll(expiredFiles(target, catalog, context), remove, signal);
    if (failure !== undefined) throw failure;
  }

  #logReplacedHistories(catalog: Catalog): void {
    const { target, logger } = this.#deps;
    const timelines = replacedHistories(catalog).map(({ history }) => history.tip.id);
    const isNews = timelines.length > 0 && timelines.join() !== this.#loggedReplaced;
    this.#loggedReplaced = timelines.join();
    if (!isNews) return;

    logger.warn("replaced histories take space in the backup target until you remove them", {
      target: target.location,
      timelines,
      action: `\`${this.#commandLineOf("backups")}\` shows their size, and deletes them with --remove-replaced`,
    });
  }

  #commandLineOf(command: "backups" | "drill"): string {
    return this.#deps.commandLineOf?.(command) ?? `etclite utl ${command}`;
  }

  #logOtherHistories({ histories }: Catalog, own: History | undefined): void {
    const { target, server, logger, metrics } = this.#deps;
    const previous = this.#endIndexes;
    this.#endIndexes = new Map(histories.map(({ tip, endIndex }) => [tip.id, endIndex]));
    if (own === undefined) return;

    for (const history of histories) {
      if (history === own) continue;

      const { tip, chains, endIndex } = history;
      const previousEnd = history.lineage
        .map(({ timeline }) => previous.get(timeline.id))
        .findLast((index) => index !== undefined);
      const fields = {
        target: target.location,
        timeline: tip.id,
        writer: tip.info && describeWriter(tip.info),
      };
      const isNew = previousEnd === undefined;
      const hasGrown = !isNew && endIndex > previousEnd;

      // A later history may only have had its revision raised by a restore.
      const isEarlier = tip.id < own.lineage[0]!.timeline.id;
      const { revision } = server.applied;
      const backupRevision = chains.at(-1)?.to.revision ?? 0;
      const suggestsLostDisk = isEarlier && backupRevision >= 2 * revision;

      if (hasGrown) {
        metrics.otherWriters.inc();
        logger.warn(
          "another cluster writes its backup to this target; give each cluster its own target",
          fields,
        );
      } else if (isNew && suggestsLostDisk) {
        logger.warn(
          "the backup has much more data than this server: if a disk was lost, stop the server and run `etclite utl restore`",
          { ...fields, "backup-revision": backupRevision, revision },
        );
      }
    }
  }
}

async function removeAll(
  batches: AsyncIterable<readonly string[]>,
  remove: (name: string) => Promise<void>,
  signal: AbortSignal,
): Promise<void> {
  for await (const batch of batches) {
    signal.throwIfAborted();
    for await (const { result } of runAhead(batch, remove)) {
      await result;
      signal.throwIfAborted();
    }
  }
}

/** Undefined if another server has continued these timelines: the history is then that server's. */
function historyWithTip(
  { histories }: Catalog,
  tipIds: readonly (string | undefined)[],
): History | undefined {
  return histories.find(({ tip }) => tipIds.includes(tip.id));
}
