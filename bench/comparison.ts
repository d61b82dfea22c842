/**
 * Measures several workloads on each subject, and reports them in one table with ratios and geometric means.
 */
import { table } from "../test/framework/table.ts";
import { type Context, orderForRound, type RoundContext, type Subject } from "./context.ts";
import { format, isTie, type Metric, type Results } from "./results.ts";

export interface Column<Field extends string> extends Metric {
  readonly field: Field;
  readonly isHigherBetter?: boolean;
  /** Whether each ratio is followed by the lowest and the highest ratio of a single round. */
  readonly hasSpread?: boolean;
  /** The goal for the geometric mean. `goal` applies to each workload. */
  readonly meanGoal?: Metric["goal"];
  /** Replaces `goal` for the workloads that it names. */
  readonly goalsByWorkload?: Readonly<Record<string, Metric["goal"]>>;
}

export interface Comparison<Field extends string> {
  readonly title: string;
  /** Sentences that describe the run's settings. */
  readonly settings: string;
  readonly workloads: readonly string[];
  readonly columns: readonly Column<Field>[];
  measure(subject: Subject, workload: string, round: number): Promise<Readonly<Record<Field, number>>>;
}

interface Failure {
  readonly workload: string;
  readonly subject: Subject;
  readonly error: unknown;
}

const meanRow = "geometric mean";

/**
 * Runs the comparisons in turn, and adds a section to the results for each.
 * @throws Error after all of them if a workload failed. Its section names it, and the means exclude it.
 */
export async function compare<Field extends string>(
  context: RoundContext,
  comparisons: readonly Comparison<Field>[],
): Promise<void> {
  const failures: Failure[] = [];
  for (const comparison of comparisons) failures.push(...(await measureAndReport(context, comparison)));
  if (failures.length > 0) throw new Error(failures.map(({ error }) => error).join("\n"));
}

async function measureAndReport<Field extends string>(
  context: RoundContext,
  comparison: Comparison<Field>,
): Promise<Failure[]> {
  const { results, subjects } = context;
  const completed: string[] = [];
  const failures: Failure[] = [];
  for (const workload of comparison.workloads) {
    const failure = await measureRounds(context, comparison, workload);
    if (failure === undefined) completed.push(workload);
    else failures.push(failure);
  }

  if (completed.length > 0) {
    for (const subject of subjects) addMeans(results, subject, comparison, completed);
    results.addSection(report(context, comparison, completed, failures));
  } else if (failures.length > 0) {
    results.addSection(`### ${comparison.title}\n\n**Failed:** ${listFailures(failures)}.`);
  }
  return failures;
}

/** Stops at the first measurement that fails, and returns that failure. */
async function measureRounds<Field extends string>(
  context: RoundContext,
  comparison: Comparison<Field>,
  workload: string,
): Promise<Failure | undefined> {
  for (let round = 0; round < context.rounds; round++) {
    for (const subject of orderForRound(context, round)) {
      try {
        const measured = await comparison.measure(subject, workload, round);
        for (const column of comparison.columns) {
          context.results.add(metricOf(comparison, workload, column), subject.name, measured[column.field]);
        }
      } catch (error) {
        return { workload, subject, error };
      }
    }
  }
  return undefined;
}

function listFailures(failures: readonly Failure[]): string {
  return failures.map(({ workload, subject }) => `${workload} (on ${subject.name})`).join(", ");
}

type Table = Omit<Comparison<string>, "measure">;

function metricOf({ title }: Table, row: string, column: Column<string>): Metric {
  const { unit, digits = 0 } = column;
  const goal = row === meanRow ? column.meanGoal : (column.goalsByWorkload?.[row] ?? column.goal);
  return { title: `${title}, ${row}, ${column.title}`, unit, digits, goal, hasOwnTable: true };
}

