/** Finds the revision for a time, and explains how far back the history reaches. */
import { ClientError, CompactedError } from "../client/client-error.ts";
import { range } from "../client/methods/kv.ts";
import { GrpcCode, hasReason } from "../codec/errors/etcd-error.ts";
import { parseTime, timeFormatHint } from "../lib/parse-time.ts";
import { call } from "./api.ts";
import { rangeStart } from "./bytes.ts";
import { read } from "./cluster.ts";
import { explore } from "./extensions.ts";
import { timesOf, watch } from "./store.ts";
import { clockTime, dateAndTime } from "./times.ts";

/** A member records the time of at most one revision per second. */
const resolutionMs = 1_000;

/** A time at which the member may have missed writes. One of these revisions was then the current one. */
export interface Doubt {
  readonly timeMs: number;
  readonly first: number;
  readonly last: number;
}

export interface Past {
  readonly revision: number;
  readonly doubt?: Doubt;
}

/**
 * Resolves a revision or a time that the user has typed. A time of day is today's. `readable` is any key that
 * the user may read.
 * @throws Error that names the earliest revision and its time, if the history does not reach back that far.
 */
export async function resolvePast(text: string, readable: string): Promise<Past> {
  if (/^[1-9]\d{0,14}$/.test(text)) return { revision: await checkRevision(Number(text), readable) };

  const nowMs = Date.now();
  const [today] = dateAndTime(nowMs).split(" ");
  const padded = text.replace(/(?<=^| )\d:/, "0$&");
  const timeMs = parseTime(/^\d\d:\d\d/.test(padded) ? `${today} ${padded}` : padded, nowMs);
  if (timeMs === undefined) throw new Error(`expected a revision, a time such as 14:05, ${timeFormatHint}`);

  try {
    return await pastAt(timeMs);
  } catch (error) {
    const isOutOfRange = error instanceof ClientError && error.code === GrpcCode.outOfRange;
    if (!isOutOfRange) throw error;

    // A compaction also removes the member's record of the times before it.
    const earliest = await earliestKept(readable);
    const isTooEarly = hasReason(error, "compacted") || timeMs < (earliest?.timeMs ?? 0);
    if (earliest && isTooEarly) throw compactedError(earliest, error);

    const wayOut = "Enter a time closer to now, or a revision.";
    throw new Error(`This member has no record of ${clockTime(timeMs)}. ${wayOut}`, { cause: error });
  }
}

async function pastAt(timeMs: number): Promise<Past> {
  let found = await call(explore.revisionAt, { time_ms: BigInt(timeMs) });
  const revision = Number(found.revision);
  if (!found.is_uncertain) return { revision };

  // Follows the member's record to the end of the revisions that it received late.
  while (found.is_uncertain) {
    const next = Number(found.latest_revision) + 1;
    const time_ms = (await timesOf([next])).get(next)!.time_ms;
    found = await call(explore.revisionAt, { time_ms });

    // Behind a load balancer, the two calls can reach members with different records.
    if (found.latest_revision < next) break;
  }

  const last = Math.max(revision + 1, Number(found.latest_revision));
  return { revision, doubt: { timeMs, first: revision, last } };
}

/** Resolves to `revision` if it can be read. Throws like `resolvePast`. */
export async function checkRevision(revision: number, readable: string): Promise<number> {
  await probe(revision, readable).catch((error: unknown) => explainCompacted(error, readable));
  return revision;
}

/** Throws `error`, or if it is due to a compaction, one that names the earliest revision and its time. */
export async function explainCompacted(error: unknown, readable: string): Promise<never> {
  const earliest = hasReason(error, "compacted") ? await earliestKept(readable) : undefined;
  throw earliest ? compactedError(earliest, error) : error;
}

const probe = (revision: number, key: string) =>
  read(range, { key: rangeStart(key), revision: BigInt(revision), count_only: true });

interface Earliest {
  readonly revision: number;
  /** The first full second at which that revision certainly existed, if the member has a record. */
  readonly timeMs: number | undefined;
}

/** Returns undefined if nothing has been compacted. */
async function earliestKept(readable: string): Promise<Earliest | undefined> {
  const revision = await compactRevision(readable);
  if (revision === undefined) return undefined;

  const recordedMs = Number((await timesOf([revision])).get(revision)?.time_ms ?? 0);
  const timeMs = (Math.ceil(recordedMs / resolutionMs) + 1) * resolutionMs;
  return { revision, timeMs: recordedMs > 0 ? timeMs : undefined };
}

/** Only the cancellation of a watch reports the compact revision. */
async function compactRevision(key: string): Promise<number | undefined> {
  try {
    await probe(1, key);
    return undefined;
  } catch (error) {
    if (!hasReason(error, "compacted")) throw error;
  }

  try {
    const batches = watch({ key, rangeEnd: "" }, 1, new AbortController().signal);
    while (!(await batches.next()).done);
    return undefined;
  } catch (error) {
    if (error instanceof CompactedError) return error.compactRevision;
    throw error;
  }
}

function compactedError({ revision, timeMs }: Earliest, cause: unknown): Error {
  const earliest =
    timeMs === undefined ? `revision ${revision}` : `${clockTime(timeMs)}, revision ${revision}`;
  const wayOut = "For older keys, import an export or restore a backup.";
  const text = `That part of the history has been compacted. The earliest is ${earliest}. ${wayOut}`;
  return new Error(text, { cause });
}
