/** `--backup-to`: constructs the `BackupWriter`. Loaded only when that flag is set. */

import { hostname } from "node:os";
import { join, resolve, sep } from "node:path";
import type { BackupSource, RecoveryPointList } from "../../api/grpc/method.ts";
import { listErrorsOf, readCatalog } from "../../backup/catalog.ts";
import { enqueue, requireWritable } from "../../backup/directory-target.ts";
import type { EncryptedTarget } from "../../backup/encrypted-target.ts";
import { bytesOf } from "../../backup/histories.ts";
import { keyIdReader } from "../../backup/keys.ts";
import { ObservedTarget } from "../../backup/observed-target.ts";
import { openTarget } from "../../backup/open-target.ts";
import { decodePosition } from "../../backup/position.ts";
import type { BackupTarget } from "../../backup/target.ts";
import { directoryOf, requireIdentity } from "../../backup/target-identity.ts";
import { backupRecords, recordedSecretIds } from "../../backup/trust-records.ts";
import { BackupWriter } from "../../backup/writer/backup-writer.ts";
import { createBackupMetrics, registerProgress } from "../../backup/writer/metrics.ts";
import { RecoveryPointsFile, textFileAt } from "../../backup/writer/recovery-points-file.ts";
import type { Config } from "../../config/config.ts";
import { names, storesDirOf } from "../../datadir/layout.ts";
import type { Logger } from "../../lib/logger.ts";
import type { Metrics } from "../../lib/metrics.ts";
import { backupHistoryOf } from "../../recovery/backup-history.ts";
import { backupCommand } from "../../recovery/commands.ts";
import type { MemberHooks } from "../../recovery/host.ts";
import { tokenDigest } from "../../replication/raft/auto/protocol.ts";
import { randomU32 } from "../../runtime/random.ts";
import { systemClock } from "../../runtime/system-clock.ts";
import type { EtcdServer } from "../../server/etcd-server.ts";
import type { BackupRecords } from "../../server/trust/trust-sync.ts";
import { formatId } from "../../state/membership/member.ts";
import { checkpointRequest } from "../../state/requests/lease/lease-checkpoint.ts";
import type { PeerPort } from "../ports/peer-port.ts";
import { VersioningNotice } from "./versioning-notice.ts";

/** Backup state that is created before the server starts. */
export interface Backups extends BackupSource {
  /** The encoded position, for peers. Empty until the writer has started. */
  readonly position: () => string;
  readonly trustRecords: BackupRecords;
  /** For `ctl status`. They do not affect the member's health. */
  readonly notices: () => string[];
  start(running: BackedUp): Promise<BackupWriter>;
}

/** A restore that this process has made. */
export interface AutomaticRestore {
  readonly monotonicMs: number;
  /** For the audit log. */
  readonly details: object;
}

interface BackedUp {
  readonly restored?: AutomaticRestore | undefined;
  readonly server: EtcdServer;
  readonly logger: Logger;
  readonly metrics: Metrics;
  readonly hooks: MemberHooks;
  readonly peerPort: Pick<PeerPort, "backupPositionOf"> | undefined;
}

/**
 * Opens the backup target without checking that it is reachable. Rejects if `--backup-to` or the key file is
 * invalid.
 */
export async function openBackups(config: Config, logger: Logger): Promise<Backups> {
  const versioning = new VersioningNotice(config.backupTo, logger.at("backup"));

  // The writer keeps checking an unencrypted chain until its first encrypted snapshot is stored. It restores
  // nothing.
  const isUnreferenced = config.library !== undefined;
  const target = await openTarget(config.backupTo, config.backupKeyFile, true, {
    isUnreferenced,
    onVersioned: (keepsDeletedFiles) => versioning.update(keepsDeletedFiles),
  });
  let writer: BackupWriter | undefined;
  let listing: Promise<RecoveryPointList> | undefined;
  return {
    position: () => writer?.positionText ?? "",
    progress: () => writer?.progress,
    // Only the writer deletes files, so only it learns of a new rule.
    notices: () => (writer?.progress === undefined ? [] : versioning.notices),
    trustRecords: trustRecordsOf(config, target.inner, () => writer),
    listRecoveryPoints() {
      listing ??= listRecoveryPoints(config, target).finally(() => {
        listing = undefined;
      });
      return listing;
    },
    async start(running) {
      writer = await startWriter(config, target, running);
      return writer;
    },
  };
}

/** The writer has checked the target once it has a timeline. A share may have been unmounted since. */
function trustRecordsOf(
  { backupTo }: Config,
  target: BackupTarget,
  writer: () => BackupWriter | undefined,
): BackupRecords {
  const records = backupRecords(target);
  const position = () => decodePosition(writer()!.positionText);
  const requireTarget = async () => {
    if (writer() !== undefined) await requireIdentity(target, directoryOf(backupTo), position());
  };
  return {
    location: records.location,
    isWriter: () => writer()?.progress !== undefined && position().written !== undefined,
    secretIds: () => requireTarget().then(() => recordedSecretIds(target)),
    load: (file) => requireTarget().then(() => records.load(file)),
    save: (file, facts) => requireTarget().then(() => records.save(file, facts)),
  };
}

