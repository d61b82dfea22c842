/** Counts what went wrong for clients, and decides whether etclite is worse than etcd. */
import type { RegisterCall } from "../../framework/linearizability/history.ts";
import type { Event } from "../../framework/test-client.ts";
import type { Call, Observation } from "./workload.ts";

/** The time limit of a call. An event is late if it arrives this long after its put was acknowledged. */
export const timeoutMs = 5_000;

export const measures = [
  "failed writes",
  "failed reads",
  "failed once noticed",
  "duplicates",
  "late events",
  "missed events",
  "lost leases",
  "failed waits",
] as const;

export type Measure = (typeof measures)[number];
export type Counts = Record<Measure | "calls", number>;

export interface ClientRecord {
  readonly observations: readonly Observation[];
  /** The changes that the cluster has applied to the client's key. */
  readonly applied: readonly Event[];
  readonly wasLockDeleted: boolean;
}

/** The part of a fault by which the victim has had time to notice it. */
export interface Period {
  fromMs: number;
  toMs: number;
}

type CompletedCall = Call & Observation;

export const callsOf = ({ observations }: Pick<ClientRecord, "observations">): CompletedCall[] =>
  observations.filter((observation) => "startMs" in observation);

/** A late success is a failure too, because etcd3 restarts the time limit for each retry. */
export const hasFailed = ({ error, startMs, endMs }: CompletedCall): boolean =>
  error !== undefined || endMs - startMs > timeoutMs;

export function countClient(record: ClientRecord, noticed: Period): Counts {
  const { observations, applied, wasLockDeleted } = record;
  const calls = callsOf(record);
  const failed = calls.filter(hasFailed);
  const failedReads = failed.filter(({ kind }) => kind === "get");
  const failedOnceNoticed = failed.filter(
    ({ startMs }) => startMs >= noticed.fromMs && startMs < noticed.toMs,
  );

  const events = observations.filter((observation) => observation.kind === "event");
  const arrivalsMs = new Map(events.map(({ revision, endMs }) => [revision, endMs]));
  const repeatedEvents = events.length - arrivalsMs.size;
  const repeatedWrites = applied.length - new Set(applied.map(({ value }) => value)).size;

  const succeeded = calls.filter((call) => !hasFailed(call));
  const acknowledgedMs = new Map(succeeded.map(({ value, endMs }) => [value, endMs]));
  const delivered = applied.filter(({ revision }) => arrivalsMs.has(revision));
  const late = delivered
    .filter(({ value }) => acknowledgedMs.has(value))
    .filter(({ value, revision }) => arrivalsMs.get(revision)! > acknowledgedMs.get(value)! + timeoutMs);

  const hadLock = succeeded.some(({ kind }) => kind === "lock");
  const isLockGone = wasLockDeleted || observations.some(({ kind }) => kind === "lost");

  return {
    calls: calls.length,
    "failed writes": failed.length - failedReads.length,
    "failed reads": failedReads.length,
    "failed once noticed": failedOnceNoticed.length,
    duplicates: repeatedWrites + repeatedEvents,
    "late events": late.length,
    "missed events": applied.length - delivered.length,
    "lost leases": Number(hadLock && isLockGone),
    "failed waits": observations.filter(({ kind }) => kind === "failed wait").length,
  };
}

export function sumCounts(all: readonly Counts[]): Counts {
  const sumOf = (name: keyof Counts) => all.reduce((sum, counts) => sum + counts[name], 0);
  const names = ["calls", ...measures] as const;
  return Object.fromEntries(names.map((name) => [name, sumOf(name)])) as Counts;
}

/** Of an even number of values, the lower of the two in the middle. */
export const median = (values: readonly number[]): number =>
  values.toSorted((a, b) => a - b)[Math.floor((values.length - 1) / 2)]!;

/**
 * Whether etclite's median exceeds etcd's by more than the noise: the range of etcd's own trials, or a
 * quarter of its median.
 */
export function isWorse(etclite: readonly number[], etcd: readonly number[]): boolean {
  const noise = Math.max(Math.max(...etcd) - Math.min(...etcd), median(etcd) / 4);
  return median(etclite) > median(etcd) + noise;
}

/**
 * Returns a client's history for porcupine, in which each put may take effect once. As in etcd's robustness
 * tests, the applied changes resolve unknown outcomes. Otherwise, a failed put could explain the extra
 * version of a put that was applied twice.
 */
export function registerHistory(record: ClientRecord): RegisterCall[] {
  const appliedValues = record.applied.map(({ value }) => value);
  const lastMs = record.observations.at(-1)!.endMs;

  return callsOf(record).flatMap(({ kind, startMs, endMs, value = "", seen, error }): RegisterCall[] => {
    const hasResponse = error === undefined;
    const times = { client: 0, startMs, endMs: hasResponse ? endMs : lastMs };
    if (kind === "lock") return [];
    if (kind === "get") return hasResponse ? [{ ...times, op: { kind }, result: { kind, seen } }] : [];

    const position = appliedValues.indexOf(value);
    if (position < 0) return hasResponse ? [{ ...times, op: { kind, value }, result: { kind } }] : [];

    // Without its predecessor, porcupine would try every order of the puts that a fault has held up.
    const op = { kind: "cas", expected: appliedValues[position - 1], value } as const;
    return [{ ...times, op, result: { kind: "cas", succeeded: true } }];
  });
}
