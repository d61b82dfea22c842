/** The settings of a `BackupWriter`, and the components that it uses. */

import type { EtcdError } from "../../codec/errors/etcd-error.ts";
import type { LogPosition } from "../../codec/raftpb/entry.ts";
import type { Clock } from "../../lib/clock.ts";
import type { Revision } from "../../lib/ids.ts";
import type { Logger } from "../../lib/logger.ts";
import type { DiskSteps } from "../../lib/steps.ts";
import type { ReplicatedLog } from "../../replication/log.ts";
import type { DatabaseSnapshot, SnapshotReader } from "../../state/snapshot/database-snapshot.ts";
import type { TargetActivity } from "../observed-target.ts";
import type { IsRejected } from "../redact-entries.ts";
import type { BackupTarget } from "../target.ts";
import type { TimelineInfo } from "../timeline-file.ts";
import type { BackupMetrics } from "./metrics.ts";
import type { RecoveryPointsFile, TextFile } from "./recovery-points-file.ts";
import type { RetentionPolicy } from "./retention.ts";

export interface BackupSettings extends RetentionPolicy {
  /** `--backup-delay`: the maximum backup lag while the target is reachable. */
  readonly delayMs: number;
  readonly snapshotIntervalMs: number;
  /**
   * After this many entries files, the writer continues in a child timeline. This bounds the size of a
   * directory and the cost of a failover.
   */
  readonly timelineFilesMax: number;
}

export interface BackedUpServer {
  /** Whether this member is the leader and has applied everything committed in earlier terms. */
  readonly isLeaderReady: boolean;
  /** Also true while `--enable-authorization` is about to enable it. */
  readonly isAuthEnabled: boolean;
  /** The lack of a leader is a problem of its own, and says nothing about the backup. */
  readonly lacksLeader?: boolean;
  /** Whether the peer has led at the same time, and so may have uploaded another history. */
  readonly hasSplitBrain?: boolean;
  /** Whether an applied entry had no effect because of local corruption. */
  readonly isRejected?: IsRejected;
  /** The last applied entry and the revision after it. */
  readonly applied: LogPosition & { readonly revision: Revision };
  /** Proposes an entry that changes nothing, and ignores the result. */
  proposeNoOp?(): void;
  /** Rejects with etcd's errors. */
  openSnapshot(reader: SnapshotReader): Promise<DatabaseSnapshot>;
  /** Runs a long read cooperatively. */
  runSteps<T>(
    steps: DiskSteps<T>,
    done: (value: T) => void,
    failed: (error: EtcdError) => void,
    isCancelled: () => boolean,
  ): void;
}

export interface BackupDependencies {
  readonly settings: BackupSettings;
  readonly target: BackupTarget;
  readonly activity: TargetActivity;
  /** The absolute path of `target`; empty if it is not a directory. */
  readonly directory: string;
  /** The keys with which `target` decrypts. It encrypts with the first; empty if it does not encrypt. */
  readonly keyIds: readonly string[];
  /** Checks of this host's files. They write nothing. */
  readonly local: {
    /** The keys that the key file has now. Rejects if a start would. */
    readKeyIds(): Promise<readonly string[]>;
    /** Rejects with `BackupTargetError` if the process may not write to `directory`. */
    requireWritable(directory: string): Promise<void>;
  };
  readonly server: BackedUpServer;
  readonly log: Pick<ReplicatedLog, "readCommitted" | "retain">;
  readonly points: RecoveryPointsFile;
  /** The local file that stores this member's `BackupPosition` (../position.ts). */
  readonly position: Pick<TextFile, "read" | "replace">;
  /**
   * Returns the peers' encoded positions: only the leader's on a follower, and those of all responding
   * peers on the leader. Never rejects.
   */
  readonly peerPositions: () => Promise<readonly string[]>;
  /** What the member has yet to settle with the backup. */
  readonly history?: {
    /** Resolves with true if it has replaced the position. Rejects if no timeline may start. */
    beforeUpload(): Promise<boolean>;
    /** Called when a peer has started a timeline for this member's log. */
    clear(): Promise<void>;
  };
  readonly member: Pick<TimelineInfo, "clusterId" | "memberId" | "memberName" | "host" | "tokenDigest">;
  /** Returns the line that runs an `etclite utl` command on this backup. Only for messages. */
  readonly commandLineOf?: (command: "backups" | "drill") => string;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: BackupMetrics;
  /** Returns 32 random bits. */
  readonly random: () => number;
}
