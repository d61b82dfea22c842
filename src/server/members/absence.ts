/**
 * A member that cannot serve closes its client ports, but only while a peer serves instead. This file has
 * both ends of the query that establishes that. See api/grpc/redirect/DESIGN.md.
 */

import type { Clock } from "../../lib/clock.ts";
import type { Fault } from "../../lib/problems.ts";
import { electionTimeoutMs, lastingMs, type Timing } from "../../replication/log.ts";
import type { Cluster } from "../../state/membership/cluster.ts";
import { formatId, type Member } from "../../state/membership/member.ts";
import type { MemberReport } from "./member-report.ts";

/** The keys are part of the peer protocol. */
const absenceReasons = {
  "disk-full": { text: "its disk is full", remedy: "free disk space; the member then resumes by itself" },
  stuck: {
    text: "it cannot store or apply entries",
    remedy: "read the member's log, and stop no other member",
  },
  "catching-up": {
    text: "it is catching up with the leader",
    remedy: "wait, or check the link to the leader",
  },
  halted: {
    text: "it is halted by corruption",
    remedy: "repair the member, or replace it if its peers have a quorum; see docs/operations/corruption.md",
  },
} as const;

export type AbsenceReason = keyof typeof absenceReasons;

/** What a member with closed client ports adds to its queries. */
export interface AbsenceNotice {
  /** Its ID in hexadecimal, or its name if it cannot read its ID. */
  readonly member: string;
  readonly reason: AbsenceReason;
}

export const isAbsenceReason = (text: string): text is AbsenceReason => Object.hasOwn(absenceReasons, text);

/** Returns the problem of a member that has closed its client ports, as the member itself lists it. */
export function absenceFault(reason: AbsenceReason): Fault & { readonly text: string } {
  const { text, remedy } = absenceReasons[reason];
  return { kind: "absent", text: `has closed its client ports, because ${text}`, remedy };
}

export interface ServingPeersOptions {
  readonly settings: Timing;
  readonly clock: Pick<Clock, "monotonicMs">;
  /** The other voters. */
  readonly peers: () => readonly Member[];
  readonly report: (peer: Member) => Promise<MemberReport>;
  /**
   * Called when the verdict has become `serving`. Each call that arrives before the ports close may fail, so
   * they should close at once.
   */
  readonly onServing?: () => void;
}

/**
 * Finds out whether any peer serves clients. It sends nothing unless it is polled, and one instance covers
 * one fault.
 */
export class ServingPeers {
  readonly #options: ServingPeersOptions;
  readonly #startMs: number;
  /** The URLs of the peers whose responses are outstanding. */
  readonly #pending = new Set<string>();
  #verdict: "unknown" | "serving" | "none" = "unknown";
  #latest: Member | undefined;
  #queriedMs = Number.NEGATIVE_INFINITY;
  #respondedMs = Number.NEGATIVE_INFINITY;
  #servedMs = Number.NEGATIVE_INFINITY;
  #lackedMs = Number.NEGATIVE_INFINITY;

  constructor(options: ServingPeersOptions) {
    this.#options = options;
    this.#startMs = options.clock.monotonicMs();
  }

  /**
   * `unknown` lasts for at most one election timeout. The other two replace each other only after
   * `lastingMs`, so that neither an election nor disks that recover one after another move the ports.
   */
  get verdict(): "unknown" | "serving" | "none" {
    return this.#verdict;
  }

  /** Whether no peer responds, so that they may be serving on the other side of a partition. */
  get areSilent(): boolean {
    const { settings, clock } = this.#options;
    return clock.monotonicMs() - this.#respondedMs >= lastingMs(settings);
  }

  /** The peer that has most recently reported that it serves. */
  get latest(): Member | undefined {
    return this.#latest;
  }

  /** Call at least once per heartbeat interval. */
  poll(): void {
    const { settings, clock } = this.#options;
    const nowMs = clock.monotonicMs();
    const peers = this.#options.peers();

    const isFresh = nowMs - this.#servedMs < lastingMs(settings);
    const mayRespond = peers.length > 0 && nowMs - this.#startMs < electionTimeoutMs(settings);
    if (!isFresh && !mayRespond) {
      this.#verdict = "none";
      this.#lackedMs = nowMs;
    }

    if (nowMs - this.#queriedMs < electionTimeoutMs(settings) / 2) return;
    this.#queriedMs = nowMs;
    for (const peer of peers) void this.#query(peer);
  }

  async #query(peer: Member): Promise<void> {
    const { settings, clock, report } = this.#options;
    const key = peer.peerUrls.join();
    if (this.#pending.has(key)) return;

    this.#pending.add(key);
    const response = await report(peer).catch(() => undefined);
    this.#pending.delete(key);
    if (response === undefined) return;

    this.#respondedMs = clock.monotonicMs();
    if (!showsService(response)) return;

    this.#latest = peer;
    this.#servedMs = this.#respondedMs;
    const hasServedLongEnough = this.#servedMs - this.#lackedMs >= lastingMs(settings);
    if (!hasServedLongEnough || this.#verdict === "serving") return;

    this.#verdict = "serving";
    this.#options.onServing?.();
  }
}

/**
 * etcd reports only its version. It exits if it cannot store or apply entries, so its response has to
 * suffice.
 */
function showsService({ isServing, status }: MemberReport): boolean {
  const isEtcd = status?.header === undefined;
  return isEtcd || isServing === true;
}

export interface AbsentPeersOptions {
  readonly settings: Timing;
  readonly clock: Pick<Clock, "monotonicMs">;
  readonly cluster: Pick<Cluster, "members">;
}

/**
 * The peers that have closed their client ports. This member lists their problem, because they may have no
 * port left on which to report it.
 */
export class AbsentPeers {
  readonly #options: AbsentPeersOptions;
  /** By member ID. */
  readonly #notices = new Map<string, { readonly reason: AbsenceReason; readonly atMs: number }>();

  constructor(options: AbsentPeersOptions) {
    this.#options = options;
  }

  /** Ignores a notice that names no member. */
  add({ member, reason }: AbsenceNotice): void {
    const { cluster, clock } = this.#options;
    const sender = cluster.members().find(({ id, name }) => formatId(id) === member || name === member);
    if (sender !== undefined) this.#notices.set(formatId(sender.id), { reason, atMs: clock.monotonicMs() });
  }

  /** Each text starts with `member ID`. */
  faults(): Fault[] {
    const { settings, clock } = this.#options;
    for (const [id, { atMs }] of this.#notices) {
      if (clock.monotonicMs() - atMs >= lastingMs(settings)) this.#notices.delete(id);
    }

    return [...this.#notices].map(([id, { reason }]) => {
      const fault = absenceFault(reason);
      return { ...fault, subject: id, text: `member ${id} ${fault.text}` };
    });
  }
}
