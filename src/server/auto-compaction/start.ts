/** Starts the configured auto-compaction mode, if any. */

import type { AutoCompaction } from "../../config/config.ts";
import {
  type AutoCompactor,
  type AutoCompactorOptions,
  startPeriodicCompactor,
  startRevisionCompactor,
} from "./auto-compactor.ts";

export function startAutoCompaction(
  config: AutoCompaction | undefined,
  options: AutoCompactorOptions,
): AutoCompactor | undefined {
  if (!config) return undefined;
  return config.mode === "periodic"
    ? startPeriodicCompactor(options, config.retentionMs)
    : startRevisionCompactor(options, config.retentionRevisions);
}
