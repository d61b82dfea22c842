/** Selects the history, the snapshot and the entries that restore one recovery point. */

import type { Revision } from "../lib/ids.ts";
import { type Catalog, forkIndexOf, historyEndingAt, listErrorsOf } from "./catalog.ts";
import type { ExpectedWriter } from "./expected-writer.ts";
import {
  type Chain,
  describeHole,
  generationOf,
  type History,
  isReplacedBy,
  withoutReplaced,
} from "./histories.ts";
import type { RecoveryPoint } from "./names.ts";
import { BackupKeyError, type SnapshotFile } from "./read-files.ts";
import { describeWriter } from "./timeline-file.ts";
import type { Timeline } from "./timelines.ts";

/** The recovery point to restore: a revision, a time, or the latest one if neither is set. */
export interface Goal {
  readonly revision?: Revision | undefined;
  /** Unix milliseconds. */
  readonly atMs?: number | undefined;
  /** The last entry to apply. Only a base has such a goal, and no plan is made for it. */
  readonly index?: number | undefined;
}

export interface RestorePlan {
  readonly history: History;
  readonly chain: Chain;
  /** The snapshots from which the goal can be reached, best first; at least one. */
  readonly snapshots: readonly SnapshotFile[];
  /** Entries up to this index precede the goal whatever their time labels are. */
  readonly anchorIndex: number;
}

/** The backup has no such recovery point, or more than one. The message names the alternatives. */
export class NoRecoveryPointError extends Error {
  constructor(message: string) {
    super(message);
    this.name = "NoRecoveryPointError";
  }
}

/**
 * @throws NoRecoveryPointError, also if the goal is after the last restorable point and the backup once held
 * later ones. Throws Error instead if the reason may be a timeline that could not be read.
 */
export function planRestore(all: readonly History[], goal: Goal): RestorePlan {
  const mayNeedReplaced = goal.revision !== undefined || goal.atMs !== undefined;
  if (mayNeedReplaced) requireComplete(supersededTips(all));

  try {
    return planListed(all, goal);
  } catch (error) {
    if (error instanceof NoRecoveryPointError) requireComplete(timelinesOf(all));
    throw error;
  }
}

const timelinesOf = (histories: readonly History[]): Timeline[] =>
  histories.flatMap(({ lineage }) => lineage.map(({ timeline }) => timeline));

/**
 * The last timelines of the histories that a restorable one has replaced. Their metadata has no bearing on
 * the latest recovery point. Their listing has, because a history that has grown is not replaced.
 */
function supersededTips(all: readonly History[]): Timeline[] {
  const generations = all.filter(({ chains }) => chains.length > 0).map(generationOf);
  const isSuperseded = (history: History) =>
    history.tip.listError === undefined && generations.some((one) => isReplacedBy(history, one));
  return all.filter(isSuperseded).map(({ tip }) => tip);
}

function requireComplete(timelines: readonly Timeline[]): void {
  const [error] = listErrorsOf(timelines);
  if (error === undefined) return;
  throw new Error(
    `the listing is incomplete: ${error}; make that timeline readable, and try again. ` +
      "If that is impossible, `etclite utl backups -w table` lists the recovery points that remain: " +
      "pass the timeline of one to `etclite utl restore --timeline`",
  );
}

function planListed(all: readonly History[], goal: Goal): RestorePlan {
  const histories = all.filter(({ chains }) => chains.length > 0);
  if (histories.length === 0) throw new NoRecoveryPointError("the backup has no snapshot");
  if (goal.revision !== undefined) return planRevision(histories, goal.revision);

  const plan = goal.atMs === undefined ? planLatest(histories) : planTime(histories, goal.atMs);
  const { to } = plan.chain;
  const isAfterChain = goal.atMs === undefined || (plan.anchorIndex === to.index && goal.atMs > to.atMs);
  if (!isAfterChain) return plan;

  const loss = gapAfter(plan) ?? strandedAfter(all, plan);
  if (loss === undefined) return plan;
  throw new NoRecoveryPointError(
    `${loss}; --to-revision ${to.revision} restores the state before that point`,
  );
}

