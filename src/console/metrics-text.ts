/** Parses the subset of the Prometheus text format that the plots and the cluster view need. */
import { pending, serverUrl } from "./api.ts";

export interface Sample {
  readonly name: string;
  readonly labels: Readonly<Record<string, string>>;
  readonly value: number;
}

export function* samplesIn(text: string): Generator<Sample> {
  for (const line of text.split("\n")) {
    const match = /^([a-zA-Z_:][\w:]*)(?:\{(.*)\})? (\S+)/.exec(line);
    if (!match) continue;
    const [, name = "", inBraces = "", value] = match;
    const labels: Record<string, string> = {};
    for (const [, label = "", quoted = ""] of inBraces.matchAll(/(\w+)="((?:[^"\\]|\\.)*)"/g)) {
      labels[label] = quoted.replaceAll(/\\(.)/g, (_, character) => (character === "n" ? "\n" : character));
    }
    yield { name, labels, value: Number(value) };
  }
}

/**
 * One scrape, summed over all labels: values by metric name, and histogram bucket counts by metric name and
 * upper bound.
 */
export interface Samples {
  readonly values: ReadonlyMap<string, number>;
  readonly buckets: ReadonlyMap<string, ReadonlyMap<number, number>>;
}

/** Scrapes /metrics from the member that serves the page. */
export async function readMetrics(): Promise<Samples> {
  const response = await fetch(`${serverUrl()}/metrics`, { signal: pending() }).catch((cause: unknown) => {
    throw new Error("the member cannot be reached", { cause });
  });
  if (!response.ok) throw new Error(`/metrics returned HTTP ${response.status}`);
  return parseMetrics(await response.text());
}

export function parseMetrics(text: string): Samples {
  const values = new Map<string, number>();
  const buckets = new Map<string, Map<number, number>>();
  for (const { name, labels, value } of samplesIn(text)) {
    const bound = name.endsWith("_bucket") ? labels["le"] : undefined;
    if (bound === undefined) {
      values.set(name, (values.get(name) ?? 0) + value);
      continue;
    }
    const histogram = name.slice(0, -"_bucket".length);
    const counts = buckets.get(histogram) ?? new Map<number, number>();
    const le = bound === "+Inf" ? Number.POSITIVE_INFINITY : Number(bound);
    counts.set(le, (counts.get(le) ?? 0) + value);
    buckets.set(histogram, counts);
  }
  return { values, buckets };
}

/**
 * Returns a counter's per-second rate between two scrapes that are `seconds` apart. Returns undefined if the
 * counter is missing or was reset.
 */
export function rate(before: Samples, now: Samples, name: string, seconds: number): number | undefined {
  const [from, to] = [before.values.get(name), now.values.get(name)];
  if (from === undefined || to === undefined || to < from || seconds <= 0) return undefined;
  return (to - from) / seconds;
}

/**
 * Estimates a quantile of a histogram's observations between two scrapes. Returns undefined if there were
 * none.
 */
export function quantile(before: Samples, now: Samples, name: string, q: number): number | undefined {
  const counts = now.buckets.get(name);
  if (!counts) return undefined;
  const old = before.buckets.get(name);
  const grown = [...counts]
    .sort(([a], [b]) => a - b)
    .map(([le, n]) => [le, n - (old?.get(le) ?? 0)] as const);
  const total = grown.at(-1)?.[1] ?? 0;
  if (total <= 0) return undefined;
  let below = 0;
  let from = 0;
  for (const [le, count] of grown) {
    if (count >= q * total) {
      if (le === Number.POSITIVE_INFINITY) return from;
      return from + ((le - from) * (q * total - below)) / Math.max(1, count - below);
    }
    below = count;
    from = le;
  }
  return from;
}
