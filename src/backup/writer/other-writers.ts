/**
 * Detects with a few small requests that another server has written to the target since its last complete
 * listing.
 */
import type { Catalog } from "../catalog.ts";
import type { History } from "../histories.ts";
import { isTimelineId, parseName } from "../names.ts";
import type { BackupDependencies } from "./dependencies.ts";
import type { TimelineWriter } from "./timeline-writer.ts";

/** The kernel caches a directory, so a check of it is almost free. */
const directoryProbeMs = 5000;
/** A request to a bucket costs money and traffic. This is 5 minutes with the default `--backup-delay`. */
const delaysPerBucketProbe = 30;
const intervalMsMax = 3_600_000;
/**
 * The end of another history is listed again after this fraction of the time for which it has not changed.
 */
const idleFraction = 0.25;

/** How often a member may poll the target. */
export function probeIntervalMs({ directory, settings }: BackupDependencies): number {
  if (directory !== "") return directoryProbeMs;
  return Math.min(Math.max(delaysPerBucketProbe * settings.delayMs, directoryProbeMs), intervalMsMax);
}

/** Where the next file of another history appears that can change the restore's plan. */
interface End {
  readonly prefix: string;
  readonly lastName: string;
  /** On the monotonic clock, as is `dueMs`. */
  readonly sinceMs: number;
  dueMs: number;
}

export class OtherWriters {
  readonly #deps: BackupDependencies;
  #timelines = new Set<string>();
  #ends: readonly End[] = [];

  constructor(deps: BackupDependencies) {
    this.#deps = deps;
  }

  /** Records a complete listing. `directories` includes the empty ones, which the catalog omits. */
  remember(directories: readonly string[], catalog: Catalog, own: History | undefined): void {
    const nowMs = this.#deps.clock.monotonicMs();
    this.#timelines = new Set([...directories.filter(isTimelineId), ...catalog.timelines.keys()]);

    const others = catalog.histories.filter((history) => history !== own);
    this.#ends = others.map(({ tip, chains }) => {
      // A history does not count until its first snapshot is complete.
      const prefix = `${tip.id}/${chains.length === 0 ? "snapshot" : "entries"}-`;
      const lastName = chains.length === 0 ? "" : (tip.segments.at(-1)?.last.name ?? "");
      const known = this.#ends.find((end) => end.prefix === prefix && end.lastName === lastName);
      return known ?? { prefix, lastName, sinceMs: nowMs, dueMs: nowMs };
    });
  }

  /**
   * With `hasProblem`, whether a timeline was removed, which may have solved the problem. Otherwise whether
   * another server has uploaded.
   * @throws BackupTargetError if the target is unreachable.
   */
  async hasChanged(writer: TimelineWriter, hasProblem: boolean): Promise<boolean> {
    const tipId = writer.tipId!;
    const ids = (await this.#deps.target.directories()).filter(isTimelineId);
    const known = this.#timelines;
    this.#timelines = new Set(ids);
    if (hasProblem) return [...known].some((id) => !this.#timelines.has(id));

    const isNew = (id: string) => !known.has(id) && id !== tipId && id !== writer.tipId;
    if (!ids.includes(tipId) || ids.some(isNew)) return true;

    for (const end of this.#ends) {
      const hasGrown = await this.#hasGrown(end);
      if (hasGrown) return true;
    }
    return false;
  }

  async #hasGrown(end: End): Promise<boolean> {
    const { target, clock } = this.#deps;
    const nowMs = clock.monotonicMs();
    if (nowMs < end.dueMs) return false;
    end.dueMs = nowMs + Math.min(idleFraction * (nowMs - end.sinceMs), intervalMsMax);

    const { prefix, lastName } = end;
    for await (const page of target.scan(prefix, { startAfter: lastName, skipSizes: true })) {
      if (page.some(({ name }) => name > lastName && parseName(name) !== undefined)) return true;
    }
    return false;
  }
}