/**
 * Returns the histories that may be restored. Throws if there are none, or if the backup listing is
 * incomplete.
 */
export function candidateHistories(
  { histories, timelines }: Catalog,
  location: string,
  timeline?: string,
): readonly History[] {
  const tip = timeline === undefined ? undefined : timelines.get(timeline);
  if (timeline !== undefined && tip === undefined) {
    throw new Error(`${location} has no timeline ${timeline}: \`etclite utl backups -w table\` lists them`);
  }

  const candidates = tip === undefined ? histories : [historyEndingAt(tip, timelines)];
  // An unreadable ancestor only hides earlier recovery points. An unreadable tip may hide the latest one.
  // The operator's choice replaces the metadata, but not the listing.
  const needsTips = tip === undefined || tip.listError !== undefined;
  const superseded = supersededTips(candidates);
  if (needsTips) requireComplete(candidates.map(({ tip }) => tip).filter((one) => !superseded.includes(one)));

  if (candidates.every(({ chains }) => chains.length === 0)) {
    requireComplete(timelinesOf(candidates));
    throw new Error(`${location} has no recovery points: is it the target of --backup-to?`);
  }
  return candidates;
}

/**
 * The plan of a restore without an operator. The writer checks its backup with it. @throws Error with the
 * reason to wait.
 */
export function planAutomaticRestore(
  catalog: Catalog,
  location: string,
  { tokenDigest, memberNames }: ExpectedWriter,
): RestorePlan {
  const plan = planRestore(candidateHistories(catalog, location), {});
  const writers = plan.history.lineage.flatMap(({ timeline }) => timeline.info ?? []);
  const info = writers.at(-1);
  if (info === undefined) return plan;

  if (info.tokenDigest !== tokenDigest) {
    throw new Error(
      `the backup was written by ${describeWriter(info)} with another --initial-cluster-token: ` +
        "if the configuration was copied from another site, correct --backup-to, and otherwise the token",
    );
  }

  // The latest leader may have joined after this member was configured.
  if (memberNames === undefined || writers.some(({ memberName }) => memberNames.includes(memberName)))
    return plan;
  throw new Error(
    `the backup was written by ${describeWriter(info)}, not by ${memberNames.join(" or ")}: ` +
      "if that is another device, give each one its own --backup-to. " +
      "If this member replaces it, give it that --name, or restore by hand",
  );
}

function planLatest(histories: readonly History[]): RestorePlan {
  const history = onlyOne(withoutReplaced(histories));
  const chain = history.chains.at(-1)!;
  return planIn(history, chain, chain.to.index);
}

/**
 * Names a history with later revisions than the plan's chain and no snapshot. It may be the one that the
 * operator wants.
 */
export function strandedAfter(histories: readonly History[], { chain }: RestorePlan): string | undefined {
  const isStranded = ({ chains, segments }: History) =>
    chains.length === 0 && segments.some(({ last }) => last.revision > chain.to.revision);
  const tip = withoutReplaced(histories).find(isStranded)?.tip;
  if (tip === undefined) return undefined;

  return tip.infoError ?? `timeline ${tip.id} has later entries and no snapshot`;
}

function planIn(history: History, chain: Chain, anchorIndex: number): RestorePlan {
  const snapshots = chain.snapshots.filter(({ index }) => index <= anchorIndex).reverse();
  return { history, chain, snapshots, anchorIndex };
}

/**
 * Returns the recovery points that the catalog knows without reading files, in log order. Time labels ascend
 * between adjacent points.
 */
function knownPoints({ from, snapshots, segments }: Chain): RecoveryPoint[] {
  const files = segments
    .flatMap(({ first, last }) => [first, last])
    .filter(({ index }) => index > from.index);
  return [...files, ...snapshots].sort((a, b) => a.index - b.index);
}

