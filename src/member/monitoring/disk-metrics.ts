/** Metrics for the size and free space of the data disks. */
import type { Metrics } from "../../lib/metrics.ts";
import { type DiskSpaceMonitor, shownBytes } from "../../state/persistence/disk-space-monitor.ts";

export function registerDiskMetrics(metrics: Metrics, monitor: DiskSpaceMonitor): void {
  metrics.observed(
    "gauge",
    "etclite_disk_full",
    "1 while the data disk is full and writes that add data are rejected, otherwise 0.",
    () => Number(monitor.isFull),
  );
  metrics.collected(
    "gauge",
    "etclite_disk_available_bytes",
    "Available space on the data disk in bytes, sampled every 10 seconds.",
    () => monitor.spaces.map(({ dir, space }) => [{ dir }, shownBytes(space)]),
  );
  metrics.collected("gauge", "etclite_disk_size_bytes", "Total size of the data disk in bytes.", () =>
    monitor.spaces.map(({ dir, space }) => [{ dir }, space.totalBytes]),
  );
}