async function listRecoveryPoints({ backupTo }: Config, target: BackupTarget): Promise<RecoveryPointList> {
  const { histories, timelines } = await readCatalog(target);
  const chains = histories.flatMap(({ tip, chains }) =>
    chains.map((chain) => ({
      timeline: tip.id,
      fromMs: BigInt(Math.floor(chain.from.atMs)),
      toMs: BigInt(Math.floor(chain.to.atMs)),
      fromRevision: BigInt(chain.from.revision),
      toRevision: BigInt(chain.to.revision),
      snapshots: BigInt(chain.snapshots.length),
      sizeBytes: BigInt(bytesOf(chain)),
    })),
  );
  const corrupt = [...timelines.values()].flatMap(({ infoError }) => infoError ?? []);

  // The console puts it into a command, which the operator runs in another directory.
  const location = directoryOf(backupTo) || target.location;
  return { target: location, chains, problems: [...listErrorsOf(timelines.values()), ...corrupt] };
}

/** Returns true if the backup target is inside the data directory, and would therefore be lost with it. */
export const isInDataDir = ({ backupTo, dataDir }: Pick<Config, "backupTo" | "dataDir">): boolean =>
  !backupTo.includes("://") && `${resolve(backupTo)}${sep}`.startsWith(`${resolve(dataDir)}${sep}`);

async function peerPositions(server: EtcdServer, peerPort: BackedUp["peerPort"]): Promise<string[]> {
  if (peerPort === undefined) return [];
  const { leader } = server.log;
  const { cluster, isLeader } = server;
  const peers = cluster.members().filter(({ id }) => id !== cluster.localId && (isLeader || id === leader));
  const responses = await Promise.allSettled(peers.map((peer) => peerPort.backupPositionOf(peer)));
  return responses.flatMap((response) => (response.status === "fulfilled" ? response.value : []));
}

/** The metadata that every timeline of this member has. */
export const timelineSettingsOf = (config: Config) => ({
  memberName: config.name,
  host: hostname(),
  tokenDigest: tokenDigest("backup", config.initialClusterToken),
  retentionMs: config.backupRetentionMs,
  snapshotIntervalMs: config.backupSnapshotIntervalMs,
});

async function startWriter(
  config: Config,
  target: EncryptedTarget,
  { server, logger, metrics, peerPort, restored, hooks }: BackedUp,
): Promise<BackupWriter> {
  if (isInDataDir(config)) {
    logger
      .at("backup")
      .warn("backup target is inside the data directory; losing the directory also loses the backups", {
        "backup-to": config.backupTo,
        "data-dir": config.dataDir,
      });
  }
  const { id, localId } = server.cluster;
  const [clusterId, memberId] = [formatId(id), formatId(localId)];
  const readKeyIds = keyIdReader(config.backupKeyFile);
  const observed = new ObservedTarget(target);
  const writer = await BackupWriter.start({
    settings: {
      delayMs: config.backupDelayMs,
      snapshotIntervalMs: config.backupSnapshotIntervalMs,
      retentionMs: config.backupRetentionMs,
      snapshotsMax: config.backupKeep,
      timelineFilesMax: 4096,
    },
    target: observed,
    activity: observed,
    directory: directoryOf(config.backupTo),
    keyIds: target.keyIds,
    commandLineOf: (command) => backupCommand(config, command),
    // The key file may be on a network file system, too.
    local: { readKeyIds: () => enqueue(readKeyIds), requireWritable },
    server: {
      get isLeaderReady() {
        // A restored store is not seeded, so no recovery point may precede the seed.
        if (server.availability.awaitsSeed) return false;
        return server.isLeader && server.store.position.appliedTerm === server.log.term;
      },
      get lacksLeader() {
        return !server.hasLeader;
      },
      get hasSplitBrain() {
        return server.log.witness?.hasSplitBrain === true;
      },
      get isAuthEnabled() {
        return server.auth.enabled || server.auth.isPendingEnable;
      },
      get applied() {
        const { appliedIndex: index, appliedTerm: term, revision } = server.store.position;
        return { index, term, revision };
      },
      isRejected: (index) => server.corruption.isRejected(index),
      proposeNoOp: () => server.propose(checkpointRequest([])),
      openSnapshot: (reader) => server.maintenance.openSnapshot(reader),
      runSteps: (steps, done, failed, isCancelled) => server.runSteps(steps, done, failed, isCancelled),
    },
    log: server.log,
    points: new RecoveryPointsFile(
      textFileAt(join(storesDirOf(config.dataDir), names.recoveryPoints)),
      `${memberId} in ${clusterId}`,
    ),
    position: textFileAt(join(storesDirOf(config.dataDir), names.backupPosition)),
    history: backupHistoryOf({ config, target: observed, server, hooks }),
    peerPositions: () => peerPositions(server, peerPort),
    member: { clusterId, memberId, ...timelineSettingsOf(config) },
    clock: systemClock,
    logger: logger.at("backup"),
    metrics: createBackupMetrics(metrics),
    random: randomU32,
  });
  registerProgress(metrics, () => writer.progress);
  metrics.observed(
    "gauge",
    "etclite_restored_timestamp_seconds",
    "Unix time at which this process restored the backup by itself; 0 if it has not.",
    // The clock of a new host may have been set since.
    () => (restored ? (systemClock.wallMs() - systemClock.monotonicMs() + restored.monotonicMs) / 1000 : 0),
  );
  return writer;
}
