/** The README's figures: its table and, among its limitations, the JIT build's and the range of scans. */
import type { Recording } from "./chart.ts";
import { format, isTie } from "./results.ts";

interface Figure {
  readonly label: string;
  readonly title: string;
  /** Set for a figure whose absolute value has no meaning outside its workload. */
  readonly isRelative?: true;
}

/** Lower is better for each. */
const figures: readonly Figure[] = [
  {
    label: "CPU time under a Kubernetes control plane",
    title: "Kubernetes control plane: three members with TLS, geometric mean, server CPU",
    isRelative: true,
  },
  {
    label: "Mean latency under a steady Kubernetes control plane",
    title: "Kubernetes control plane: three members with TLS, steady, mean latency",
    isRelative: true,
  },
  {
    label: "Memory (peak RSS) with 100 keys and one writer",
    title: "Memory for equal work: three members with TLS, serial-put, peak RSS",
  },
  {
    label: "Of that, anonymous memory",
    title: "Memory for equal work: three members with TLS, serial-put, peak anonymous memory",
  },
  { label: "Memory (RSS) after loading a million keys", title: "RSS after loading 1,000,000 keys" },
  {
    label: "Time to the next write after the leader's process is killed",
    title: "leader SIGKILL, time to the next write, median",
  },
  {
    label: "The same after it falls silent, as in a power failure",
    title: "leader SIGSTOP, time to the next write, median",
  },
];

/** The metrics behind the README's "snapshots and hashes". */
const scanTitles = [
  "Operations on much data: one member, snapshot, server CPU",
  "Operations on much data: one member, hashkv, server CPU",
  "Operations on much data: one member, hashkv-5kB, server CPU",
];

const jitTitle = "JIT build under Kubernetes: three members with TLS, geometric mean, server CPU";

function comparisonOf(title: string, { metrics }: Recording) {
  const metric = metrics.find((candidate) => candidate.title === title);
  const [etcd, own] = [metric?.etcd?.median, metric?.ours.median];
  if (!metric || !etcd || !own) throw new Error(`the recording has no comparison for "${title}"`);
  return { metric, etcd, own };
}

/** The better value is bold, whichever server has it. In a tie, neither is. */
function rowOf({ label, title, isRelative }: Figure, recording: Recording): string {
  const { metric, etcd, own } = comparisonOf(title, recording);
  const show = (value: number) =>
    isRelative ? `${Math.round((100 * value) / etcd)}%` : `${format(value, metric)} ${metric.unit}`;
  const winning = isTie(own / etcd) ? undefined : Math.min(own, etcd);
  const cell = (value: number) => (value === winning ? `**${show(value)}**` : show(value));
  return `| ${label} | ${cell(etcd)} | ${cell(own)} |\n`;
}

function scanRangeOf(recording: Recording): string {
  const ratios = scanTitles.map((title) => comparisonOf(title, recording)).map(({ etcd, own }) => own / etcd);
  return `${Math.min(...ratios).toFixed(1)} to ${Math.max(...ratios).toFixed(1)}`;
}

/** A recording that omits the JIT build leaves its figure as it is. */
function withJitFigure(readme: string, recording: Recording): string {
  const figure = /[\d.]+(?= times etcd's CPU time\])/;
  if (!figure.test(readme)) throw new Error("the README has no figure for the JIT build");
  if (!recording.metrics.some(({ title }) => title === jitTitle)) return readme;

  const { etcd, own } = comparisonOf(jitTitle, recording);
  return readme.replace(figure, (own / etcd).toFixed(1));
}

/**
 * Replaces the rows of the README's table of measurements, the JIT build's figure, and the range of the cost
 * of scans.
 * @throws Error if the README lacks one of those places, or the recording lacks a figure.
 */
export function withHeadline(readme: string, recording: Recording): string {
  const table = /^(\| Measured on .*\n.*\n)(?:\|.*\n)+/m;
  if (!table.test(readme)) throw new Error("the README has no table of measurements");
  const scanRange = /(?<=Snapshots and hashes cost \[)[\d.]+ to [\d.]+/;
  if (!scanRange.test(readme)) throw new Error("the README has no range for snapshots and hashes");

  const rows = figures.map((figure) => rowOf(figure, recording));
  return withJitFigure(readme, recording)
    .replace(table, (_, head) => head + rows.join(""))
    .replace(scanRange, scanRangeOf(recording));
}
