/** Prints the summary of a fault run. */
import type { FaultRunReport } from "./fault-run.ts";

export function printReport(report: FaultRunReport): void {
  const { completed, unknown, rejected, acknowledgedWrites, revision } = report;
  const list = (counts: ReadonlyMap<string, number>) =>
    [...counts]
      .sort((a, b) => b[1] - a[1])
      .map(([what, count]) => `${what} ${count}`)
      .join(", ");
  const seconds = (ms: number) => `${(ms / 1000).toFixed(2)} s`;
  console.log(
    `operations completed ${completed}, unknown ${unknown}, rejected ${rejected}; acknowledged writes ${acknowledgedWrites}, revision ${revision}`,
  );
  console.log(`causes of unknown outcomes: ${list(report.why) || "none"}`);
  console.log(
    `linearizable: ${report.checkedCalls} calls to ${report.checkedKeys} keys; watch streams ${report.watchStreams}; HashKV ${report.hash}`,
  );
  console.log(`faults: ${list(report.faults)}`);
  console.log(
    `longest time without a write: ${seconds(report.longestGapMs)}; with a quorum: ${seconds(report.longestGapWithQuorumMs)}`,
  );
}
