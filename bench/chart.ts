/** Draws the chart of the performance page: a pair of bars per metric, each on its own scale. */
import { format, isTie, type RecordedMetric } from "./results.ts";

export interface Recording {
  /** Sentences that name the servers, the host and the kind of build. */
  readonly source: readonly string[];
  /** The commit of the binary and the day of the run. No page shows them. */
  readonly origin?: { readonly commit: string | undefined; readonly date: string };
  readonly metrics: readonly RecordedMetric[];
  /** The samples of `--fastetcd`, which the chart omits. */
  readonly againstFastetcd?: readonly RecordedMetric[] | undefined;
}

interface Row {
  readonly label: string;
  /**
   * Matches a metric's title, or those of a table's column: its workloads, which the pattern captures, and
   * their mean.
   */
  readonly titles: RegExp;
  readonly isHigherBetter?: boolean;
}

const column = (table: string, title: string) =>
  new RegExp(`^${table}: three members[^,]*, ([^,]+), ${title}$`);
const kubernetes = "Kubernetes control plane";

const rows: readonly Row[] = [
  { label: "Kubernetes: CPU time", titles: column(kubernetes, "server CPU") },
  { label: "Kubernetes: latency", titles: column(kubernetes, "mean latency") },
  { label: "Fresh servers: throughput", titles: column("Fresh servers", "throughput"), isHigherBetter: true },
  { label: "Warm servers: throughput", titles: column("Warm servers", "throughput"), isHigherBetter: true },
  { label: "Failover: leader killed", titles: /^leader SIGKILL, time to the next write, median$/ },
  { label: "Memory: Kubernetes, anonymous", titles: column(kubernetes, "anonymous memory") },
  { label: "Memory: peak RSS under load", titles: column("Warm servers", "peak RSS") },
];

const [width, margin, headHeight, rowHeight, lineHeight] = [800, 16, 44, 48, 16];
const [barsX, barWidthMax, notesX] = [250, 220, 585];
const [ink, grey, blue, red] = ["#1f2328", "#656d76", "#0969da", "#bc4c00"];

function text(x: number, y: number, fill: string, size: number, content: string): string {
  const escaped = content.replaceAll("&", "&amp;").replaceAll("<", "&lt;");
  return `<text x="${x}" y="${y}" fill="${fill}" font-size="${size}">${escaped}</text>`;
}

function drawRow(
  { label, titles, isHigherBetter }: Row,
  metrics: readonly RecordedMetric[],
  y: number,
): string[] {
  const nameOf = ({ title }: RecordedMetric) => titles.exec(title)?.[1];
  const matching = metrics.filter(({ title }) => titles.test(title));
  const shown = matching.find((metric) => [undefined, "geometric mean"].includes(nameOf(metric)));
  const [own, etcd] = [shown?.ours.median, shown?.etcd?.median];
  if (!shown || !own || !etcd) throw new Error(`the recording has no comparison for "${label}"`);
  const workloads = matching.filter((metric) => metric !== shown);

  const bar = (top: number, fill: string, name: string, value: number) => {
    const length = Math.ceil((barWidthMax * value) / Math.max(own, etcd));
    const figure =
      workloads.length > 0 ? `${(value / etcd).toFixed(2)}×` : `${format(value, shown)} ${shown.unit}`;
    return [
      `<rect x="${barsX}" y="${top}" width="${length}" height="14" fill="${fill}"/>`,
      text(barsX + length + 6, top + 11, fill, 12, `${name} ${figure}`),
    ];
  };
  const ratioOf = (metric: RecordedMetric) => metric.ours.median! / metric.etcd!.median!;
  const leadOfEtcd = (metric: RecordedMetric) => ratioOf(metric) ** (isHigherBetter ? -1 : 1);
  const isLoss = (metric: RecordedMetric) => leadOfEtcd(metric) > 1 && !isTie(ratioOf(metric));
  const losses = workloads.filter(isLoss).sort((a, b) => leadOfEtcd(b) - leadOfEtcd(a));
  const notes: string[] = [];
  if (losses[0] !== undefined) {
    notes.push(`etcd wins ${losses.length} of ${workloads.length} workloads,`);
    notes.push(`by up to ${leadOfEtcd(losses[0]).toFixed(2)}× (${nameOf(losses[0])})`);
  } else if (isLoss(shown)) {
    notes.push("etcd wins");
  }

  return [
    text(margin, y + 12, ink, 13, label),
    text(margin, y + 28, grey, 12, isHigherBetter ? "↑ higher is better" : "↓ lower is better"),
    ...bar(y, blue, "etclite", own),
    ...bar(y + lineHeight, grey, "etcd", etcd),
    ...notes.map((note, line) => text(notesX, y + 11 + line * lineHeight, red, 12, note)),
  ];
}

/**
 * Returns an SVG document. Its background is opaque, so that it is legible on a dark page.
 * @throws Error if the recording lacks a row's metric for either server.
 */
export function chartOf({ source, metrics }: Recording): string {
  const footY = headHeight + rows.length * rowHeight + 8;
  const foot = ["Ratios are geometric means over the workloads.", ...source];
  const height = footY + foot.length * lineHeight;
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" width="${width}" height="${height}" viewBox="0 0 ${width} ${height}" font-family="Helvetica, Arial, sans-serif">`,
    "<title>etclite compared with etcd</title>",
    `<rect width="${width}" height="${height}" rx="6" fill="#fff"/>`,
    text(margin, 26, ink, 16, "etclite and etcd, three members each"),
    ...rows.flatMap((row, at) => drawRow(row, metrics, headHeight + at * rowHeight)),
    ...foot.map((sentence, line) => text(margin, footY + line * lineHeight, grey, 11, sentence)),
    "</svg>\n",
  ].join("\n");
}
