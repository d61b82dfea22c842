/** Renders `top`: one row per member, fitted to the terminal width, followed by any problems. */
import type { StatusResponse } from "../../codec/gen/plain.ts";
import { humanBytes } from "../../lib/human-bytes.ts";
import { printable } from "../../lib/printable.ts";

/** The result of polling one member. */
export interface MemberSample {
  readonly atMs: number;
  readonly endpoint: string;
  readonly name: string;
  /** Undefined if the member did not respond. */
  readonly status: StatusResponse | undefined;
  readonly problem: string;
  readonly tookMs: number;
}

interface Column {
  readonly head: string;
  /** Columns with a higher rank are dropped first when the terminal is too narrow. */
  readonly rank: number;
  readonly text: (sample: MemberSample, status: StatusResponse) => string;
  readonly isLeft?: boolean;
}

const gap = "  ";
const nameCharsMax = 24;

/**
 * Renders the screen. `before` holds the previous samples, from which the write rate is computed. `columns`
 * is the terminal width; if it is undefined, nothing is dropped or truncated.
 */
export function drawMembers(
  now: readonly MemberSample[],
  before: readonly MemberSample[],
  columns?: number,
): string {
  const width = columns ?? Number.POSITIVE_INFINITY;
  const table = columnsFor(now, before).map((column) => ({
    ...column,
    cells: now.map((sample) => printable(cellOf(column, sample))),
  }));
  const widthOf = ({ head, cells }: (typeof table)[number]) =>
    Math.max(head.length, ...cells.map((cell) => cell.length));
  const isTooWide = () =>
    table.reduce((sum, column) => sum + widthOf(column) + gap.length, -gap.length) > width;
  while (isTooWide() && table.length > 1) {
    const last = table.reduce((most, { rank }) => Math.max(most, rank), 0);
    table.splice(
      table.findIndex(({ rank }) => rank === last),
      1,
    );
  }
  const line = (texts: readonly string[]) =>
    texts
      .map((text, at) => {
        const column = table[at]!;
        return column.isLeft ? text.padEnd(widthOf(column)) : text.padStart(widthOf(column));
      })
      .join(gap)
      .trimEnd();
  const rows = now.map((_, row) => line(table.map(({ cells }) => cells[row]!)));
  const problems = now
    .filter(({ problem }) => problem !== "")
    .flatMap(({ name, problem }) => ["", ...wrapped(printable(`${name}: ${problem}`), width)]);
  const lines = [summaryOf(now), "", line(table.map(({ head }) => head)), ...rows, ...problems];
  return lines.map((text) => `${text.slice(0, width)}\n`).join("");
}

function summaryOf(now: readonly MemberSample[]): string {
  const responding = now.filter(({ status }) => status !== undefined);
  return `${responding.length} of ${now.length} members responding, ${describeLeader(responding)}`;
}

function describeLeader(responding: readonly MemberSample[]): string {
  const leader = responding.find(({ status }) => isLeader(status!));
  if (leader) return `leader is ${printable(leader.name)}`;

  const hasLeader = responding.some(({ status }) => status!.leader !== 0n);
  return hasLeader ? "the leader is not responding" : "no leader";
}

const isLeader = ({ leader, header }: StatusResponse): boolean =>
  leader !== 0n && leader === header?.member_id;

function roleOf(status: StatusResponse): string {
  if (status.isLearner) return "learner";
  return isLeader(status) ? "leader" : "follower";
}

function columnsFor(now: readonly MemberSample[], before: readonly MemberSample[]): readonly Column[] {
  const furthest = now.reduce(
    (most, { status }) => (status && status.raftIndex > most ? status.raftIndex : most),
    0n,
  );
  return [
    { head: "MEMBER", rank: 0, isLeft: true, text: ({ name }) => name },
    { head: "ENDPOINT", rank: 9, isLeft: true, text: ({ endpoint }) => endpoint },
    { head: "ROLE", rank: 1, isLeft: true, text: (_, status) => roleOf(status) },
    { head: "TERM", rank: 8, text: (_, { raftTerm }) => String(raftTerm) },
    { head: "APPLIED", rank: 6, text: (_, { raftAppliedIndex }) => String(raftAppliedIndex) },
    { head: "LAG", rank: 2, text: (_, { raftAppliedIndex }) => String(furthest - raftAppliedIndex) },
    { head: "WRITES/S", rank: 3, text: (sample) => writesPerSecond(sample, before) },
    { head: "DB SIZE", rank: 4, text: (_, { dbSize }) => humanBytes(Number(dbSize)) },
    { head: "IN USE", rank: 7, text: (_, { dbSizeInUse }) => humanBytes(Number(dbSizeInUse)) },
    { head: "LATENCY", rank: 5, text: ({ tookMs }) => `${tookMs.toFixed(1)} ms` },
  ];
}

function cellOf({ head, text }: Column, sample: MemberSample): string {
  if (head === "MEMBER") return sample.name.slice(0, nameCharsMax);
  if (head === "ENDPOINT") return sample.endpoint;
  if (sample.status === undefined) return head === "ROLE" ? "?" : "";
  return text(sample, sample.status);
}

function writesPerSecond(sample: MemberSample, before: readonly MemberSample[]): string {
  const earlier = before.find(({ endpoint, status }) => endpoint === sample.endpoint && status !== undefined);
  if (earlier === undefined) return "";
  const revisions = (sample.status?.header?.revision ?? 0n) - (earlier.status?.header?.revision ?? 0n);
  return (Number(revisions) / ((sample.atMs - earlier.atMs) / 1000)).toFixed(0);
}

/** Wraps text at spaces into lines of at most `width` characters where possible. */
export function wrapped(text: string, width: number): string[] {
  const lines: string[] = [];
  let line = "";
  for (const arg of text.split(" ")) {
    if (line !== "" && line.length + 1 + arg.length > width) {
      lines.push(line);
      line = "  ";
    }
    line += line.trim() === "" ? arg : ` ${arg}`;
  }
  return [...lines, line];
}
