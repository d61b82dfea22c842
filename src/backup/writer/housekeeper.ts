/** Applies retention, and checks that a restore would choose this history. Runs in the background: no upload waits for it. */
import type { Fault } from "../../lib/problems.ts";
import { type Catalog, listErrorsOf, readCatalog } from "../catalog.ts";
import type { History } from "../histories.ts";
import { isTimelineId } from "../names.ts";
import { runAhead } from "../read-files.ts";
import { describeWriter } from "../timeline-file.ts";
import type { BackupDependencies } from "./dependencies.ts";
import { replacedFiles } from "./replaced-histories.ts";
import { findRestoreProblem, type RestoreProblem } from "./restore-check.ts";
import { expiredFiles, type RetentionContext } from "./retention.ts";
import type { TimelineWriter } from "./timeline-writer.ts";

const intervalMs = 3_600_000;
/** A run lists the complete target. A larger one is listed less often, but at least once per snapshot interval. */
const listedFilesPerInterval = 500;
/** An incomplete upload of this age has been abandoned. */
const unfinishedMs = 24 * 3_600_000;
/** The pause after a run, as a multiple of that run's duration. It is capped at `intervalMs`. */
const pauseFactor = 4;
/** While a restore would fail, the directories are listed this often, so that the alert ends soon after the remedy. */
const problemProbeMs = 60_000;
/** A listing may lag, so a run that finds a problem is repeated after this fraction of its budget, which then quadruples. */
const recheckFraction = 1 / 256;

interface Observation {
  /** The name of the latest snapshot, or the tip and end index of a history without one. */
  readonly key: string;
  /** On the monotonic clock. */
  readonly sinceMs: number;
  readonly endIndex: number;
}

export class Housekeeper {
  readonly #deps: BackupDependencies;
  #running: AbortController | undefined;
  #dueMs = 0;
  #pauseUntilMs = 0;
  /** The number of entries files in the latest listing. */
  #listedFiles = 0;
  #lastVerified: string | undefined;
  /** By the ID of each history's tip, as of the previous run. */
  #observed = new Map<string, Observation>();
  #problem: RestoreProblem | undefined;
  #retentionError: string | undefined;
  #rechecks = 0;
  #hadSplitBrain = false;
  /** The timelines in the latest listing. */
  #known = new Set<string>();
  #probedMs = 0;
  #probedTip: string | undefined;

  constructor(deps: BackupDependencies) {
    this.#deps = deps;
  }

  /** Whether an automatic restore would wait, or restore another history. */
  get hasProblem(): boolean {
    return this.#problem !== undefined;
  }

