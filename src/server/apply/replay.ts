/**
 * Applies committed entries to a store that no server runs on, as a member would: for a restore, which goes on from a snapshot
 * up to the moment that is wanted. Nobody waits for an answer, no lease ends by itself, and there are no other members.
 */
import { AuthState } from "../../auth/auth-state.ts";
import type { Backend, BackendPosition } from "../../backend/backend.ts";
import { Lessor, minLeaseTtlSeconds } from "../../lease/lessor.ts";
import type { Clock } from "../../lib/clock.ts";
import { type ClusterId, noMember, type Revision } from "../../lib/ids.ts";
import type { Logger } from "../../lib/logger.ts";
import { type ConfState, type Entry, emptyConfState } from "../../lib/raft-entry.ts";
import { finish } from "../../lib/steps.ts";
import { Cluster } from "../../membership/cluster.ts";
import { MvccStore } from "../../mvcc/store.ts";
import { applyChange } from "../../raft/confchange/changer.ts";
import { Alarms } from "../../requests/alarm/alarms.ts";
import { Authentication, noTokens } from "../auth/authentication.ts";
import { loadState } from "../load-state.ts";
import { StoreWriter } from "../store/store-writer.ts";
import { Applier } from "./applier.ts";
import type { ApplyContext, EntryRejections } from "./apply-context.ts";

export interface ReplayOptions {
  /** Has everything up to some entry. */
  readonly backend: Backend;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly rejections?: EntryRejections;
}

const mebibyte = 1024 * 1024;
const limits = { generationBytes: 4 * mebibyte, generationDelayMs: 1000, overlayBytesMax: 16 * mebibyte };
const caches = { cacheBytes: 4 * mebibyte, rowCacheBytes: 0 };
/** Entries between two looks at what has gathered. */
const entriesPerLook = 64;
/** The lease times that members have unless they were told of slower elections. */
const usualTiming = { heartbeatMs: 100, electionTicks: 10 };

export class Replay {
  readonly #backend: Backend;
  readonly #store: MvccStore;
  readonly #applier: Applier;
  readonly #writer: StoreWriter;
  readonly #endOfCompaction = { aborted: false };
  #compaction: Promise<unknown> | undefined;
  #sinceLook = 0;
  /** The last entry was left out, and is only in memory. */
  #isOver = false;
  /** Told when there is room again, or when there never will be. */
  #room: PromiseWithResolvers<void> | undefined;
  #failure: Error | undefined;

  constructor({ backend, clock, logger, rejections }: ReplayOptions) {
    const lessor = new Lessor({ minTtlSeconds: minLeaseTtlSeconds(usualTiming) });
    const cluster = new Cluster(0n as ClusterId, noMember, Number.POSITIVE_INFINITY);
    const parts = { cluster, lessor, alarms: new Alarms(), auth: new AuthState() };
    this.#backend = backend;
    this.#store = new MvccStore({ ...caches, backend, leases: lessor });
    const confState = finish(loadState(this.#store, parts, logger)) ?? emptyConfState;
    this.#applier = new Applier({ ...this.#context({ ...parts, confState }, clock, logger), rejections });
    this.#writer = new StoreWriter({
      store: this.#store,
      backend,
      clock,
      limits,
      entriesMax: Number.POSITIVE_INFINITY,
      note: nothing,
      onFatal: (error) => this.#failed(error),
      onFull: nothing,
      onRoom: () => this.#room?.resolve(),
      onWritten: () => this.#compact(),
      onCommitTime: nothing,
    });
  }

  #context(
    parts: {
      readonly cluster: Cluster;
      readonly lessor: Lessor;
      readonly alarms: Alarms;
      readonly auth: AuthState;
      confState: ConfState;
    },
    clock: Clock,
    logger: Logger,
  ): ApplyContext {
    const { cluster, lessor, alarms, auth } = parts;
    return {
      store: this.#store,
      cluster,
      lessor,
      alarms,
      logger,
      auth: new Authentication(
        { auth, authentication: noTokens, logger, clock },
        { appliedIndex: () => this.#store.position.appliedIndex, linearizable: nothing, onBegun: nothing },
      ),
      proposals: { find: () => undefined, finish: nothing },
      leaseClockMs: () => 0,
      hasSpaceFor: () => true,
      onNoSpace: nothing,
      applyConfChange: (change) => {
        parts.confState = applyChange(parts.confState, change);
        return parts.confState;
      },
      onMembershipChange: nothing,
      onLeaderEntry: nothing,
      onCompaction: nothing,
      onLeaseRevoked: nothing,
      onApplied: nothing,
    };
  }

  /** With everything that was applied. */
  get position(): BackendPosition {
    return this.#isOver ? this.#backend.position : this.#store.position;
  }

  /** Throws for an entry that is not the next one, or that no member could have applied. */
  apply(entry: Entry): void {
    this.#take(entry);
    if (++this.#sinceLook < entriesPerLook) return;
    this.#sinceLook = 0;
    this.#writer.applied();
  }

  /**
   * Applies the entry unless that makes a revision above `revision`, and says whether it did. If not, the entry was the last one that
   * this replay can take. A transaction or a deletion may change nothing, and only applying it tells. So all before it is written
   * first, and the entry stays in memory until it is known to be wanted.
   */
  async applyWithin(revision: Revision, entry: Entry): Promise<boolean> {
    await this.#writer.flush();
    this.#take(entry);
    if (this.#store.revision <= revision) return true;
    this.#isOver = true;
    await this.#writer.halt();
    return false;
  }

  #take(entry: Entry): void {
    const { appliedIndex } = this.#store.position;
    if (entry.index !== appliedIndex + 1) {
      throw new Error(`entry ${entry.index} cannot be applied to a store that ends at ${appliedIndex}`);
    }
    const rest = this.#applier.apply(entry);
    if (rest !== undefined) finish(rest);
  }

  /** What to wait for before the next entry, if anything. Rejects when the store cannot be written. */
  room(): Promise<void> | undefined {
    if (this.#failure !== undefined) return Promise.reject(this.#failure);
    if (this.#writer.hasRoom) return undefined;
    this.#room = Promise.withResolvers<void>();
    return this.#room.promise;
  }

  /** Resolves when everything is in the backend and nothing more is written. */
  async finish(): Promise<void> {
    await this.#writer.flush();
    await this.#writer.stop();
    this.#endOfCompaction.aborted = true;
    await this.#compaction;
  }

  /** Or the store would keep all versions that the members have removed since the snapshot. */
  #compact(): void {
    const { compactRevision, compactedRevision } = this.#backend.position;
    if (this.#compaction !== undefined || this.#endOfCompaction.aborted) return;
    if (compactRevision <= 0 || compactedRevision >= compactRevision) return;
    this.#compaction = this.#backend
      .compact(compactRevision, this.#endOfCompaction)
      .catch((error: Error) => this.#failed(error))
      .finally(() => {
        this.#compaction = undefined;
      });
  }

  #failed(error: Error): void {
    this.#failure ??= error;
    this.#room?.reject(this.#failure);
  }
}

function nothing(): void {
  // Nobody is there to be told.
}
