/** What applying an entry may touch, and who is told of its end. */
import type { BackendCorruptError } from "../../backend/errors.ts";
import type { EtcdError } from "../../errors/etcd-error.ts";
import type { RaftIndex, Term } from "../../lib/ids.ts";
import type { ConfState } from "../../lib/raft-entry.ts";
import type { Pause } from "../../lib/steps.ts";
import type { KeyValueStore } from "../../mvcc/types.ts";
import type { ConfChange, ConfChangeV2 } from "../../raft/confchange/types.ts";
import type { ApplyState, MembershipState } from "../../requests/apply-state.ts";
import type { ProposedRequest } from "../../requests/request-kind.ts";
import type { Authentication } from "../auth/authentication.ts";
import type { Proposals } from "../propose/proposal.ts";

/** Committed entries that have no effect because they need a corrupt row. */
export interface EntryRejections {
  /** False if peers apply the same entries. */
  readonly isSingleMember: boolean;
  /** Whether an entry before `index` was rejected. If so, the log no longer reproduces the state on another member. */
  hasRejectedBefore(index: RaftIndex): boolean;
  isRejected(index: RaftIndex): boolean;
  /**
   * Rejects an entry. The result resolves when every later replay will reject it too.
   * @throws `error` if the entry must not be rejected.
   */
  reject(index: RaftIndex, error: BackendCorruptError): Pause;
}

export interface ApplyContext extends ApplyState, MembershipContext {
  /** The one in use; another one after a leader's snapshot was installed. */
  store: KeyValueStore;
  readonly auth: Authentication;
  /** Undefined if corruption is always fatal. */
  readonly rejections?: EntryRejections | undefined;
  /** A request was applied that takes the store past its quota, and there is no alarm yet: raises one, and calls back then. */
  readonly onNoSpace: (then: () => void) => void;
  /** An entry without data: a leader's first of its term. */
  readonly onLeaderEntry: (term: Term) => void;
  /** For metrics: a request, and what became of it. */
  readonly onApplied: (applied: ProposedRequest, error: EtcdError | undefined, result: unknown) => void;
}

/** The part of it for changes of the membership. */
export interface MembershipContext extends MembershipState {
  readonly proposals: Pick<Proposals, "find" | "finish">;
  /** Tells Raft of an applied configuration change. */
  readonly applyConfChange: (change: ConfChange | ConfChangeV2) => ConfState;
}
