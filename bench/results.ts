/** Collects samples by metric and subject. The reported value of a metric is the median of its samples. */
import { type Cell, table } from "../test/framework/table.ts";

/**
 * What one member on a shared log, which has the name "etclite", is compared with. The last two are clusters
 * of two members.
 */
export const sharedLogSubjects = [
  "kine on PostgreSQL",
  "etclite on its WAL",
  "leader of two",
  "follower of two",
] as const;

/** The stores that an application can embed. */
export const embeddedSubjects = ["etclite", "Deno KV", "SQLite"] as const;

/** The servers that a run can compare. "reference" is another build of etclite, which takes etcd's role. */
export type SubjectName =
  | "etcd"
  | "reference"
  | "fastetcd"
  | "Valkey"
  | "etclite"
  | (typeof sharedLogSubjects | typeof embeddedSubjects)[number];

export interface Metric {
  readonly title: string;
  readonly unit: string;
  readonly digits?: number;
  /** The baseline by which etclite's value is divided. Defaults to the baseline of the run. */
  readonly against?: SubjectName;
  /** The target: a bound on etclite's ratio to the baseline, or (`min`, `max`) on its absolute value. */
  readonly goal?: Goal | undefined;
  /** The workload reports the metric in a section of its own, so the general table omits it. */
  readonly hasOwnTable?: boolean;
}

interface Goal {
  readonly ratioMin?: number;
  readonly ratioMax?: number;
  readonly min?: number;
  readonly max?: number;
}

interface Summary {
  readonly median: number | undefined;
  readonly figures: readonly number[];
}

export interface RecordedMetric extends Metric {
  readonly ours: Summary;
  readonly etcd?: Summary;
}

export class Results {
  readonly baseline: SubjectName;
  readonly #sections: string[] = [];
  readonly #metrics = new Map<string, Metric>();
  readonly #samples = new Map<string, number[]>();

  constructor(baseline: SubjectName) {
    this.baseline = baseline;
  }

  /** Adds Markdown that precedes the general table. */
  addSection(markdown: string): void {
    this.#sections.push(markdown);
  }

  add(metric: Metric, subject: SubjectName, value: number): void {
    this.#metrics.set(metric.title, metric);
    const key = `${metric.title}/${subject}`;
    const samples = this.#samples.get(key) ?? [];
    this.#samples.set(key, samples);
    samples.push(value);
    console.error(`${subject.padEnd(7)} ${metric.title}: ${format(value, metric)} ${metric.unit}`);
  }

  /** Returns one value per round. */
  samples(title: string, subject: SubjectName): readonly number[] {
    return this.#samples.get(`${title}/${subject}`) ?? [];
  }

  median(title: string, subject: SubjectName): number | undefined {
    const samples = this.#samples.get(`${title}/${subject}`)?.toSorted((a, b) => a - b);
    if (!samples) return undefined;
    const middle = Math.floor(samples.length / 2);
    const upper = samples[middle] as number;
    return samples.length % 2 === 1 ? upper : (upper + (samples[middle - 1] as number)) / 2;
  }

  /** Returns etclite's median divided by the baseline's, if both were measured. */
  ratio({ title, against = this.baseline }: Metric): number | undefined {
    const baseline = this.median(title, against);
    const value = this.median(title, "etclite");
    return baseline !== undefined && value !== undefined && baseline > 0 ? value / baseline : undefined;
  }

  /** Renders all metrics. Those of the shared log get a separate table. */
  markdown(): string {
    const render = (
      title: string,
      subjects: readonly SubjectName[],
      against: SubjectName,
      metrics: readonly Metric[],
    ) => {
      const head = ["metric", ...subjects, `etclite / ${against}`];
      const rows = metrics.map((metric): Cell[] => {
        const medians = subjects.map((subject) => this.median(metric.title, subject));
        return [
          `${metric.title}, ${metric.unit}`,
          ...medians.map((median) => (median === undefined ? "" : format(median, metric))),
          this.#ratioText(metric),
        ];
      });
      return rows.length === 0 ? [] : [`### ${title}`, table(head, rows)];
    };
    const all = [...this.#metrics.values()].filter(({ hasOwnTable }) => !hasOwnTable);
    const [kineOnPostgres] = sharedLogSubjects;
    return [
      ...this.#sections,
      ...render(
        "Start-up and other measurements",
        [this.baseline, "etclite"],
        this.baseline,
        all.filter(({ against }) => against === undefined),
      ),
      ...render(
        `Shared log, compared with ${kineOnPostgres}`,
        [...sharedLogSubjects, "etclite"],
        kineOnPostgres,
        all.filter(({ against }) => against === kineOnPostgres),
      ),
    ].join("\n\n");
  }

  /** Renders the metrics that have a goal, followed by the number of goals met. */
  goals(): { readonly text: string; readonly allMet: boolean } {
    const rows = [...this.#metrics.values()]
      .filter(({ goal }) => goal !== undefined)
      .map((metric): Cell[] => [`${metric.title}, ${metric.unit}`, ...this.#verdict(metric)]);
    const metCount = rows.filter((row) => row.at(-1) === "yes").length;
    const text = table(["metric", "etclite / baseline", "goal", "met"], rows);
    return {
      text: `${text}\n\n${metCount} of ${rows.length} goals met`,
      allMet: metCount === rows.length,
    };
  }

  /** Returns the table cells for the ratio, the goal, and whether the goal was met. */
  #verdict(metric: Metric): [string, string, string] {
    const value = this.median(metric.title, "etclite");
    return [this.#ratioText(metric), goalText(metric), met(metric, value, this.ratio(metric))];
  }

  #ratioText(metric: Metric): string {
    const ratio = this.ratio(metric);
    return ratio === undefined ? "" : `${ratio.toFixed(2)}x`;
  }

  json(): RecordedMetric[] {
    return [...this.#metrics.values()].map((metric) => ({
      ...metric,
      [this.baseline]: this.#summary(metric.title, this.baseline),
      ours: this.#summary(metric.title, "etclite"),
      ...(metric.against !== undefined &&
        Object.fromEntries(sharedLogSubjects.map((name) => [name, this.#summary(metric.title, name)]))),
    }));
  }

  #summary(title: string, subject: SubjectName): Summary {
    return { median: this.median(title, subject), figures: this.samples(title, subject) };
  }
}

export function format(value: number, metric: Metric): string {
  const digits = metric.digits ?? 0;
  return value.toLocaleString("en", { minimumFractionDigits: digits, maximumFractionDigits: digits });
}

/** Whether neither server wins. The ratio, etclite's value divided by the baseline's, counts as printed. */
export function isTie(ratio: number): boolean {
  const printed = Number(ratio.toFixed(2));
  return printed >= 0.95 && printed <= 1.05;
}

function goalText({ goal, unit }: Metric): string {
  if (goal?.ratioMin !== undefined) return `at least ${goal.ratioMin}x`;
  if (goal?.ratioMax !== undefined) return `at most ${goal.ratioMax}x`;
  if (goal?.min !== undefined) return `at least ${goal.min} ${unit}`;
  return goal?.max === undefined ? "" : `at most ${goal.max} ${unit}`;
}

function met({ goal }: Metric, value: number | undefined, ratio: number | undefined): string {
  if (!goal || value === undefined) return "";
  if (goal.min !== undefined) return value >= goal.min ? "yes" : "no";
  if (goal.max !== undefined) return value <= goal.max ? "yes" : "no";
  if (ratio === undefined) return "";
  return ratio >= (goal.ratioMin ?? 0) && ratio <= (goal.ratioMax ?? Number.POSITIVE_INFINITY) ? "yes" : "no";
}
