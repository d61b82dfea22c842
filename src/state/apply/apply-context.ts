/** The state that applying an entry may modify, and the callbacks that it may invoke. */

import type { ConfChange, ConfChangeV2 } from "../../codec/conf-change.ts";
import type { EtcdError } from "../../codec/errors/etcd-error.ts";
import type { ConfState } from "../../codec/raftpb/entry.ts";
import type { RaftIndex, Term } from "../../lib/ids.ts";
import type { DiskSteps } from "../../lib/steps.ts";
import type { BackendCorruptError } from "../../storage/backend/errors.ts";
import type { MvccStore } from "../mvcc/store.ts";
import type { ApplyState, MembershipState } from "../requests/apply-state.ts";
import type { ProposedRequest } from "../requests/request-kind.ts";

import type { Done, Proposals } from "./proposal.ts";

/** Committed entries that have no effect because they need a corrupt row. */
export interface EntryRejections {
  /** False if peers apply the same entries. */
  readonly isSingleMember: boolean;
  /** Whether any entry was rejected. Peers must receive such entries as empty ones. */
  readonly hasRejected?: boolean;
  /** Describes the corruption that this member currently has, if any. */
  readonly alarm?: string | undefined;
  /** Unlike `alarm`, this includes corruption that only a check has found. */
  readonly isCorrupt?: boolean;
  isRejected(index: RaftIndex): boolean;
  /**
   * Returns a promise after which the entry must be applied again, or undefined if `error` is final.
   * `mayFail` is false if the entry can only be applied in full, as on the peers.
   */
  beforeRetry?(index: RaftIndex, error: BackendCorruptError, mayFail: boolean): Promise<void> | undefined;
  /**
   * Rejects an entry. If that must be recorded, returns a promise that resolves when every later replay will
   * reject it too.
   * @throws `error` if the entry must not be rejected.
   */
  reject(index: RaftIndex, error: BackendCorruptError): Promise<void> | undefined;
}

export interface ApplyContext extends ApplyState, MembershipContext {
  /** The current store. Replaced when a snapshot from the leader is installed. */
  store: MvccStore;

  /** Undefined if corruption is always fatal. */
  readonly rejections?: EntryRejections | undefined;
  /**
   * Called when an applied request exceeds the quota and no NOSPACE alarm is active. Raises the alarm, then
   * calls `then`.
   */
  readonly onNoSpace: (then: () => void) => void;
  /** Called for an empty entry, which a leader appends at the start of its term. */
  readonly onLeaderEntry: (term: Term) => void;
  /**
   * Called before an entry is applied without its proposal. The returned function gets the result, unless
   * that needs a corrupt row.
   */
  readonly onReplay?: ((requestId: bigint, proposed: ProposedRequest) => Done | undefined) | undefined;
  /** Called before the entry of a proposal with a `guestWriteId` is applied. */
  readonly onGuestWrite?: ((id: number) => void) | undefined;
  /** Wraps the steps of an entry that takes `bytes` of memory, which no local proposal has reserved. */
  readonly withMemory?: ((bytes: number, steps: DiskSteps<void>) => DiskSteps<void>) | undefined;
  /** Logs an entry with very many operations. Resolves when it may be decoded, and never rejects. */
  readonly reportLargeEntry: (index: RaftIndex, ops: number) => Promise<void>;
  /** Reports each applied request and its outcome, for metrics. */
  readonly onApplied: (applied: ProposedRequest, error: EtcdError | undefined, result: unknown) => void;
}

/** The subset of `ApplyContext` that membership changes need. */
export interface MembershipContext extends MembershipState {
  readonly proposals: Pick<Proposals, "find" | "finish">;
  /** Applies a configuration change to the Raft node. */
  readonly applyConfChange: (change: ConfChange | ConfChangeV2) => ConfState;
}