/** The ratio of two subjects' geometric means equals the geometric mean of their ratios. */
function addMeans(results: Results, { name }: Subject, comparison: Table, rows: readonly string[]): void {
  for (const column of comparison.columns) {
    const medians = rows.map((row) => results.median(metricOf(comparison, row, column).title, name)!);
    results.add(metricOf(comparison, meanRow, column), name, geometricMean(medians));
  }
}

function geometricMean(values: readonly number[]): number {
  const logSum = values.reduce((sum, value) => sum + Math.log(value), 0);
  return Math.exp(logSum / values.length);
}

/** Describes the range, over the rounds, of the geometric mean of the metrics' ratios. */
function spreadOf({ results, rounds }: RoundContext, metrics: readonly Metric[]): string {
  const ratioIn = (round: number, { title }: Metric) =>
    results.samples(title, "etclite")[round]! / results.samples(title, results.baseline)[round]!;
  const ratios = Array.from({ length: rounds }, (_, round) =>
    geometricMean(metrics.map((metric) => ratioIn(round, metric))),
  );
  return `${Math.min(...ratios).toFixed(2)} to ${Math.max(...ratios).toFixed(2)}`;
}

function report(
  context: RoundContext,
  comparison: Table,
  completed: readonly string[],
  failures: readonly Failure[],
): string {
  const { results, subjects, rounds } = context;
  const { columns } = comparison;
  const isCompared = subjects.length > 1;
  const showsSpread = (column: Column<string>) => isCompared && rounds > 1 && column.hasSpread === true;
  const cellsOf = (row: string, column: Column<string>): string[] => {
    const metric = metricOf(comparison, row, column);
    const medians = subjects.map(({ name }) => format(results.median(metric.title, name)!, metric));
    if (!isCompared) return medians;

    const values = row === meanRow ? "" : medians.join(" → ");
    const ratio = ratioText(results.ratio(metric), column);
    if (!showsSpread(column)) return [values, ratio];

    const workloads = row === meanRow ? completed : [row];
    const metrics = workloads.map((workload) => metricOf(comparison, workload, column));
    return [values, `${ratio} (${spreadOf(context, metrics)})`];
  };
  const head = columns.flatMap(({ title, unit }) => [`${title}, ${unit}`, ...(isCompared ? ["ratio"] : [])]);
  const names = completed.length > 1 ? [...completed, meanRow] : completed;
  const rows = names.map((row) => [row, ...columns.flatMap((column) => cellsOf(row, column))]);
  const corner = isCompared ? `${results.baseline} → etclite` : "workload";
  return [
    `### ${comparison.title}`,
    comparison.settings,
    table([corner, ...head], rows),
    failures.length > 0 ? `**Failed, and excluded from the means:** ${listFailures(failures)}.` : [],
  ]
    .flat()
    .join("\n\n");
}

/** Prints the ratio in bold if the baseline is better by more than a tie. */
function ratioText(ratio: number | undefined, { isHigherBetter }: Column<string>): string {
  if (ratio === undefined) return "";

  const isWorse = isHigherBetter ? ratio < 1 : ratio > 1;
  return isWorse && !isTie(ratio) ? `**${ratio.toFixed(2)}**` : ratio.toFixed(2);
}

/** Describes the options that change a comparison, after `more`. Falsy entries are skipped. */
export function describeSettings(
  { scale, applications: options }: Context,
  more: readonly (string | false)[],
): string {
  const settings = [
    ...more,
    scale !== 1 && `Keys and requests: × ${scale}`,
    options.valueScale !== 1 && `Value sizes: × ${options.valueScale}`,
    options.peerLatencyMs > 0 && `One-way peer latency: ${options.peerLatencyMs} ms`,
    options.flags.length > 0 && `Flags: \`${options.flags.join(" ")}\``,
    options.etcliteFlags.length > 0 && `Flags of etclite: \`${options.etcliteFlags.join(" ")}\``,
  ];
  return `${settings.filter(Boolean).join(". ")}.`;
}
