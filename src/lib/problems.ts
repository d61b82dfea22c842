/**
 * A member's list of current problems. `ctl status`, `ctl top`, the console and the alerts show it, and have
 * no thresholds of their own.
 */
import type { Clock } from "./clock.ts";
import { withoutSecrets } from "./without-secrets.ts";

const critical = (remedy: string) => ({ isCritical: true, remedy });
const warning = (remedy: string) => ({ isCritical: false, remedy });

/**
 * A critical problem fails requests or endangers writes now. docs/reference/problems.md lists the kinds.
 */
export const problemKinds = {
  "no-response": critical("start the member; if it is running, check its log and the network, or restart it"),
  absent: critical("free the port, or see the member's log"),
  "no-leader": critical(
    "start or reconnect a majority of the members; if they are lost, see docs/operations/disaster-recovery.md",
  ),
  "split-brain": critical(
    "choose the data to keep, stop the members of the other cluster, and move their data directories aside",
  ),
  corruption: critical("repair or replace the member; see docs/operations/corruption.md"),
  "stale-data": critical(
    "start any member that is down; otherwise run one of the commands in this member's log",
  ),
  replication: critical("read the member's log, and stop no other member"),
  "disk-stalled": critical("check the disk, and what else uses it"),
  "disk-full": critical("free disk space; the member then resumes by itself"),
  "quota-exceeded": critical(
    'compact, defragment and disarm the alarm, or raise --quota-backend-bytes; "etclite ctl ls --size" shows what takes the space',
  ),
  "shared-log": critical("check the database and the network; see docs/operations/shared-log.md"),
  solo: critical("start or reconnect the other member"),
  witness: warning("run `etclite ctl witness status`; see docs/operations/witness.md"),
  "catching-up": warning("wait; if it does not finish, check its disk and its link to the leader"),
  peer: warning("start that member, or check the firewall and the certificates between the two"),
  clock: warning("synchronize the clocks"),
  "disk-low": warning("free disk space, or compact and defragment"),
  "quota-near": warning(
    'compact, delete keys, or raise --quota-backend-bytes; "etclite ctl ls --size" shows what takes the space',
  ),
  certificate: warning("replace the file; no restart is needed"),
  "data-loss": warning(
    "repeat the last writes, restart the clients that watch or cache keys, and check the disk; a restart of the member clears the warning",
  ),
  repaired: warning("check the disk, which may be failing; deleting the old files clears the warning"),
  unchecked: warning("free disk space or check the disk, and then restart the member"),
  "old-snapshot": warning("move that file away, and then restart the member"),
  backup: warning(
    "check the target, its free space, the credentials and the key; see docs/operations/backup.md",
  ),
  configuration: warning("see docs/operations/migrating-from-etcd.md"),
  "audit-log": warning("free space on the disk of the audit log, or use a faster one"),
  memory: warning(
    "raise --memory-limit or the limit of open files, or reduce the load; see docs/operations/memory.md",
  ),
} as const;

export type ProblemKind = keyof typeof problemKinds;

export interface Fault {
  readonly kind: ProblemKind;
  /** Distinguishes problems of one kind: a peer's ID, or a file. */
  readonly subject?: string;
  /**
   * Every user can read it, so it must have no secret, key or value. Undefined if the problem does not exist.
   */
  readonly text: string | undefined;
  /** Replaces the remedy of the kind. */
  readonly remedy?: string | undefined;
  /** Set if a healthy member has it too for a short time, as after its start. */
  readonly isUsualAtFirst?: boolean;
}

export interface Problem {
  readonly kind: string;
  readonly text: string;
  readonly remedy: string;
  readonly isCritical: boolean;
  readonly ageMs: bigint;
}

/** A report must fit into a peer's response limit. */
const textLengthMax = 600;
const problemsMax = 32;

/** For how long `observeCount` lists a fault after its last occurrence. */
const countedFaultMs = 60_000;

/** From this age, `listUnusual` has every problem. */
const usualMsMax = 30_000;

const keyOf = ({ kind, subject = "" }: Fault): string => `${kind} ${subject}`;

export const problemOf = ({ kind, text = "", remedy }: Fault, ageMs = 0): Problem => ({
  kind,
  text: withoutSecrets(text).slice(0, textLengthMax),
  ...problemKinds[kind],
  ...(remedy && { remedy }),
  ageMs: BigInt(Math.round(ageMs)),
});

export class Problems {
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #reported = new Map<string, Fault>();
  readonly #sources: (() => readonly Fault[])[] = [];
  readonly #sinceMs = new Map<string, number>();

  constructor(clock: Pick<Clock, "monotonicMs">) {
    this.#clock = clock;
  }

  /** Adds, updates or, without a `text`, removes a problem. */
  set(fault: Fault): void {
    const key = keyOf(fault);
    if (fault.text === undefined) {
      this.#reported.delete(key);
      return;
    }

    this.#reported.set(key, fault);
    if (!this.#sinceMs.has(key)) this.#sinceMs.set(key, this.#clock.monotonicMs());
  }

  /**
   * For problems that follow from a component's state. Their age counts from the first call of `list` that
   * finds them.
   */
  observe(source: () => readonly Fault[]): void {
    this.#sources.push(source);
  }

  /** For a fault whose end cannot be observed: lists it until `count` has not grown for a minute. */
  observeCount(kind: ProblemKind, count: () => number, text: string): void {
    let last = { count: 0, atMs: -Infinity };
    this.observe(() => {
      const nowMs = this.#clock.monotonicMs();
      if (count() > last.count) last = { count: count(), atMs: nowMs };

      if (nowMs - last.atMs >= countedFaultMs) return [];
      return [{ kind, text: `${text} (${last.count} since its start)` }];
    });
  }

  /** The critical problems are first. */
  list(): Problem[] {
    return this.#list(() => true);
  }

  /** Like `list`, without the problems that are about to end by themselves. */
  listUnusual(): Problem[] {
    return this.#list(({ isUsualAtFirst }, ageMs) => !isUsualAtFirst || ageMs >= usualMsMax);
  }

  #list(isWanted: (fault: Fault, ageMs: number) => boolean): Problem[] {
    const nowMs = this.#clock.monotonicMs();
    const observed = this.#sources.flatMap((source) => source()).filter(({ text }) => text !== undefined);
    const current = new Map(observed.map((fault) => [keyOf(fault), fault]));
    for (const [key, fault] of this.#reported) current.set(key, fault);

    // A problem that has ended loses its start time, and a new one gets its own.
    for (const key of this.#sinceMs.keys()) {
      if (!current.has(key)) this.#sinceMs.delete(key);
    }
    for (const key of current.keys()) {
      if (!this.#sinceMs.has(key)) this.#sinceMs.set(key, nowMs);
    }

    const ageOf = (key: string) => nowMs - this.#sinceMs.get(key)!;
    return [...current]
      .filter(([key, fault]) => isWanted(fault, ageOf(key)))
      .map(([key, fault]) => problemOf(fault, ageOf(key)))
      .sort((a, b) => Number(b.isCritical) - Number(a.isCritical))
      .slice(0, problemsMax);
  }
}
