/** The definition of an RPC method. */
import type { BackupProgress } from "../../backup/writer/metrics.ts";
import type { MessageInit } from "../../codec/messages.ts";
import type { AdmissionTraits, SingleRequestHandler, StreamRequestHandler } from "../../transport/grpc.ts";
import type { Access } from "./access.ts";
import type { HealthStatus } from "./health/health-status.ts";
import type { ServerView } from "./server-view.ts";
import type { WaiterQueue } from "./waiters/waiter-queue.ts";

/**
 * Which requests of a method a learner serves: all, none, or those that match a predicate. With "if
 * self-promoting", it serves all under `--initial-cluster-state auto`, and otherwise none.
 */
export type LearnerServes = "all" | "none" | "if self-promoting" | ((message: Uint8Array) => boolean);

export type RecoveryPointList = MessageInit<"ListRecoveryPointsResponse">;

export interface BackupSource {
  /** Undefined unless this member writes the backup. */
  readonly progress: () => BackupProgress | undefined;
  /** Concurrent callers share one listing. Rejects if the target is unreachable. */
  readonly listRecoveryPoints: () => Promise<RecoveryPointList>;
}

/** Dependencies, other than the server, that several services share. */
export interface ServiceDependencies {
  readonly waiters: WaiterQueue;
  readonly health: HealthStatus;
  /** `--backup-to`. */
  readonly backups?: BackupSource | undefined;
  /** `--cluster-secret-file`. */
  readonly renewConnections?: (() => void) | undefined;
}

/** A method with a single request. `Server` is the server interface that it needs. */
export interface RpcMethod<Server = ServerView> extends AdmissionTraits {
  /** `/package.Service/Method`. */
  readonly path: string;
  /** Required, so that no method is open to everyone by omission. */
  readonly access: Access;
  readonly learnerServes: LearnerServes;
  /**
   * Must be set if the method changes the cluster, and apply does not check the caller's auth revision. See
   * `guardTrust`.
   */
  readonly needsLatestTrust?: boolean | ((message: Uint8Array) => boolean);
  /** @see SingleRequestHandler.checkElements */
  readonly checkElements?: (server: Server, count: number) => void;
  readonly handler: (server: Server, dependencies: ServiceDependencies) => SingleRequestHandler;
}

/**
 * A client-streaming method. The access guard does not cover these, so the handler must authorize the caller.
 */
export interface RpcStreamMethod<Server = ServerView> extends AdmissionTraits {
  readonly path: string;
  readonly access: "anyone" | "in the handler";
  readonly learnerServes: Extract<LearnerServes, string>;
  readonly handler: (server: Server, dependencies: ServiceDependencies) => StreamRequestHandler;
}
