/**
 * Counters, gauges and histograms, with Prometheus text exposition.
 *
 * Written by hand because metrics are updated for every request and event. A counter is a plain numeric
 * field, and labels are resolved once when the series is created, never on update.
 */
import { binarySearch } from "./binary-search.ts";

export type Labels = Readonly<Record<string, string>>;

/** A monotonically increasing value. */
export class Counter {
  value = 0;
  inc(by = 1): void {
    this.value += by;
  }
}

/** A value that can increase and decrease. */
export class Gauge {
  value = 0;
  set(value: number): void {
    this.value = value;
  }
  inc(by = 1): void {
    this.value += by;
  }
}

/** Counts observations per bucket. `bounds` are ascending upper bounds, excluding +Inf. */
export class Histogram {
  readonly bounds: readonly number[];
  readonly counts: Float64Array;
  sum = 0;
  count = 0;

  constructor(bounds: readonly number[]) {
    this.bounds = bounds;
    this.counts = new Float64Array(bounds.length + 1);
  }

  observe(value: number): void {
    const { bounds } = this;
    // Fast path: most observed durations fall into the first bucket.
    this.counts[value <= bounds[0]! ? 0 : bucketOf(bounds, value)]! += 1;
    this.sum += value;
    this.count++;
  }
}

/** Returns `count` bucket bounds that start at `start` and grow by `factor`. */
export function exponentialBounds(start: number, factor: number, count: number): number[] {
  return Array.from({ length: count }, (_, i) => start * factor ** i);
}

type Metric = Counter | Gauge | Histogram | (() => number);
type Series = { readonly labels: Labels; metric: Metric };
type Kind = "counter" | "gauge" | "histogram";
/** Produces a family's series at scrape time. */
type Collect = () => Iterable<readonly [Labels, number]>;
interface Family {
  readonly name: string;
  readonly help: string;
  readonly kind: Kind;
  /** Keyed by formatted labels. */
  readonly series: Map<string, Series>;
  collect?: Collect;
}

/** The metrics registry of one server. Servers that share a process have separate registries. */
export class Metrics {
  readonly #families = new Map<string, Family>();

  /** Returns the existing series if name and labels match, as do `gauge` and `histogram`. */
  counter(name: string, help: string, labels: Labels = {}): Counter {
    return this.#add(name, help, "counter", labels, () => new Counter());
  }

  gauge(name: string, help: string, labels: Labels = {}): Gauge {
    return this.#add(name, help, "gauge", labels, () => new Gauge());
  }

  histogram(name: string, help: string, bounds: readonly number[], labels: Labels = {}): Histogram {
    return this.#add(name, help, "histogram", labels, () => new Histogram(bounds));
  }

  /** Registers a series whose value is read at scrape time. */
  observed(
    kind: "counter" | "gauge",
    name: string,
    help: string,
    read: () => number,
    labels: Labels = {},
  ): void {
    this.#add(name, help, kind, labels, () => read);
  }

  /** Registers a family whose series are collected at scrape time. An empty family is omitted. */
  collected(kind: "counter" | "gauge", name: string, help: string, collect: Collect): void {
    this.#family(name, help, kind).collect = collect;
  }

  /** Also exposes the families that `other` has now. Their series are shared, not copied. */
  include(other: Metrics): this {
    for (const [name, family] of other.#families) this.#families.set(name, family);
    return this;
  }

  #family(name: string, help: string, kind: Kind): Family {
    let family = this.#families.get(name);
    if (!family) {
      family = { name, help, kind, series: new Map() };
      this.#families.set(name, family);
    }
    if (family.kind !== kind) throw new Error(`metric ${name} is a ${family.kind}, not a ${kind}`);
    return family;
  }

  #add<M extends Metric>(name: string, help: string, kind: Kind, labels: Labels, create: () => M): M {
    const { series } = this.#family(name, help, kind);
    const key = formatLabels(labels);
    const known = series.get(key);
    if (known) return known.metric as M;
    const metric = create();
    series.set(key, { labels, metric });
    return metric;
  }

  /**
   * Renders Prometheus exposition format 0.0.4, with families sorted by name. `filter` selects families by
   * name.
   */
  expose(filter?: (name: string) => boolean): string {
    const lines: string[] = [];
    const names = [...this.#families.keys()];
    for (const name of (filter ? names.filter(filter) : names).sort()) {
      const { help, kind, series, collect } = this.#families.get(name)!;
      const collected = collect ? [...collect()] : [];
      if (series.size + collected.length === 0) continue;
      lines.push(`# HELP ${name} ${help.replaceAll("\\", "\\\\").replaceAll("\n", "\\n")}`);
      lines.push(`# TYPE ${name} ${kind}`);
      for (const { labels, metric } of series.values()) exposeSeries(lines, name, labels, metric);
      for (const [labels, value] of collected) lines.push(`${name}${formatLabels(labels)} ${goFloat(value)}`);
    }
    return `${lines.join("\n")}\n`;
  }
}

function exposeSeries(lines: string[], name: string, labels: Labels, metric: Metric): void {
  if (metric instanceof Histogram) {
    let below = 0;
    for (let i = 0; i <= metric.bounds.length; i++) {
      below += metric.counts[i]!;
      const bound = i < metric.bounds.length ? goFloat(metric.bounds[i]!) : "+Inf";
      lines.push(`${name}_bucket${formatLabels(labels, bound)} ${below}`);
    }
    lines.push(`${name}_sum${formatLabels(labels)} ${goFloat(metric.sum)}`);
    lines.push(`${name}_count${formatLabels(labels)} ${metric.count}`);
    return;
  }
  const value = typeof metric === "function" ? metric() : metric.value;
  lines.push(`${name}${formatLabels(labels)} ${goFloat(value)}`);
}

/** Sorts labels by name, as Go's client library does. A bucket's `le` label comes last. */
function formatLabels(labels: Labels, bound?: string): string {
  const quoted = Object.keys(labels)
    .sort()
    .map((name) => {
      const value = labels[name]!.replaceAll("\\", "\\\\").replaceAll('"', '\\"').replaceAll("\n", "\\n");
      return `${name}="${value}"`;
    });
  if (bound !== undefined) quoted.push(`le="${bound}"`);
  return quoted.length === 0 ? "" : `{${quoted.join(",")}}`;
}

/**
 * Formats a number like Go's strconv (format 'g', shortest). Bucket bounds are labels and are compared as
 * text, so a query written for etcd's le="1.048576e+06" must also match etclite's.
 */
function goFloat(value: number): string {
  if (value === Number.POSITIVE_INFINITY) return "+Inf";
  if (value === Number.NEGATIVE_INFINITY) return "-Inf";
  if (value === 0 || Number.isNaN(value)) return String(value);
  const magnitude = Math.abs(value);
  if (magnitude >= 1e-4 && magnitude < 1e6) return String(value);
  const [mantissa, exponent] = value.toExponential().split("e") as [string, string];
  const power = Number(exponent);
  return `${mantissa}e${power < 0 ? "-" : "+"}${String(Math.abs(power)).padStart(2, "0")}`;
}

const bucketOf = (bounds: readonly number[], value: number): number =>
  binarySearch(bounds.length, (at) => value <= bounds[at]!);
