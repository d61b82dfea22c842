/** The Metrics view, which plots the local member's Prometheus metrics. */

import { pause } from "../../client/waiting.ts";
import { humanBytes } from "../../lib/human-bytes.ts";
import { cluster } from "../cluster.ts";
import { h, patch } from "../dom.ts";
import { errorText } from "../error-text.ts";
import { consoleUrl } from "../member-link.ts";
import { quantile, rate, readMetrics, type Samples } from "../metrics-text.ts";
import { type Line, Plot } from "../plot.ts";
import type { View, ViewFactory } from "../view.ts";

const scrapeIntervalMs = 2_000;
/** Scrapes that are further apart are not connected. */
const gapMs = 3 * scrapeIntervalMs;
/** A shorter delay before the second scrape, since rates need two samples. */
const secondScrapeDelayMs = 500;
/** The maximum time range of the plots. They start with a range of `spanMinMs`. */
const spanMaxMs = 300_000;
const spanMinMs = 60_000;

const perSecond = (value: number): string =>
  `${value < 10 ? value.toFixed(1) : Math.round(value).toLocaleString("en")}/s`;

function seconds(value: number): string {
  if (value < 1e-3) return `${Math.round(value * 1e6)} µs`;
  if (value < 1) return `${(value * 1e3).toPrecision(3)} ms`;
  return `${value.toFixed(1)} s`;
}

const integer = (value: number): string => Math.round(value).toLocaleString("en");

/** Computes a line's next value from two consecutive scrapes. */
type Measure = (before: Samples, now: Samples, elapsedSeconds: number) => number | undefined;

interface Chart {
  readonly title: string;
  readonly format: (value: number) => string;
  readonly lines: Readonly<Record<string, Measure>>;
}

const rateOf =
  (name: string): Measure =>
  (before, now, elapsed) =>
    rate(before, now, name, elapsed);
const gaugeOf =
  (name: string): Measure =>
  (_before, now) =>
    now.values.get(name);
const quantileOf =
  (name: string, q: number): Measure =>
  (before, now) =>
    quantile(before, now, name, q);

const durationChart = (title: string, name: string): Chart => ({
  title,
  format: seconds,
  lines: { median: quantileOf(name, 0.5), "99 %": quantileOf(name, 0.99) },
});

const chartsOf = (hasSharedLog: boolean): readonly Chart[] => [
  {
    title: "Requests",
    format: perSecond,
    lines: { puts: rateOf("etcd_mvcc_put_total"), gets: rateOf("etcd_mvcc_range_total") },
  },
  hasSharedLog
    ? durationChart("Shared log call duration", "etclite_shared_log_call_duration_seconds")
    : durationChart("WAL fsync duration", "etcd_disk_wal_fsync_duration_seconds"),
  durationChart("Event-loop delay", "etclite_event_loop_delay_seconds"),
  {
    title: "Database",
    format: humanBytes,
    lines: {
      size: gaugeOf("etcd_mvcc_db_total_size_in_bytes"),
      "in use": gaugeOf("etcd_mvcc_db_total_size_in_use_in_bytes"),
    },
  },
  {
    title: "Memory",
    format: humanBytes,
    lines: {
      resident: gaugeOf("process_resident_memory_bytes"),
      "unflushed writes": gaugeOf("etclite_store_overlay_bytes"),
    },
  },
  {
    title: "Clients",
    format: integer,
    lines: {
      connections: gaugeOf("etclite_open_connections"),
      watches: gaugeOf("etcd_debugging_mvcc_watcher_total"),
    },
  },
];

const views = new WeakMap<object, MetricsView>();

/** The plots keep their samples while another view is shown. */
export const metricsView: ViewFactory = ({ visit }) => {
  const view = views.get(visit) ?? new MetricsView();
  views.set(visit, view);
  return view;
};

