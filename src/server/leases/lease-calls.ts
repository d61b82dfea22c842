/**
 * Lease requests that only the leader can serve: forwards them to the leader, and serves those that peers
 * forward.
 */

import type { EtcdError } from "../../codec/errors/etcd-error.ts";
import { errors } from "../../codec/errors/table.ts";
import type { Clock } from "../../lib/clock.ts";
import { type LeaseId, noMember } from "../../lib/ids.ts";
import { waitAtMost } from "../../lib/wait-at-most.ts";
import { forEachYielding } from "../../lib/yielding-queue.ts";
import type { LeaderCalls } from "../../replication/leader-calls.ts";
import type { ReplicatedLog } from "../../replication/log.ts";
import { linearize } from "../../replication/log.ts";
import type { Member } from "../../state/membership/member.ts";
import type { StateMachine } from "../../state/state-machine.ts";
import type { HeavyWork } from "../memory/heavy-work.ts";
import { type LeaseTimes, type PeerQueries, renewalBatchMax } from "../peers.ts";
import type { Sender } from "../sender.ts";
import type { EtcdServerSettings } from "../server-options.ts";
import { leaseKeysLimit } from "./lease-keys-limit.ts";
import type { KeepAliveDone, LeaseManager } from "./lease-manager.ts";

/** The longest time for which renewals are buffered while an earlier batch is in flight. */
const lingerMs = 10;
/** The longest delay of a lease list. It covers an election, and is half of etcdctl's timeout. */
const catchUpMsMax = 2500;
/** The memory of a key in a list, besides its bytes. */
const keyOverheadBytes = 128;

export interface LeaseCallsOptions {
  readonly machine: StateMachine;
  readonly log: Pick<ReplicatedLog, "readIndex" | "leader" | "leaderAgeMs">;
  readonly peers: PeerQueries;
  readonly clock: Clock;
  readonly settings: Pick<EtcdServerSettings, "heldResponseBytesMax">;
  readonly heavyWork: Pick<HeavyWork, "run" | "read">;
  readonly leaderCalls: LeaderCalls;
  readonly manager: Pick<LeaseManager, "nowMs" | "keepAliveHere" | "revokeOverdueHere">;
}

type Batch = Map<LeaseId, KeepAliveDone[]>;

export class LeaseCalls {
  readonly #options: LeaseCallsOptions;
  /**
   * Renewals that have not been sent yet. A request may join only this batch, because its response must come
   * from a renewal that the leader performed after the request arrived.
   */
  #batch: Batch = new Map();
  #batchesInFlight = 0;

  constructor(options: LeaseCallsOptions) {
    this.#options = options;
  }

  /**
   * Fetches the TTLs of a lease from the leader.
   * @throws EtcdError `leaseNotFound`, or as `LeaderCalls.query` does.
   */
  times(id: LeaseId): Promise<Omit<LeaseTimes, "keys">> {
    const { machine, peers, leaderCalls } = this.#options;
    const attempt = (leader: Member, signal: AbortSignal) =>
      leader.id === machine.cluster.localId
        ? this.timesHere(id, false)
        : peers.leaseTimes(leader, id, false, signal);
    return leaderCalls.query(attempt, ["leaseNotFound"]);
  }

  /**
   * As `times`, but rejects with `notLeader` instead of forwarding. Only followers that run etcd or an
   * earlier release request the keys.
   * @throws ResponseTooLargeError if the keys do not fit into memory.
   */
  async timesHere(id: LeaseId, withKeys: boolean): Promise<LeaseTimes> {
    const { machine, log, manager } = this.#options;
    const { lessor } = machine;
    await linearize(log);
    const keys = withKeys ? await this.#keysOf(id) : [];
    const lease = lessor.timeToLive(id, manager.nowMs());
    if (!lessor.isPrimary) throw errors.notLeader();
    if (lease?.remainingSeconds === undefined) throw errors.leaseNotFound();
    const { grantedTtlSeconds, remainingSeconds } = lease;
    return { grantedTtlSeconds, remainingSeconds, keys };
  }

  async #keysOf(id: LeaseId): Promise<Uint8Array[]> {
    const { machine, settings, heavyWork } = this.#options;
    const countTowardsLimit = leaseKeysLimit(settings);
    const keys: Uint8Array[] = [];
    const held = { bytes: 0, neededBytes: 0 };
    const collect = (key: Uint8Array) => {
      countTowardsLimit(key.length + keyOverheadBytes);
      held.bytes += key.length + keyOverheadBytes;
      keys.push(key);
    };

