/** The Metrics view, which plots the local member's Prometheus metrics. */

import { messageOf } from "../../lib/caught.ts";
import { humanBytes } from "../../lib/human-bytes.ts";
import { cluster } from "../cluster.ts";
import { h, replace } from "../dom.ts";
import { quantile, rate, readMetrics, type Samples } from "../metrics-text.ts";
import { type Line, Plot } from "../plot.ts";
import type { View, ViewFactory } from "../view.ts";

const scrapeIntervalMs = 2_000;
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

export const metricsView: ViewFactory = () => new MetricsView();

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
  #timer: ReturnType<typeof setTimeout> | undefined;
  #isClosed = false;
  readonly #unlisten = cluster.listen(() => this.#showSource());

  constructor() {
    const plots = this.#shown.map(({ plot }) => plot.element);
    this.element = h(
      "div",
      { class: "page" },
      this.#source,
      this.#problem,
      h("div", { class: "plots" }, plots),
    );
    this.#showSource();
    this.#loop(secondScrapeDelayMs);
  }

  show(): void {}

  leave(): void {
    this.#isClosed = true;
    this.#unlisten();
    clearTimeout(this.#timer);
  }

  /**
   * Names the member whose metrics are shown and links to the others, since members do not share these
   * metrics.
   */
  #showSource(): void {
    const { header, members = [] } = cluster.state ?? {};
    const others = members.filter(({ member }) => member.ID !== header?.member_id);
    // The user signs in on the linked page, so a console with TLS links to none without.
    const schemes = location.protocol === "https:" ? /^https:/ : /^https?:/;
    const linkTo = (url: string | undefined, name: string) =>
      url === undefined ? name : h("a", { href: `${url}/console#/metrics` }, name);
    const links = others.flatMap(({ member }, i) => [
      i === 0 ? " Other members: " : ", ",
      linkTo(
        member.clientURLs?.find((url) => schemes.test(url)),
        member.name || "(not started)",
      ),
    ]);
    replace(
      this.#source,
      "Showing metrics for ",
      h("strong", {}, cluster.ownName),
      ".",
      links,
      links.length > 0 && ".",
    );
  }

  /** Scrapes now, again after `nextDelayMs`, and from then on at the regular interval. */
  #loop(nextDelayMs: number): void {
    this.#scrape()
      .then(
        () => "",
        (error: unknown) => messageOf(error),
      )
      .then((problem) => {
        this.#problem.textContent = problem;
        if (!this.#isClosed) this.#timer = setTimeout(() => this.#loop(scrapeIntervalMs), nextDelayMs);
      });
  }

  async #scrape(): Promise<void> {
    const now = { at: Date.now(), samples: await readMetrics() };
    const before = this.#before;
    this.#before = now;
    if (before === undefined || now.at <= before.at) return;

    // Once the plots are full, each new sample replaces the oldest one.
    const earliestMs = now.at - spanMaxMs;
    this.#times.push(now.at);
    const isFull = this.#times[0]! < earliestMs;
    if (isFull) this.#times.shift();

    // The lines enter from the right. When they have filled `spanMinMs`, the range grows with them up to
    // `spanMaxMs`.
    const wantedFromMs = Math.min(this.#times[0]!, now.at - spanMinMs);
    const span = { fromMs: Math.max(earliestMs, wantedFromMs), toMs: now.at };

    for (const { chart, lines, plot } of this.#shown) {
      Object.values(chart.lines).forEach((measure, i) => {
        const { values } = lines[i]!;
        values.push(measure(before.samples, now.samples, (now.at - before.at) / 1_000));
        if (isFull) values.shift();
      });
      plot.draw(lines, this.#times, span);
    }
  }
}
