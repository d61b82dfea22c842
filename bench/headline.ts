/** The three figures on the README's first screen. */
import type { Recording } from "./chart.ts";
import { format } from "./results.ts";

interface Figure {
  readonly label: string;
  readonly title: string;
  /** Set for a mean of several workloads, whose absolute value has no meaning. */
  readonly isRelative?: true;
}

const figures: readonly Figure[] = [
  {
    label: "CPU time under a Kubernetes control plane",
    title: "Kubernetes control plane: three members with TLS, geometric mean, server CPU",
    isRelative: true,
  },
  { label: "Memory (RSS) after loading a million keys", title: "RSS after loading 1,000,000 keys" },
  {
    label: "Time to the next write after the leader's process is killed",
    title: "leader SIGKILL, time to the next write, median",
  },
];

function rowOf({ label, title, isRelative }: Figure, { metrics }: Recording): string {
  const metric = metrics.find((candidate) => candidate.title === title);
  const [etcd, own] = [metric?.etcd?.median, metric?.ours.median];
  if (!metric || !etcd || !own) throw new Error(`the recording has no comparison for "${label}"`);

  const show = (value: number) =>
    isRelative ? `${Math.round((100 * value) / etcd)}%` : `${format(value, metric)} ${metric.unit}`;
  return `| ${label} | ${show(etcd)} | **${show(own)}** |\n`;
}

/**
 * Replaces the rows of the README's table of measurements. @throws Error if the table or a figure is missing.
 */
export function withHeadline(readme: string, recording: Recording): string {
  const table = /^(\| Measured on .*\n.*\n)(?:\|.*\n)+/m;
  if (!table.test(readme)) throw new Error("the README has no table of measurements");

  const rows = figures.map((figure) => rowOf(figure, recording));
  return readme.replace(table, (_, head) => head + rows.join(""));
}
