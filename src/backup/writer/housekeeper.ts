/** Applies retention and warns about other histories in the target. Runs in the background: no upload waits for it. */
import { type Catalog, listErrorsOf, readCatalog } from "../catalog.ts";
import type { History } from "../histories.ts";
import { runAhead } from "../read-files.ts";
import { describeWriter } from "../timeline-file.ts";
import type { BackupDependencies } from "./dependencies.ts";
import { expiredFiles } from "./retention.ts";
import type { TimelineWriter } from "./timeline-writer.ts";

const intervalMs = 3_600_000;
/** A run lists the complete target. A larger one is listed less often, but at least once per snapshot interval. */
const listedFilesPerInterval = 500;
/** An incomplete upload of this age has been abandoned. */
const unfinishedMs = 24 * 3_600_000;
/** The pause after a run, as a multiple of that run's duration. It is capped at `intervalMs`. */
const pauseFactor = 4;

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

  constructor(deps: BackupDependencies) {
    this.#deps = deps;
  }

  /** Starts a run after each verified snapshot, and hourly for a small backup. `writer` is undefined if no timeline could be started. */
  poll(writer: TimelineWriter | undefined): void {
    const nowMs = this.#deps.clock.monotonicMs();
    const verified = writer?.monitor.verified?.name;
    const isDue = nowMs >= this.#dueMs || (verified !== undefined && verified !== this.#lastVerified);
    if (this.#running !== undefined || !isDue || nowMs < this.#pauseUntilMs) return;
    this.#lastVerified = verified;
    this.#running = new AbortController();
    void this.#run(writer, this.#running.signal);
  }

  /** Aborts the current run, if any. */
  cancel(): void {
    this.#running?.abort(new Error("this member no longer writes the backup"));
  }

  /** Never rejects: a target may allow uploads and forbid deletions. */
  async #run(writer: TimelineWriter | undefined, signal: AbortSignal): Promise<void> {
    const { target, clock, logger, settings } = this.#deps;
    const startMs = clock.monotonicMs();
    const warn = (error: Error) => {
      if (!signal.aborted)
        logger.warn("failed to remove old backups", { target: target.location, error: error.message });
    };
    await this.#applyRetention(writer, signal).catch(warn);
    if (!signal.aborted) await target.removeUnfinished(unfinishedMs).catch(warn);
    const endMs = clock.monotonicMs();
    const budgetMs = (this.#listedFiles / listedFilesPerInterval) * intervalMs;
    this.#dueMs = signal.aborted
      ? 0
      : endMs + Math.max(intervalMs, Math.min(budgetMs, settings.snapshotIntervalMs));
    this.#pauseUntilMs = endMs + Math.min(pauseFactor * (endMs - startMs), intervalMs);
    this.#running = undefined;
  }

  /** @throws the first error, after deleting what can be deleted. */
  async #applyRetention(writer: TimelineWriter | undefined, signal: AbortSignal): Promise<void> {
    const { target, settings, clock } = this.#deps;
    const tipIds = [writer?.tipId];
    const catalog = await readCatalog(target, { skipSizes: true, signal });
    const segments = [...catalog.timelines.values()].flatMap((timeline) => timeline.segments);
    this.#listedFiles = segments.reduce((sum, { files }) => sum + files, 0);
    // The writer may have started a child timeline during the listing.
    tipIds.push(writer?.tipId);
    const history = tipIds.map((id) => ownHistory(catalog, id)).findLast(Boolean);
    this.#observe(catalog, history);
    const batches = expiredFiles(target, catalog, {
      policy: settings,
      own: history && { history, verified: writer?.monitor.verified?.name },
      wallMs: clock.wallMs(),
      observedMs: ({ tip }) => clock.monotonicMs() - this.#observed.get(tip.id)!.sinceMs,
    });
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
    for await (const batch of batches) {
      signal.throwIfAborted();
      for await (const { result } of runAhead(batch, remove)) {
        await result;
        signal.throwIfAborted();
      }
    }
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

function ownHistory(
  { histories, timelines, duplicates }: Catalog,
  tipId: string | undefined,
): History | undefined {
  const timeline = tipId === undefined ? undefined : timelines.get(tipId);
  return timeline && (histories.find(({ tip }) => tip === timeline) ?? duplicates.get(timeline));
}