  get faults(): Fault[] {
    const [problem, error] = [this.#problem, this.#retentionError];
    return [
      {
        kind: "restore",
        text: problem && `an automatic restore would fail: ${problem.error}`,
        remedy: problem?.action,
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

  /** Starts a run after each verified snapshot or split brain, and hourly for a small backup. `writer` is undefined if no timeline could be started. */
  poll(writer: TimelineWriter | undefined): void {
    const nowMs = this.#deps.clock.monotonicMs();
    const verified = writer?.monitor.verified?.name;
    const { hasSplitBrain = false } = this.#deps.server;
    const isDue =
      nowMs >= this.#dueMs ||
      hasSplitBrain !== this.#hadSplitBrain ||
      (verified !== undefined && verified !== this.#lastVerified);
    if (this.#running !== undefined || nowMs < this.#pauseUntilMs) return;
    const tipId = writer?.tipId;
    const probeMs = this.#probedMs + (this.hasProblem ? problemProbeMs : intervalMs);
    if (!isDue && (verified === undefined || (tipId === this.#probedTip && nowMs < probeMs))) return;
    [this.#lastVerified, this.#probedMs, this.#probedTip] = [verified, nowMs, tipId];
    this.#hadSplitBrain = hasSplitBrain;
    this.#running = new AbortController();
    void (isDue ? this.#run(writer, this.#running.signal) : this.#probe(writer!));
  }

  /** Lists only the directories, and calls for a run if they suggest another result of the restore's plan. Never rejects. */
  async #probe(writer: TimelineWriter): Promise<void> {
    const tipId = writer.tipId!;
    const ids = (await this.#deps.target.directories().catch(() => undefined))?.filter(isTimelineId);
    this.#running = undefined;
    if (ids === undefined) return;
    const isNew = (id: string) => !this.#known.has(id) && id !== tipId && id !== writer.tipId;
    const hasChanged = this.hasProblem
      ? [...this.#known].some((id) => !ids.includes(id))
      : !ids.includes(tipId) || ids.some(isNew);
    this.#known = new Set(ids);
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

  /** Aborts the current run, if any. */
  cancel(): void {
    // The result may be obsolete when this member is the leader again.
    if (this.hasProblem) this.#dueMs = 0;
    this.#running?.abort(new Error("this member no longer writes the backup"));
  }

  /** Never rejects: a target may allow uploads and forbid deletions. */
  async #run(writer: TimelineWriter | undefined, signal: AbortSignal): Promise<void> {
    const { target, clock, logger, settings } = this.#deps;
    const startMs = clock.monotonicMs();
    let failure: string | undefined;
    const warn = (error: Error) => {
      if (signal.aborted) return;
      failure = error.message;
      logger.warn("failed to remove old backups", { target: target.location, error: error.message });
    };
    await this.#applyRetention(writer, signal).catch(warn);
    if (!signal.aborted) await target.removeUnfinished(unfinishedMs).catch(warn);
    this.#retentionError = failure;
    const endMs = clock.monotonicMs();
    const budgetMs = (this.#listedFiles / listedFilesPerInterval) * intervalMs;
    const recheckMs = Math.max(intervalMs, budgetMs) * recheckFraction * 4 ** this.#rechecks;
    this.#rechecks = this.hasProblem ? this.#rechecks + 1 : 0;
    const delayMs = Math.max(intervalMs, Math.min(budgetMs, settings.snapshotIntervalMs));
    this.#dueMs = signal.aborted ? 0 : endMs + (this.hasProblem ? Math.min(recheckMs, delayMs) : delayMs);
    this.#pauseUntilMs = endMs + Math.min(pauseFactor * (endMs - startMs), intervalMs);
    this.#running = undefined;
  }

  /** @throws the first error, after deleting what can be deleted. */
  async #applyRetention(writer: TimelineWriter | undefined, signal: AbortSignal): Promise<void> {
    const { target, settings, clock } = this.#deps;
    const tipIds = [writer?.tipId];
    const snapshot = writer?.monitor.verified;
    const ids = await target.directories();
    const catalog = await readCatalog(target, { skipSizes: true, signal });
    // The catalog omits empty directories.
    this.#known = new Set([...ids.filter(isTimelineId), ...catalog.timelines.keys()]);
    if (snapshot) this.#report(findRestoreProblem(this.#deps, catalog, { tipId: tipIds[0]!, snapshot }));
    const segments = [...catalog.timelines.values()].flatMap((timeline) => timeline.segments);
    this.#listedFiles = segments.reduce((sum, { files }) => sum + files, 0);
    // The writer may have started a child timeline during the listing.
    tipIds.push(writer?.tipId);
    const history = tipIds.map((id) => ownHistory(catalog, id)).findLast(Boolean);
    this.#observe(catalog, history);
    const context: RetentionContext = {
      policy: settings,
      own: history && { history, verified: writer?.monitor.verified?.name },
      wallMs: clock.wallMs(),
      observedMs: ({ tip }) => clock.monotonicMs() - this.#observed.get(tip.id)!.sinceMs,
    };
    let failure: unknown = listErrorsOf(catalog.timelines.values()).map((message) => new Error(message))[0];
    /** Timelines with a file that could not be deleted. Their metadata stays, so that the file remains part of its history. */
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
    // While a restore would not choose this history, an operator may need the others.
    if (snapshot && !this.hasProblem)
      await removeAll(replacedFiles(target, catalog, context), (name) => target.remove(name), signal);
    if (failure !== undefined) throw failure;
  }

  #observe({ histories }: Catalog, own: History | undefined): void {
    const { target, server, clock, logger, metrics } = this.#deps;
    const previous = this.#observed;
    const since = new Map([...previous.values()].map(({ key, sinceMs }) => [key, sinceMs]));
    this.#observed = new Map();
    for (const history of histories) {
      const { tip, snapshots, windows, endIndex } = history;
      const key = snapshots.at(-1)?.name ?? `${tip.id} ${endIndex}`;
      this.#observed.set(tip.id, { key, sinceMs: since.get(key) ?? clock.monotonicMs(), endIndex });
      if (own === undefined || history === own) continue;
      const before = history.lineage.map(({ timeline }) => previous.get(timeline.id)).findLast(Boolean);
      const fields = {
        target: target.location,
        timeline: tip.id,
        writer: tip.info && describeWriter(tip.info),
      };
      const [revision, backupRevision] = [server.applied.revision, windows.at(-1)?.to.revision ?? 0];
      if (before !== undefined && endIndex > before.endIndex) {
        metrics.otherWriters.inc();
        logger.warn(
          "another cluster writes its backup to this target; give each cluster its own target",
          fields,
        );
      } else if (before === undefined && backupRevision >= 2 * revision) {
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

function ownHistory(
  { histories, timelines, duplicates }: Catalog,
  tipId: string | undefined,
): History | undefined {
  const timeline = tipId === undefined ? undefined : timelines.get(tipId);
  return timeline && (histories.find(({ tip }) => tip === timeline) ?? duplicates.get(timeline));
}
