/**
 * Implements `--bootstrap-defrag-threshold-megabytes`: defragments before serving if enough space can be
 * reclaimed.
 */

import { isCorruption } from "../../codec/errors/etcd-error.ts";
import type { Config } from "../../config/config.ts";
import type { DataDir } from "../../datadir/open-data.ts";
import { humanBytes } from "../../lib/human-bytes.ts";
import type { Logger } from "../../lib/logger.ts";

export async function defragmentIfAboveThreshold(
  config: Config,
  logger: Logger,
  data: DataDir,
): Promise<void> {
  const thresholdBytes = config.bootstrapDefragThresholdMegabytes * 1024 * 1024;
  if (thresholdBytes === 0) return;
  const backend = data.stores.current;
  const { totalBytes, inUseBytes } = backend.sizes();
  const fields = {
    "current-db-size-bytes": totalBytes,
    "current-db-size": humanBytes(totalBytes),
    "current-db-size-in-use-bytes": inUseBytes,
    "current-db-size-in-use": humanBytes(inUseBytes),
    "bootstrap-defrag-threshold-bytes": thresholdBytes,
    "bootstrap-defrag-threshold": humanBytes(thresholdBytes),
  };
  const from = logger.at("mvcc");
  if (totalBytes - inUseBytes < thresholdBytes) {
    from.info("Skipping defragmentation", fields);
    return;
  }
  from.info("defragmenting", fields);
  await backend.defragment().catch((error: unknown) => {
    // Ignore corruption here: the server reports it after it has started.
    if (!isCorruption(error)) throw error;
  });
}
