/** `--config-file` of `dev` and `run`. A production file must not lead a local cluster to production. */
import { ConfigError, type FieldName } from "../../config/config.ts";
import type { Plain } from "../../config/parse-value.ts";
import { readYamlSettings } from "../../config/yaml-file.ts";
import { errnoMessage } from "../../lib/errno-message.ts";
import { printableLines } from "../../lib/printable.ts";
import { readText } from "../../runtime/files/read-user-file.ts";

const limits: readonly FieldName[] = [
  "quotaBackendBytes",
  "memoryLimitBytes",
  "maxTxnOps",
  "maxRequestBytes",
  "maxConcurrentStreams",
  "maxLearners",
  "maxSnapshots",
  "maxWals",
  "snapshotCount",
  "snapshotCatchupEntries",
  "backendBatchLimit",
  "compactionBatchLimit",
  "bootstrapDefragThresholdMegabytes",
  "bcryptCost",
];

const timings: readonly FieldName[] = [
  "heartbeatIntervalMs",
  "electionTimeoutMs",
  "initialElectionTickAdvance",
  "raftReadTimeoutMs",
  "raftWriteTimeoutMs",
  "grpcKeepaliveMinTimeMs",
  "grpcKeepaliveIntervalMs",
  "grpcKeepaliveTimeoutMs",
  "backendBatchIntervalMs",
  "compactionSleepIntervalMs",
  "watchProgressNotifyIntervalMs",
  "warningApplyDurationMs",
  "warningUnaryRequestDurationMs",
  "corruptCheckTimeMs",
  "compactHashCheckTimeMs",
  "downgradeCheckTimeMs",
  "authTokenTtlSeconds",
];

const features: readonly FieldName[] = [
  "featureGates",
  "autoCompactionMode",
  "autoCompactionRetention",
  "autoCompactionNearQuota",
  "strictReconfigCheck",
  "preVote",
  "enableGrpcGateway",
  "enableConsole",
  "enablePprof",
  "metrics",
];

/**
 * Returns the limits, timings and features in a server's configuration file, and reports the other settings.
 * A setting that these lists lack is ignored, so that a new one is safe by default.
 * @throws ConfigError
 */
export async function readLocalSettings(
  path: string,
  report: (text: string) => void,
): Promise<ReadonlyMap<FieldName, Plain>> {
  const text = await readText(path).catch((error) => {
    throw new ConfigError(`open ${path}: ${errnoMessage(error)}`);
  });
  const only = [...limits, ...timings, ...features];
  const { plain, skipped, notices } = readYamlSettings(text, path, { variables: process.env, only });

  const lines = notices.map(({ message, fields }) => `${fields?.["at"]}: ${message}`);
  if (skipped.length > 0) {
    lines.push(
      `${path}: a local cluster takes only limits, timings and features. Ignored: ${skipped.join(", ")}`,
    );
  }
  if (lines.length > 0) report(printableLines(lines));
  return plain;
}
