/** Compares the trials of one fault on etcd and on etclite. */
import { table } from "../../framework/table.ts";
import { callsOf, hasFailed, isWorse, type Measure, measures, sumCounts } from "./counts.ts";
import type { Fault } from "./faults.ts";
import type { LibraryResult } from "./trial.ts";

const servers = ["etcd", "etclite"] as const;
type Server = (typeof servers)[number];

/** Two trials that ran at the same time, and so under the same load of the host. */
export type Round = Record<Server, readonly LibraryResult[]>;

/** In a sick state, these must be zero even if they are not with etcd. */
const zeroWhenSick: readonly Measure[] = ["failed once noticed", "missed events", "lost leases"];

/** Describes each count by which etclite is worse in all of `rounds`. A further round can only shorten the list. */
export function shortfalls(fault: Pick<Fault, "isSickState">, rounds: readonly Round[]): string[] {
  return rounds[0]!.etclite.flatMap(({ library }, at) =>
    measures.flatMap((measure) => {
      // Under other faults, it depends on their timing which failures fall into that period.
      if (measure === "failed once noticed" && !fault.isSickState) return [];

      const countsOf = (server: Server) => rounds.map((round) => round[server][at]!.counts[measure]);
      const mustBeZero = fault.isSickState && zeroWhenSick.includes(measure);
      const reference = mustBeZero ? [0] : countsOf("etcd");
      if (!isWorse(countsOf("etclite"), reference)) return [];
      return `${library.name}, ${measure}: ${countsOf("etclite")} (${mustBeZero ? "target" : "etcd"}: ${reference})`;
    }),
  );
}

/** Formats a round's counts, followed by the errors of its failed calls. */
export function describeRound(round: Round): string {
  const columns = ["calls", ...measures] as const;
  const rows = round.etcd.map(({ library, counts }, at) => [
    library.name,
    ...columns.map((column) => `${counts[column]} / ${round.etclite[at]!.counts[column]}`),
  ]);
  const errors = servers.flatMap((server) =>
    round[server].flatMap((result) => describeErrors(server, result)),
  );
  return [table(["etcd / etclite", ...columns], rows), ...errors].join("\n");
}

export function describeErrors(server: Server, { library, records }: LibraryResult): string[] {
  const failed = records.flatMap(callsOf).filter(hasFailed);
  const byError = Map.groupBy(failed, ({ error = "succeeded too late" }) =>
    error
      .replace(/(?<=exceeded) after .*|request to .* ms: /, "")
      .replaceAll(/\d[\d.:]*/g, "N")
      .slice(0, 120),
  );
  return [...byError].map(([error, calls]) => `  ${server}, ${library.name}: ${calls.length} x ${error}`);
}

/** Formats the table of the troubleshooting guide. Each figure is a mean over the rounds. */
export function guideTable(results: ReadonlyMap<Fault, readonly Round[]>): string {
  const rows = [...results].map(([{ title }, rounds]) => {
    function cell(summed: readonly Measure[], libraryName?: string): string {
      const means = servers.map((server) => {
        const all = rounds.flatMap((round) => round[server]);
        const selected = all.filter(
          ({ library }) => libraryName === undefined || library.name === libraryName,
        );
        const total = sumCounts(selected.map(({ counts }) => counts));
        return summed.reduce((sum, measure) => sum + total[measure], 0) / rounds.length;
      });
      // Rounding up shows a zero only if nothing went wrong.
      return means.map(Math.ceil).join(" / ");
    }

    const failedCalls = rounds[0]!.etcd.map(({ library }) =>
      cell(["failed writes", "failed reads"], library.name),
    );
    return [title, ...failedCalls, cell(["late events", "missed events"]), cell(["lost leases"])];
  });

  const head = [
    "Fault (etcd / etclite)",
    "Failed calls: clientv3",
    "npm etcd3",
    "`etclite/client`",
    "Late or missed events",
    "Lost locks",
  ];
  return [head, head.map(() => "---"), ...rows].map((cells) => `| ${cells.join(" | ")} |`).join("\n");
}
