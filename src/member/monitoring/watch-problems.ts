/**
 * Lists the problems that follow from the server's state, and exports the whole list. Other components add
 * theirs through the logger.
 */
import { AlarmType } from "../../codec/gen/services.ts";
import type { DataDir } from "../../datadir/open-data.ts";
import type { MemberId } from "../../lib/ids.ts";
import type { Logger } from "../../lib/logger.ts";
import type { Metrics } from "../../lib/metrics.ts";
import type { Fault, Problem, Problems } from "../../lib/problems.ts";
import type { EtcdServer } from "../../server/etcd-server.ts";
import { absenceFault } from "../../server/members/absence.ts";
import { CatchUpCheck } from "../../server/members/catch-up-check.ts";
import { corruptDataProblem } from "../../server/members/member-report.ts";

/** The precision of a problem's age. */
const pollIntervalMs = 5_000;

export interface Watched {
  readonly server: EtcdServer;
  readonly logger: Logger;
  readonly metrics: Metrics;
  readonly monitor: { readonly splitBrain: string | undefined } | undefined;
  readonly data: Pick<DataDir, "diskMonitor">;
  /** @see MemberOptions.onProblems */
  readonly onProblems?: ((problems: readonly Problem[]) => void) | undefined;
}

export function watchProblems(problems: Problems, watched: Watched): { stop(): void } {
  const catchUp = new CatchUpCheck(watched.server);
  problems.observe(() => faultsOf(watched, catchUp));
  registerProblemMetric(watched.metrics, () => problems.list());

  const { tickTimers, log } = watched.server;
  const report = () => watched.onProblems?.(problems.listUnusual());
  const poll = () => {
    timer = tickTimers.after(pollIntervalMs, poll);
    // A shared log monitors its own store.
    if (!log.dependency) catchUp.poll();

    const [first] = problems.list();
    watched.logger.status?.problem(first?.text);
    report();
  };
  let timer = tickTimers.after(pollIntervalMs, poll);
  return {
    stop() {
      timer.cancel();
      // A short run ends before the first poll.
      report();
    },
  };
}

/** Anyone can read metrics, so they have only the kind. */
export function registerProblemMetric(metrics: Metrics, list: () => readonly Problem[]): void {
  metrics.collected(
    "gauge",
    "etclite_problems",
    "The number of current problems of this member, by kind.",
    () =>
      [...Map.groupBy(list(), ({ kind }) => kind)].map(([kind, group]) => [
        { kind, severity: group[0]!.isCritical ? "critical" : "warning" },
        group.length,
      ]),
  );
}

const when = (condition: unknown, text: string | undefined) => (condition ? text : undefined);

/** Only a catch-up without progress is critical. `wait` is set until a starting member serves clients. */
function lagFault({ hasLeader, log }: EtcdServer, catchUp: CatchUpCheck, wait: string | undefined): Fault {
  if (catchUp.problem !== undefined) {
    const remedy =
      "wait if it is receiving a snapshot; otherwise check the link to the leader, including its MTU";
    return { kind: "replication", subject: "lag", text: catchUp.problem, remedy };
  }

  const transfer = when(log.incomingSnapshot, "is receiving a snapshot from the leader");
  return { kind: "catching-up", text: when(hasLeader, wait ?? transfer) };
}

function faultsOf(
  { server, monitor, data: { diskMonitor: disks } }: Watched,
  catchUp: CatchUpCheck,
): Fault[] {
  const { cluster, log, machine, status } = server;

  // An alarm outlives the member that has raised it, and still rejects writes.
  const isOwnOrRemoved = (id: MemberId) => id === cluster.localId || cluster.member(id) === undefined;
  const hasAlarm = (type: AlarmType) =>
    machine.alarms.list(type).some(({ memberID }) => isOwnOrRemoved(memberID as MemberId));

  const witness = log.witness?.status;
  const pairSplit = log.witness?.hasSplitBrain ? witness!.problem : undefined;
  const splitRemedy = when(pairSplit, 'see "Split brain" in docs/operations/witness.md');

  const expectsWitness = witness?.location !== undefined || witness?.witnessId !== undefined;
  const hasWitnessVote = witness?.canTakeOver || witness?.isSolo;
  const lacksWitness = expectsWitness && !hasWitnessVote && !pairSplit;

  const isLagExplained = log.problem !== undefined || status.isWalStalled || disks.isFull;
  const usedReserve = when(disks.usesReserve, "has run out of disk space, and is using its reserve");
  const fullDisk = when(disks.isFull, "disk is full") ?? usedReserve;
  const { absence, startWait } = server.availability;
  const wait = when(startWait, `serves no clients yet: it is ${startWait}`);
  const noLeader = when(wait, `has no leader, and ${wait}`) ?? "has no leader";
  return [
    ...(absence === undefined ? [] : [absenceFault(absence)]),
    {
      kind: "no-leader",
      text: when(!server.hasLeader, noLeader),
      remedy:
        splitRemedy ?? when(log.dependency, "check the shared log, and the network between the members"),
    },
    { kind: "split-brain", text: when(monitor?.splitBrain, `split brain: ${monitor?.splitBrain}`) },
    {
      kind: "corruption",
      text: when(server.corruption.alarm !== undefined || hasAlarm(AlarmType.CORRUPT), corruptDataProblem),
    },
    {
      kind: "split-brain",
      subject: "pair",
      text: pairSplit,
      remedy: splitRemedy,
    },
    { kind: "replication", text: pairSplit ? undefined : log.problem },
    ...(isLagExplained ? [] : [lagFault(server, catchUp, wait)]),
    { kind: "shared-log", text: log.dependency?.problem },
    { kind: "disk-stalled", text: when(status.isWalStalled, "its writes are stalled") },
    { kind: "disk-full", text: fullDisk },
    { kind: "disk-low", text: fullDisk === undefined ? disks.lowSpace : undefined },
    {
      kind: "memory",
      subject: "state",
      text: server.heavyWork.problem(),
      remedy: "raise --memory-limit or the limit of the cgroup; see docs/operations/memory.md",
    },
    {
      kind: "memory",
      subject: "leases and users",
      text: server.stateLimit.problem(),
      remedy: "revoke leases, delete users or roles, or raise --memory-limit on every member",
    },
    { kind: "quota-exceeded", text: when(hasAlarm(AlarmType.NOSPACE), "raised the NOSPACE alarm") },
    {
      kind: "solo",
      text: when(witness?.isSolo, "leads alone with the witness's vote, so new writes have one copy"),
      remedy: splitRemedy,
    },
    {
      kind: "witness",
      isUsualAtFirst: true,
      text: when(
        lacksWitness,
        `could not take over from its peer: ${witness?.problem ?? "no witness is in use"}`,
      ),
    },
    ...server.absentPeers.faults(),
  ];
}