    // The send budget gives no turns to the responses to peers.
    const sender: Sender = { path: "keys of a lease", peer: {}, cancelled: false, onCancel() {} };
    await heavyWork.run(sender, () => {
      const steps = machine.storage.store.visitKeysOfLease(id, collect);
      return machine.scheduler.toPromise(heavyWork.read(sender, steps, held));
    });
    return keys;
  }

  /**
   * Waits until this member has applied every acknowledged grant and revocation, but for at most
   * `catchUpMsMax`. Never rejects, because etcd lists its leases even without a quorum.
   */
  async catchUp(): Promise<void> {
    const { log, clock } = this.#options;
    const isCutOff = log.leader === noMember && log.leaderAgeMs > catchUpMsMax;
    if (isCutOff) return;

    await waitAtMost(clock, catchUpMsMax, linearize(log)).catch(() => {});
  }

  /**
   * Has the leader revoke those of `ids` that are past their time of expiry on its clock, and resolves when
   * this member has applied that. A leader that is no embedded store of this release revokes none.
   * @throws EtcdError if a revocation fails, or as `LeaderCalls.query` does.
   */
  async revokeOverdue(ids: readonly LeaseId[]): Promise<undefined> {
    const { machine, log, peers, leaderCalls } = this.#options;
    const attempt = async (leader: Member, signal: AbortSignal): Promise<EtcdError | undefined> => {
      if (leader.id === machine.cluster.localId) return this.revokeOverdueHere(ids);

      await peers.revokeOverdue(leader, ids, signal);
      await linearize(log);
      return undefined;
    };
    const error = await leaderCalls.query(attempt, []);
    if (error) throw error;
  }

  /** @see LeaseManager.revokeOverdueHere */
  revokeOverdueHere(ids: readonly LeaseId[]): Promise<EtcdError | undefined> {
    return this.#options.manager.revokeOverdueHere(ids);
  }

  /** Forwards a renewal to the leader, batched with the renewals of all other streams. */
  renew(id: LeaseId, done: KeepAliveDone): void {
    const { clock } = this.#options;
    const batch = this.#batch;
    const waiters = batch.get(id);
    if (waiters) {
      waiters.push(done);
      return;
    }
    batch.set(id, [done]);
    if (batch.size === renewalBatchMax) this.#send(batch);
    else if (batch.size > 1) return;
    else if (this.#batchesInFlight === 0) clock.nextIteration(() => this.#send(batch));
    else clock.after(lingerMs, () => this.#send(batch));
  }

  /**
   * Renews leases on this member and returns their TTLs in seconds, in the order of `ids`; 0 for a lease that
   * does not exist.
   * @throws EtcdError `notLeader`, or the first error of any renewal.
   */
  renewHere(ids: readonly LeaseId[]): Promise<number[]> {
    return new Promise((resolve, reject) => {
      const ttls = ids.map(() => 0);
      let pending = ids.length;
      if (pending === 0) resolve(ttls);
      for (const [index, id] of ids.entries()) {
        this.#options.manager.keepAliveHere(id, (error, ttlSeconds) => {
          ttls[index] = ttlSeconds;
          if (error) reject(error);
          else if (--pending === 0) resolve(ttls);
        });
      }
    });
  }

  /** Sends `batch` unless it is empty or has already been sent. */
  #send(batch: Batch): void {
    if (batch !== this.#batch || batch.size === 0) return;
    const { machine, peers, clock, leaderCalls } = this.#options;
    this.#batch = new Map();
    this.#batchesInFlight++;
    const ids = [...batch.keys()];
    const attempt = (leader: Member, signal: AbortSignal) =>
      leader.id === machine.cluster.localId ? this.renewHere(ids) : peers.renewLeases(leader, ids, signal);
    const complete = (error: EtcdError | undefined, ttls: readonly number[]) => {
      if (--this.#batchesInFlight === 0) this.#send(this.#batch);
      forEachYielding([...ids.entries()], clock, ([index, id]) => {
        for (const done of batch.get(id)!) done(error, ttls[index] ?? 0);
      });
    };
    leaderCalls.query(attempt, []).then(
      (ttls) => complete(undefined, ttls),
      (error: EtcdError) => complete(error, []),
    );
  }
}
