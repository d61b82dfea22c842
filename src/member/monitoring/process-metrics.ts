/** The standard Prometheus process metrics. */
import type { Metrics } from "../../lib/metrics.ts";
import { type ProcessStats, processStats, startedAtSeconds } from "../../runtime/process/process-stats.ts";

/** Process statistics are cached for this long, so that one sample serves all series of a scrape. */
const statsTtlMs = 100;

type Row = readonly [
  kind: "counter" | "gauge",
  name: string,
  help: string,
  read: (stats: ProcessStats) => number,
];

const rows: readonly Row[] = [
  [
    "counter",
    "process_cpu_seconds_total",
    "Total user and system CPU time spent in seconds.",
    (stats) => stats.cpuSeconds,
  ],
  [
    "gauge",
    "process_resident_memory_bytes",
    "Resident memory size in bytes.",
    (stats) => stats.residentBytes,
  ],
  ["gauge", "process_virtual_memory_bytes", "Virtual memory size in bytes.", (stats) => stats.virtualBytes],
  [
    "gauge",
    "process_virtual_memory_max_bytes",
    "Maximum amount of virtual memory available in bytes.",
    (stats) => stats.virtualMaxBytes,
  ],
  [
    "counter",
    "process_network_receive_bytes_total",
    "Number of bytes received by the process over the network.",
    (stats) => stats.networkReceivedBytes,
  ],
  [
    "counter",
    "process_network_transmit_bytes_total",
    "Number of bytes sent by the process over the network.",
    (stats) => stats.networkSentBytes,
  ],
  ["gauge", "process_open_fds", "Number of open file descriptors.", (stats) => stats.openFiles],
  ["gauge", "process_max_fds", "Maximum number of open file descriptors.", (stats) => stats.maxFiles],
  ["gauge", "os_fd_used", "The number of used file descriptors.", (stats) => stats.openFiles],
  ["gauge", "os_fd_limit", "The file descriptor limit.", (stats) => stats.maxFiles],
  [
    "gauge",
    "process_start_time_seconds",
    "Start time of the process since unix epoch in seconds.",
    () => startedAtSeconds,
  ],
];

export function registerProcessMetrics(metrics: Metrics, monotonicMs: () => number): void {
  let stats: ProcessStats | undefined;
  let sampledAtMs = 0;
  const now = (): ProcessStats => {
    if (stats === undefined || monotonicMs() - sampledAtMs > statsTtlMs) {
      stats = processStats();
      sampledAtMs = monotonicMs();
    }
    return stats;
  };
  for (const [kind, name, help, read] of rows) metrics.observed(kind, name, help, () => read(now()));
}
