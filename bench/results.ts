/** Collects samples by metric and subject. The reported value of a metric is the median of its samples. */
import { type Cell, table } from "../test/support/table.ts";

/** kine implements a subset of the etcd API on top of a SQL database. */
export const kines = ["kine on SQLite", "kine on PostgreSQL"] as const;

/** The servers that a run can compare. */
export type SubjectName = "etcd" | "etclite" | (typeof kines)[number];

export interface Metric {
  readonly title: string;
  readonly unit: string;
  readonly digits?: number;
  /** The baseline by which etclite's value is divided. Defaults to etcd. */
  readonly against?: SubjectName;
  /** The target: a bound on etclite's ratio to the baseline, or (`max`) on its absolute value. */
  readonly goal?: {
    readonly ratioMin?: number;
    readonly ratioMax?: number;
    readonly max?: number;
  };
}

export class Results {
  readonly #metrics = new Map<string, Metric>();
  readonly #figures = new Map<string, number[]>();

  add(metric: Metric, subject: SubjectName, value: number): void {
    this.#metrics.set(metric.title, metric);
    const key = `${metric.title}/${subject}`;
    const figures = this.#figures.get(key) ?? [];
    this.#figures.set(key, figures);
    figures.push(value);
    console.error(`${subject.padEnd(7)} ${metric.title}: ${format(value, metric)} ${metric.unit}`);
  }

  median(title: string, subject: SubjectName): number | undefined {
    const figures = this.#figures.get(`${title}/${subject}`)?.toSorted((a, b) => a - b);
    if (!figures) return undefined;
    const middle = Math.floor(figures.length / 2);
    const upper = figures[middle] as number;
    return figures.length % 2 === 1 ? upper : (upper + (figures[middle - 1] as number)) / 2;
  }

  /** Renders all metrics. The comparison with kine gets a separate table. */
  markdown(): string {
    const of = (subjects: readonly SubjectName[], against: SubjectName, metrics: readonly Metric[]) => {
      const head = ["metric", ...subjects, `etclite / ${against}`, "goal", "met"];
      const rows = metrics.map((metric): Cell[] => {
        const medians = subjects.map((subject) => this.median(metric.title, subject));
        return [
          `${metric.title}, ${metric.unit}`,
          ...medians.map((median) => (median === undefined ? "" : format(median, metric))),
          ...this.#verdict(metric),
        ];
      });
      return rows.length === 0 ? [] : [table(head, rows)];
    };
    const all = [...this.#metrics.values()];
    const [kine] = kines;
    return [
      ...of(
        ["etcd", "etclite"],
        "etcd",
        all.filter(({ against }) => against === undefined),
      ),
      ...of(
        ["etcd", ...kines, "etclite"],
        kine,
        all.filter(({ against }) => against === kine),
      ),
    ].join("\n\n");
  }

  /** Renders the metrics that have a goal, followed by the number of goals met. */
  goals(): { readonly text: string; readonly areReached: boolean } {
    const rows = [...this.#metrics.values()]
      .filter(({ goal }) => goal !== undefined)
      .map((metric): Cell[] => [`${metric.title}, ${metric.unit}`, ...this.#verdict(metric)]);
    const reached = rows.filter((row) => row.at(-1) === "yes").length;
    const text = table(["metric", "etclite / baseline", "goal", "met"], rows);
    return {
      text: `${text}\n\n${reached} of ${rows.length} goals met`,
      areReached: reached === rows.length,
    };
  }

  /** Returns the table cells for the ratio, the goal, and whether the goal was met. */
  #verdict(metric: Metric): [string, string, string] {
    const other = this.median(metric.title, metric.against ?? "etcd");
    const ours = this.median(metric.title, "etclite");
    const ratio = other !== undefined && ours !== undefined && other > 0 ? ours / other : undefined;
    return [ratio === undefined ? "" : `${ratio.toFixed(2)}x`, goalText(metric), met(metric, ours, ratio)];
  }

  json(): unknown {
    return [...this.#metrics.values()].map((metric) => ({
      ...metric,
      etcd: this.#of(metric.title, "etcd"),
      ours: this.#of(metric.title, "etclite"),
      ...(metric.against !== undefined &&
        Object.fromEntries(kines.map((name) => [name, this.#of(metric.title, name)]))),
    }));
  }

  #of(title: string, subject: SubjectName): unknown {
    return { median: this.median(title, subject), figures: this.#figures.get(`${title}/${subject}`) ?? [] };
  }
}

function format(value: number, metric: Metric): string {
  const digits = metric.digits ?? 0;
  return value.toLocaleString("en", { minimumFractionDigits: digits, maximumFractionDigits: digits });
}

function goalText({ goal, unit }: Metric): string {
  if (goal?.ratioMin !== undefined) return `at least ${goal.ratioMin}x`;
  if (goal?.ratioMax !== undefined) return `at most ${goal.ratioMax}x`;
  return goal?.max === undefined ? "" : `at most ${goal.max} ${unit}`;
}

function met({ goal }: Metric, ours: number | undefined, ratio: number | undefined): string {
  if (!goal || ours === undefined) return "";
  if (goal.max !== undefined) return ours <= goal.max ? "yes" : "no";
  if (ratio === undefined) return "";
  return ratio >= (goal.ratioMin ?? 0) && ratio <= (goal.ratioMax ?? Number.POSITIVE_INFINITY) ? "yes" : "no";
}
