/** The server's settings and dependencies, and the values derived from the settings. */

import { type ByteLimit, currentBytes } from "../lib/byte-limit.ts";
import type { RaftIndex } from "../lib/ids.ts";
import type { Timing } from "../replication/log.ts";
import type { StateMachineOptions, StateMachineSettings } from "../state/state-machine.ts";
import type { AuditLog } from "./audit/audit-log.ts";
import type { AuthenticationOptions } from "./auth/authentication.ts";
import type { CorruptionSettings } from "./corruption/corruption-checks.ts";
import type { RepairEnvironment } from "./corruption/prospects.ts";
import type { MemberReport } from "./members/member-report.ts";
import type { MemorySettings } from "./memory/ceiling.ts";
import type { PeerQueries } from "./peers.ts";
import type { LargeWriteLimits } from "./propose/large-writes.ts";

export interface EtcdServerSettings extends StateMachineSettings, Timing, LargeWriteLimits {
  readonly name: string;
  readonly advertiseClientUrls: readonly string[];

  readonly maxRequestBytes: number;
  readonly maxTxnOps: number;
  /** A read fails if it would have to keep more rows than this in memory. Default: no limit. */
  readonly heldResponseBytesMax?: ByteLimit;
  /** The memory of all leases, users, roles and permissions. Default: no limit. */
  readonly stateBytesMax?: ByteLimit;
  /** Default: no limit. */
  readonly memory?: MemorySettings;
  /** 0 selects etcd's default; a negative value disables the quota. */
  readonly quotaBackendBytes: number;

  /** `--watch-progress-notify-interval`. */
  readonly watchProgressIntervalMs: number;

  /** Undefined disables hash comparison between members. */
  readonly corruption?: CorruptionSettings | undefined;

  /**
   * `--downgrade-check-time`: interval at which the leader checks whether a downgrade has finished; 0
   * disables the check. Default: 5 seconds.
   */
  readonly downgradeCheckMs?: number | undefined;
  /**
   * The PriorityRequest feature gate: lease revocations are accepted even when other proposals are rejected
   * for overload.
   */
  readonly prioritizesRevokes?: boolean | undefined;
  /**
   * The interval between checkpoints of a lease's remaining TTL. Undefined without the LeaseCheckpoint
   * feature gate.
   */
  readonly leaseCheckpointMs?: number | undefined;
  /** Whether a lease expires at the time that its ID carries, if any. Set for an embedded server. */
  readonly hasExpiryTimes?: boolean | undefined;
  /** Set for an embedded server without a peer port, whose WAL is therefore the entire log. */
  readonly mayHaveGuests?: boolean | undefined;
  /** Whether the data directory is disposable, because the member rebuilds it from the log by itself. */
  readonly isStoreCache?: boolean | undefined;
  /** The command line that repairs this member's data. Only for the server log. */
  readonly repairCommand?: string | undefined;
  /** Set with `--initial-cluster-state auto`. */
  readonly auto?: { readonly mayRejoin: boolean } | undefined;
}

export interface EtcdServerOptions extends StateMachineOptions {
  readonly settings: EtcdServerSettings;
  /** A previous process may have acknowledged the entries up to this index. */
  readonly replayIndex: RaftIndex;
  /** Default: no auth tokens can be issued. */
  readonly authentication?: AuthenticationOptions | undefined;
  /** Undefined if the settings permit no repair. */
  readonly repair?: RepairEnvironment | undefined;
  /** `--audit-log`. */
  readonly audit?: AuditLog | undefined;
  /** Returns the parts of this member's report that only the composition root knows. */
  readonly reportDetails?:
    | (() => Pick<MemberReport, "metrics" | "etcliteVersion" | "secret" | "ignoredSettings" | "notices">)
    | undefined;
  /** Updates the details that take I/O. It settles within a short time, and never rejects. */
  readonly refreshDetails?: (() => Promise<void> | undefined) | undefined;
  /** Whether the client ports are open. By default they are. */
  readonly isListening?: (() => boolean) | undefined;
  /** Whether a store that has never had a key must keep its clients waiting. By default it serves them. */
  readonly awaitsSeed?: (() => boolean) | undefined;
  readonly peers: PeerQueries;
  /** Called at most once, on an unrecoverable error. */
  readonly onFatal: (error: Error) => void;
  /** Called at most once, when this member has been removed from the cluster and must stop. */
  readonly onRemoved: () => void;
}

/** etcd's default quota: 2 GiB. */
const defaultQuotaBytes = 2 * 1024 ** 3;

/** Returns the backend quota in bytes; negative if it is disabled. */
export const quotaBytes = ({ quotaBackendBytes }: EtcdServerSettings): number =>
  quotaBackendBytes === 0 ? defaultQuotaBytes : quotaBackendBytes;

/** Returns the current limit of a response that is built in memory, or Infinity if there is none. */
export function heldResponseBytesMax(settings: Pick<EtcdServerSettings, "heldResponseBytesMax">): number {
  return currentBytes(settings.heldResponseBytesMax ?? Number.POSITIVE_INFINITY);
}
