/**
 * A member of a cluster of three whose condition a test sets, with the real `Availability` on a fake clock.
 */

import { type MemberId, noMember } from "../../../../lib/ids.ts";
import { FakeClock } from "../../../../lib/testing/fake-clock.ts";
import { silentLogger } from "../../../../lib/testing/silent-logger.ts";
import { Availability } from "../../../../server/availability.ts";
import { ServingPeers } from "../../../../server/members/absence.ts";
import type { GuardedServer } from "../../guard-routes.ts";

export class FakeMember implements GuardedServer {
  readonly servesAll = false;
  readonly clock = new FakeClock();
  readonly logger = silentLogger;
  readonly settings = { tickMs: 100, electionTicks: 10, maxTxnOps: 128 };
  readonly auth = { unavailableError: undefined, tokens: { isAhead: (token: string) => token === "newer" } };
  fault: () => "disk-full" | "stuck" | undefined = () => undefined;
  /** Whether the one peer reports that it serves. Undefined if it does not respond. */
  isPeerServing: boolean | undefined = true;
  hasYielded = false;
  disconnected = ["m3", "m2"];
  queries = 0;
  /** The targets of its attempts to transfer the leadership. */
  readonly transfers: (MemberId | undefined)[] = [];
  readonly log = {
    leader: noMember,
    leaderAgeMs: 0,
    lagMs: Number.POSITIVE_INFINITY,
    isLeader: false,
    isStuck: false,
    isDispensable: true,
    transferLeadership: async (target?: MemberId) => void this.transfers.push(target),
  };
  readonly availability = new Availability({
    ...this,
    fault: () => this.fault(),
    awaitsSeed: () => this.awaitsSeed,
    mayStopForRepair: () => false,
    opensWithoutLeader: () => this.hasYielded,
    missingPeers: () => this.disconnected,
    queryPeers: (onServing) => this.#queryPeers(onServing),
  });
  isLearner = false;
  awaitsSeed = false;

  /** The member has just started, and has no leader. */
  constructor() {
    this.#tick();
  }

  get hasLeader(): boolean {
    return this.log.leader !== noMember;
  }

  recover(): void {
    this.change({ leader: 1n as MemberId, leaderAgeMs: 0, lagMs: 0, isStuck: false });
  }

  loseLeader(): void {
    this.change({ leader: noMember, leaderAgeMs: 0 });
  }

  change(log: Partial<FakeMember["log"]>): void {
    Object.assign(this.log, log);
    this.availability.update();
  }

  setFault(fault: ReturnType<FakeMember["fault"]>): void {
    this.fault = () => fault;
    this.availability.update();
  }

  #queryPeers(onServing: () => void): ServingPeers {
    const peer = {
      id: 2n as MemberId,
      name: "m2",
      peerUrls: ["http://m2"],
      clientUrls: [],
      isLearner: false,
    };
    const report = async () => {
      this.queries++;
      if (this.isPeerServing === undefined) throw new Error("connection refused");
      return { status: { header: { memberId: peer.id } }, problem: "", isServing: this.isPeerServing };
    };
    return new ServingPeers({ ...this, peers: () => [peer], report, onServing });
  }

  #tick(): void {
    this.availability.tick(this.clock.monotonicMs());
    this.clock.after(this.settings.tickMs, () => {
      this.log.leaderAgeMs += this.settings.tickMs;
      this.#tick();
    });
  }
}