class MetricsView implements View {
  readonly element: HTMLElement;
  readonly #problem = h("p", { class: "problem", role: "alert" });
  readonly #source = h("p", { class: "dim" });
  readonly #shown = chartsOf(cluster.sharedLog !== undefined).map((chart) => ({
    chart,
    plot: new Plot(chart),
    lines: Object.keys(chart.lines).map((name): Line & { values: (number | undefined)[] } => ({
      name,
      values: [],
    })),
  }));
  /** The timestamps shared by all lines. */
  readonly #times: number[] = [];
  #before: { at: number; samples: Samples } | undefined;
  /** Undefined while another view is shown. */
  #shownUntil: AbortController | undefined;

  constructor() {
    const plots = this.#shown.map(({ plot }) => plot.element);
    this.element = h(
      "div",
      { class: "page" },
      this.#source,
      this.#problem,
      h("div", { class: "plots" }, plots),
    );
  }

  show(): void {
    if (this.#shownUntil !== undefined) return;

    this.#shownUntil = new AbortController();
    const { signal } = this.#shownUntil;
    signal.addEventListener(
      "abort",
      cluster.listen(() => this.#showSource()),
    );
    this.#showSource();
    void this.#loop(signal);
  }

  leave(): void {
    this.#shownUntil?.abort();
    this.#shownUntil = undefined;
  }

  /**
   * Names the member whose metrics are shown and links to the others, since members do not share these
   * metrics.
   */
  #showSource(): void {
    const { header, members = [] } = cluster.state ?? {};
    const others = members.filter(({ member }) => member.ID !== header?.member_id);
    const links = others.flatMap(({ member }, i) => {
      const [href, name] = [consoleUrl(member, "metrics"), member.name || "(not started)"];
      return [i === 0 ? " Other members: " : ", ", href === undefined ? name : h("a", { href }, name)];
    });
    patch(
      this.#source,
      "Showing metrics for ",
      h("strong", {}, cluster.ownName),
      ".",
      links,
      links.length > 0 && ".",
    );
  }

  async #loop(signal: AbortSignal): Promise<void> {
    for (let delayMs = secondScrapeDelayMs; !signal.aborted; delayMs = scrapeIntervalMs) {
      this.#problem.textContent = await this.#scrape().then(() => "", errorText);
      await pause(delayMs, signal);
    }
  }

  async #scrape(): Promise<void> {
    const before = this.#before;
    this.#before = undefined;
    const samples = await readMetrics().catch((error: unknown) => {
      this.#add(Date.now(), () => undefined);
      throw error;
    });
    const at = Date.now();
    this.#before = { at, samples };
    if (before === undefined || at <= before.at) return;

    // A line across a time without samples would claim that nothing happened in it.
    const elapsedMs = at - before.at;
    if (elapsedMs > gapMs) this.#add(at, () => undefined);
    else this.#add(at, (measure) => measure(before.samples, samples, elapsedMs / 1_000));
  }

  /** Adds a value to each line, and draws the plots. */
  #add(atMs: number, valueFor: (measure: Measure) => number | undefined): void {
    // Once the plots are full, new samples replace the oldest ones.
    const earliestMs = atMs - spanMaxMs;
    this.#times.push(atMs);
    const oldCount = this.#times.findIndex((ms) => ms >= earliestMs);

    // The lines enter from the right. When they have filled `spanMinMs`, the range grows with them up to
    // `spanMaxMs`.
    const wantedFromMs = Math.min(this.#times[0]!, atMs - spanMinMs);
    const span = { fromMs: Math.max(earliestMs, wantedFromMs), toMs: atMs };
    this.#times.splice(0, oldCount);

    for (const { chart, lines, plot } of this.#shown) {
      Object.values(chart.lines).forEach((measure, i) => {
        const { values } = lines[i]!;
        values.push(valueFor(measure));
        values.splice(0, oldCount);
      });
      plot.draw(lines, this.#times, span);
    }
  }
}
