/** The results of `decide`. loop.ts performs them, and each can be repeated after a crash. */
import type { Generation } from "../backup/timeline-file.ts";
import type { Shortage } from "../datadir/copy-space.ts";
import type { HistoryState } from "../datadir/history-state.ts";
import type { RejoinRequest } from "../replication/raft/auto/auto-bootstrap.ts";
import type { Failed, Loss, MemberState, OwnResult, TailFacts } from "./facts.ts";

export type Step =
  | OpenStep
  /** Sets unusable data aside once the peers or the shared log can supply a copy. */
  | ({ readonly action: "rejoin" } & Omit<RejoinRequest, "surveyWal">)
  | { readonly action: "ask backup"; readonly timeoutMs: number }
  | { readonly action: "record"; readonly history: HistoryState; readonly warning?: Warning | undefined }
  /** Starts a new generation with the member's data, although the backup has other writes. */
  | { readonly action: "keep"; readonly backupRevision: number; readonly warning: Warning }
  | ServeStep
  /** Changes `Serving.requiredIndex`. */
  | { readonly action: "require"; readonly index: number }
  /**
   * Keeps serving until something happens, or for `forMs`. `stale` is the reason if the cluster waits for an
   * operator.
   */
  | { readonly action: "watch"; readonly forMs?: number | undefined; readonly stale?: string | undefined }
  /**
   * Lets the backup writer start its timeline, as the first of `generation` if that is set. The member is
   * then in sync.
   */
  | {
      readonly action: "upload";
      readonly generation: Generation | undefined;
      readonly warning?: Warning | undefined;
    }
  | CloseStep
  /**
   * Stops a member that has ignored `--force-new-cluster`. The flag acts at the start that follows, or the
   * member fails.
   */
  | { readonly action: "force" | "reject force" }
  | RepairStep
  | RebaseStep
  /** Restores the latest recovery point into an empty data directory. */
  | { readonly action: "restore" }
  | RestoreOverStep
  /** Finds out whether the backup target is empty after all. */
  | { readonly action: "check target" }
  | WaitStep
  | HaltStep
  /** Ends the loop. */
  | { readonly action: "exit"; readonly error?: Error | undefined }
  /** Ends the loop with the reason for a wait that the policy forbids. */
  | { readonly action: "refuse"; readonly wait: WaitStep };

/** Loads the data, or bootstraps or joins a cluster. */
export interface OpenStep {
  readonly action: "open";
  /** @see ReconcileOptions.checksDatabase */
  readonly checksDatabase?: true;
}

/** Rebuilds the database of a single member from its own rows and its WAL, unless that loses too much. */
export interface RepairStep {
  readonly action: "repair";
  readonly lossMax: Loss;
  /** Whether the member counts as single if its files do not show its membership. */
  readonly isListedAlone: boolean;
  /** Set if no repair with a loss can follow. A WAL that lacks its end then fails the step without a copy. */
  readonly isOnlyRepair?: true;
  /**
   * Set if the member can serve without the repair, and no step with a loss follows. It gives up its history
   * only for a gain.
   */
  readonly canServe?: true;
  /** What the start has read of the WAL, so that the step need not read it again. */
  readonly corruptTail?: Failed["corruptTail"];
  /** Set if the step keeps the database, and drops this corrupt tail of the WAL. */
  readonly truncates?: TailFacts;
}

/** Replaces the database with a base that the member's own WAL continues: a recovery point, or a peer's. */
export interface RebaseStep {
  readonly action: "rebase";
  /** The step changes nothing if the stored membership contradicts this. */
  readonly isSingle: boolean;
  /** Set if a failure leads to a repair that loses more, so that no source is worth waiting for. */
  readonly precedesLoss?: true;
  /** The base must reach this entry. */
  readonly indexMin: number;
  /** The base and the WAL together must reach this revision. */
  readonly revisionMin: number;
  /** Set if the settings permit no loss. The member may still take writes that its WAL has lost. */
  readonly mustBeLossless?: true;
  /** Set if the member of a cluster can rejoin instead, should a base leave it outside the quorum. */
  readonly mayRejoin?: true;
  /**
   * Set if the database is intact, and the backup has all of its writes and later ones. "alone": the WAL has
   * gone on without those, with entries that changed no key.
   */
  readonly takesBack?: "with the WAL" | "alone";
  /** Set if the old database is known to be intact, so that it needs no second check. */
  readonly isOldIntact?: true;
  /** Set if a repair has a result. Then a base that the WAL does not continue is tried too, as the last. */
  readonly own?: OwnResult;
  /** Set for a member that can serve without a base: how long it waits for the backup's first response. */
  readonly responseMsMax?: number;
}

/** Sets unusable data aside, and restores the end of its own history, if that reaches `revisionMin`. */
export interface RestoreOverStep {
  readonly action: "restore over";
  readonly revisionMin: number;
  /** @see RebaseFailure.authIndex */
  readonly authIndex?: number;
}

export interface Warning {
  readonly kind: "uncompared" | "kept" | "forked";
  readonly reason: string;
}

/** Starts Raft. A forced start always bumps the revision first. */
export interface ServeStep {
  readonly action: "serve";
  readonly requiredIndex: number;
  /** Whether the member would otherwise issue revisions that the backup or a client has. */
  readonly mustBump: boolean;
  /** The revision that a bump must rise above. */
  readonly backupRevision: number;
  /** The kind of history state that a bump records. */
  readonly historyAfterBump: "new generation" | "uncompared" | "unchanged";
}

/** Stops the member and closes its data directory. */
export interface CloseStep {
  readonly action: "close";
  readonly next: MemberState;
  /** Is recorded first, for the next start. */
  readonly history?: HistoryState | undefined;
  readonly warning?: Warning | undefined;
  /** Whether the process will exit because of a failure. */
  readonly isFatal?: boolean | undefined;
}

/**
 * Reports `error` on the client ports for `forMs` or until `shortage` has eased, and with `needsDatabase`
 * also while the corrupt file is missing.
 */
export interface HaltStep {
  readonly action: "halt";
  readonly error: Error;
  readonly forMs: number;
  readonly needsDatabase: boolean;
  readonly shortage?: Shortage;
  /** Set if `error` is only a lack of disk space, and no corruption. */
  readonly lacksOnlySpace?: true;
  /** Set if `error` is a DuplicateMemberError. The halt then lasts for as long as the original responds. */
  readonly awaitsOriginal?: true;
}

/**
 * Waits with the data directory closed, for `forMs`, until `shortage` has eased, or until an operator or a
 * peer supplies data.
 */
export interface WaitStep {
  readonly action: "wait";
  /** Selects the commands that end the wait. */
  readonly data: "empty" | "stale";
  readonly reason: string;
  readonly forMs: number;
  readonly shortage?: Shortage;
}
