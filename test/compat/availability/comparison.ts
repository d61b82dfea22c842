/** Compares the trials of one fault on etcd and on etclite. */
import { table } from "../../framework/table.ts";
import { callsOf, hasFailed, isWorse, type Measure, measures, median } from "./counts.ts";
import type { Fault } from "./faults.ts";
import type { Library } from "./libraries.ts";
import type { LibraryResult } from "./trial.ts";

const servers = ["etcd", "etclite"] as const;
type Server = (typeof servers)[number];

/** Two trials under the same load of the host: at the same time, unless the fault `needsWholeHost`. */
export type Round = Record<Server, readonly LibraryResult[]>;

/** In a sick state that a library can escape, these must be zero even if they are not with etcd. */
const zeroWhenSick: readonly Measure[] = ["failed once noticed", "missed events", "lost leases"];

type FaultTraits = Pick<Fault, "isSickState" | "closesPorts" | "holdsConnections" | "redirectsLate">;

/** The early clients of one library that use the victim. */
const victimClientCount = 3;

/** Returns the excess over etcd that is accepted. DESIGN.md has the reasons. */
function allowanceOf(fault: FaultTraits, { library, counts }: LibraryResult, measure: Measure): number {
  const isFailure = measure.startsWith("failed");
  const isUnreachable = fault.closesPorts || fault.holdsConnections;
  const staysOpen = fault.redirectsLate || (fault.isSickState && !isUnreachable);

  // An event counts as late only if its put has succeeded, which more puts do than with etcd.
  if (staysOpen && measure === "late events" && !library.movesWatches) return counts.calls / 4;

  if (staysOpen && isFailure && library.ignoresRedirects) {
    return library.repeatsRefusedCalls ? victimClientCount : counts.calls / 4;
  }

  return library.losesCallAfterGoaway && isFailure ? victimClientCount : 0;
}

/** Whether the library's clients avoid this kind of loss once the victim has noticed its fault. */
function canEscape(fault: FaultTraits, library: Library, measure: Measure): boolean {
  if (fault.closesPorts) return true;
  if (fault.holdsConnections) return !library.waitsForSilentMember;
  if (measure === "lost leases" && library.leavesKeepAlivesBehind) return false;
  return fault.isSickState === true && library.followsRedirects === true;
}

/** Describes each count by which etclite is worse. */
export function shortfalls(fault: FaultTraits, rounds: readonly Round[]): string[] {
  // Under other faults, it depends on their timing which failures fall into that period.
  const compared = measures.filter((measure) => fault.isSickState || measure !== "failed once noticed");

  return rounds[0]!.etclite.flatMap((result, at) => {
    const { library } = result;

    return compared.flatMap((measure) => {
      const countsOf = (server: Server) => rounds.map((round) => round[server][at]!.counts[measure]);
      const mustBeZero = canEscape(fault, library, measure) && zeroWhenSick.includes(measure);
      const reference = mustBeZero ? [0] : countsOf("etcd");
      const allowance = mustBeZero ? 0 : allowanceOf(fault, result, measure);

      const excess = countsOf("etclite").map((count) => count - allowance);
      if (!isWorse(excess, reference)) return [];
      return `${library.name}, ${measure}: ${countsOf("etclite")} (${mustBeZero ? "target" : "etcd"}: ${reference})`;
    });
  });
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
  const observations = records.flatMap((record) => record.observations);
  const failedWaits = observations.filter((observation) => observation.kind === "failed wait");
  const failed = [...records.flatMap(callsOf).filter(hasFailed), ...failedWaits];
  const byError = Map.groupBy(failed, ({ error = "succeeded too late" }) =>
    error
      .replace(/(?<=exceeded) after .*|request to .* ms: /, "")
      .replaceAll(/\d[\d.:]*/g, "N")
      .slice(0, 120),
  );
  return [...byError].map(([error, calls]) => `  ${server}, ${library.name}: ${calls.length} x ${error}`);
}

/**
 * Formats the table in DESIGN.md. A cell has the medians of failed calls, late or missed events, and lost
 * locks or failed waits.
 */
export function resultTable(results: ReadonlyMap<Fault, readonly Round[]>): string {
  const groups: readonly Measure[][] = [
    ["failed writes", "failed reads"],
    ["late events", "missed events"],
    ["lost leases", "failed waits"],
  ];

  function cell(rounds: readonly Round[], at: number): string {
    const figuresOf = (server: Server) =>
      groups.map((group) => {
        const sums = rounds.map((round) =>
          group.reduce((sum, name) => sum + round[server][at]!.counts[name], 0),
        );
        return median(sums);
      });
    return servers.map((server) => figuresOf(server).join(" ")).join(" / ");
  }

  const [firstRounds] = results.values();
  const names = firstRounds![0]!.etcd.map(({ library }) => library.name);
  const head = ["Fault (etcd / etclite)", ...names];
  const rows = [...results].map(([{ title }, rounds]) => [title, ...names.map((_, at) => cell(rounds, at))]);
  return [head, head.map(() => "---"), ...rows].map((cells) => `| ${cells.join(" | ")} |`).join("\n");
}
