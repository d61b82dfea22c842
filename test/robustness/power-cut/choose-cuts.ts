/** Chooses the cuts of a recording that are most likely to lose something. See DESIGN.md for the reasons. */
import type { Random } from "../../framework/random.ts";
import type { Cut, Request } from "./disk.ts";
import type { Acknowledgement, Call, Span } from "./timeline.ts";

export interface Recorded {
  readonly requests: readonly Request[];
  readonly acknowledgements: readonly Acknowledgement[];
  readonly calls: readonly Call[];
  /** The spans of each phase, by its name. */
  readonly phases: Readonly<Record<string, readonly Span[]>>;
}

/** Whether the disk has received some of the span's requests at `position`, but not all. */
export const isInside = (position: number, { from, to }: Span): boolean => from < position && position < to;

const isDurable = ({ kind }: Request): boolean => kind !== "write";

/**
 * Returns cuts in the order of their positions. `samples` limits each kind of cut that is chosen at random.
 */
export function chooseCuts(recorded: Recorded, samples: number, random: Random): Cut[] {
  const { requests, acknowledgements, phases } = recorded;
  const sample = (positions: readonly number[]) => sampleOf(positions, samples, random);
  const acknowledged = acknowledgements.map(({ position }) => position);

  const emptyCache = [
    ...sample(suspiciousAcknowledgements(recorded)),
    ...sample(acknowledged),
    ...acknowledged.slice(-1),
    ...afterDistinctSyncs(recorded),
  ];
  const partialCache = sample(
    beforeFlushes(requests, { from: acknowledged[0] ?? 0, to: acknowledged.at(-1) ?? 0 }),
  );

  for (const spans of Object.values(phases)) {
    const inside = spans.flatMap((span) => beforeFlushes(requests, span));
    partialCache.push(...sample(inside));

    const nextAcknowledged = spans.flatMap(({ to }) => acknowledged.find((position) => position >= to) ?? []);
    emptyCache.push(...sample(nextAcknowledged));
  }

  const cuts: Cut[] = [
    ...withoutEquivalents(emptyCache, requests).map((position) => ({ position })),
    ...partialCache.map((position) => ({ position, seed: random.next() })),
  ];
  return cuts.sort((a, b) => a.position - b.position);
}

/** The positions of the acknowledgements before which the last write is still in the cache. */
function suspiciousAcknowledgements({ requests, acknowledgements }: Recorded): number[] {
  const positions = acknowledgements.map(({ position }) => position);

  // If nothing has become durable since the previous acknowledgement, a loss is all but certain.
  const withoutSync = positions.filter(
    (to, index) => !requests.slice(positions[index - 1], to).some(isDurable),
  );
  if (withoutSync.length > 0) return withoutSync;

  return positions.filter((position) => requests[position - 1]?.kind === "write");
}

/**
 * The ends of syncs: one for each distinct sequence of a sync and what was done since the previous one. A
 * sync may commit earlier renames and removals, but writes no other file's data, so this is where a missing
 * sync shows.
 */
function afterDistinctSyncs({ calls, phases, acknowledgements }: Recorded): number[] {
  // Other scenarios would repeat the cuts of `store` during the start of their server.
  const spans = [...Object.values(phases).flat(), { from: acknowledgements[0]?.position ?? 0, to: Infinity }];
  const relevant = calls.filter((call) => spans.some(({ from, to }) => from < call.to && call.to <= to));

  const positions = new Map<string, number>();
  let steps: string[] = [];
  for (const { text, to } of relevant) {
    // Descriptors, sequence numbers and random names differ between repetitions of the same step.
    const step = text.replaceAll(/[\da-f]{8,}|\d+(?=[<\-/])/g, "");
    steps.push(step);
    if (!/^f(data)?sync/.test(step)) continue;

    // The last repetition has the most data to lose.
    positions.set([...new Set(steps)].join(), to);
    steps = [step];
  }
  return [...positions.values()];
}

/**
 * The positions inside a span at which the cache is fullest: after a write, and before a flush or a FUA
 * write.
 */
function beforeFlushes(requests: readonly Request[], { from, to }: Span): number[] {
  const positions: number[] = [];
  for (let position = from + 1; position < to; position++) {
    const endsWrites = requests[position - 1]?.kind === "write" && requests[position]?.kind !== "write";
    if (endsWrites) positions.push(position);
  }
  return positions;
}

/**
 * Cuts that keep nothing of the cache leave the same disk until the next flush or FUA write. The last has the
 * most to lose.
 */
function withoutEquivalents(positions: readonly number[], requests: readonly Request[]): number[] {
  const sorted = positions.toSorted((a, b) => a - b);
  return sorted.filter((position, index) => {
    const next = sorted[index + 1];
    return next === undefined || requests.slice(position, next).some(isDurable);
  });
}

function sampleOf(positions: readonly number[], count: number, random: Random): number[] {
  const rest = [...positions];
  const chosen: number[] = [];
  while (chosen.length < count && rest.length > 0) chosen.push(...rest.splice(random.below(rest.length), 1));
  return chosen;
}