function planRevision(histories: readonly History[], revision: Revision): RestorePlan {
  const plans = histories.flatMap((history) => {
    const chain = history.chains.findLast(
      ({ from, to }) => from.revision <= revision && revision <= to.revision,
    );
    if (chain === undefined) return [];

    const snapshot = chain.snapshots.findLast((file) => file.revision <= revision)!;
    return [planIn(history, chain, snapshot.index)];
  });

  const [plan, ...alternatives] = plans;
  if (plan === undefined) {
    const known = histories.flatMap(({ chains }) =>
      chains.map(({ from, to }) => `${from.revision} to ${to.revision}`),
    );
    throw new NoRecoveryPointError(
      `revision ${revision} is not in the backup, which has revisions ${known.join(", ")}`,
    );
  }

  // Histories that fork only after the revision restore the same state. Among any others, the operator must
  // choose.
  const reachedIndex = knownPoints(plan.chain).find((point) => point.revision >= revision)!.index;
  const forksEarlier = (history: History) => reachedIndex > (forkIndexOf(plan.history, history) ?? -1);
  const rivals = alternatives.map(({ history }) => history).filter(forksEarlier);
  onlyOne([plan.history, ...rivals]);
  return plan;
}

/**
 * Labels need not ascend, so the first label after `atMs` may come from a clock that was ahead. The restore
 * therefore anchors at the point with the closest label that is not after `atMs`, and compares labels only
 * from there on.
 */
function planTime(histories: readonly History[], atMs: number): RestorePlan {
  const pointsOf = ({ chains }: History) => chains.flatMap(knownPoints);
  const started = histories.filter((history) => pointsOf(history).some((point) => point.atMs <= atMs));
  if (started.length === 0) {
    const firstMs = histories.flatMap(pointsOf).reduce((min, point) => Math.min(min, point.atMs), Infinity);
    throw new NoRecoveryPointError(
      `the backup starts at ${timeText({ atMs: firstMs })}, after ${timeText({ atMs })}`,
    );
  }

  // A history that continued after `atMs` was not replaced by then. Its successor's labels come from a clock
  // that was not set yet.
  const current = withoutReplaced(started);
  const history = onlyOne(
    started.filter((one) => current.includes(one) || one.chains.at(-1)!.to.atMs > atMs),
  );

  const anchor = pointsOf(history)
    .filter((point) => point.atMs <= atMs)
    .reduce((best, point) => (point.atMs >= best.atMs ? point : best));
  const at = history.chains.findLastIndex(({ from }) => from.index <= anchor.index);
  const chain = history.chains[at]!;
  const next = history.chains[at + 1];

  const isAfterChain = anchor.index === chain.to.index && atMs > chain.to.atMs;
  if (isAfterChain && next !== undefined) {
    const gap = `has no recovery points between ${timeText(chain.to)} and ${timeText(next.from)}`;
    throw new NoRecoveryPointError(`the backup ${gap}, so ${timeText({ atMs })} cannot be restored`);
  }
  return planIn(history, chain, anchor.index);
}

/** @throws NoRecoveryPointError that lists the choices if there are several histories. */
function onlyOne(histories: readonly History[]): History {
  if (histories.length === 1) return histories[0]!;

  const doubt = histories.find((history) => history.doubt)?.doubt;
  const lacking = doubt instanceof BackupKeyError ? "key" : "file";
  const cause = doubt ? `${doubt.message}. Without that ${lacking}, ` : "";
  const choices = histories.map(({ tip, chains }) => {
    const { to } = chains.at(-1)!;
    const writer = tip.info === undefined ? "" : ` (${describeWriter(tip.info)})`;
    return `--timeline ${tip.id}${writer}, whose latest revision is ${to.revision} at ${timeText(to)}`;
  });
  throw new NoRecoveryPointError(
    `${cause}the backup has ${histories.length} separate histories: choose ${choices.join(", or ")}`,
  );
}

/** Why the changes after the plan's chain are unknown. Undefined if the chain is the end of its history. */
export function gapAfter({ history, chain }: RestorePlan): string | undefined {
  const hole = history.holes.find(({ firstIndex }) => firstIndex === chain.to.index + 1);
  if (hole !== undefined) return describeHole(hole);

  const next = history.chains.find(({ from }) => from.index > chain.to.index);
  return next && `the backup has no recovery points until ${timeText(next.from)}`;
}

/** RFC 3339, as `--to-time` accepts it. */
export function timeText({ atMs }: { readonly atMs: number }): string {
  return new Date(atMs).toISOString();
}
