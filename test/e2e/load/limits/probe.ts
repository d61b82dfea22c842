/**
 * A process that measures a server from outside. It requests `/version` in a loop on one connection and
 * samples the server's RSS. For each IPC message it reports the maxima since the previous one.
 *
 * Time that the server's main thread or this process spent waiting for a CPU is subtracted from each latency,
 * so that other load on the host does not count as event-loop delay. Linux only.
 */
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { connect } from "node:net";
import { setTimeout as delay } from "node:timers/promises";

export interface Sample {
  delayMs: number;
  rssBytes: number;
  /** The CPU time of the server's main thread since the previous report. */
  busyMs: number;
}

const [pid, port] = process.argv.slice(2);
const schedulerMs = (id: unknown, field: number) =>
  Number(readFileSync(`/proc/${id}/schedstat`, "utf8").split(" ")[field]) / 1e6;
const serverCpuMs = () => schedulerMs(pid, 0);
const runQueueMs = (id: unknown) => schedulerMs(id, 1);
const runnableClockMs = () => performance.now() - runQueueMs(pid) - runQueueMs(process.pid);
const rssBytes = () => Number(/VmRSS:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, "utf8"))![1]) * 1024;

let isReportDue = false;
process.on("message", () => {
  isReportDue = true;
});
process.on("disconnect", () => process.exit());

const socket = connect({ port: Number(port), host: "127.0.0.1", noDelay: true });
let sample = { delayMs: 0, rssBytes: 0 };
let reportedCpuMs = serverCpuMs();
for (;;) {
  const isLast = isReportDue;
  const startMs = runnableClockMs();
  socket.write("GET /version HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n");
  await once(socket, "data");
  sample.delayMs = Math.max(sample.delayMs, runnableClockMs() - startMs);
  sample.rssBytes = Math.max(sample.rssBytes, rssBytes());
  if (isLast) {
    isReportDue = false;
    const cpuMs = serverCpuMs();
    process.send!({ ...sample, busyMs: cpuMs - reportedCpuMs } satisfies Sample);
    reportedCpuMs = cpuMs;
    sample = { delayMs: 0, rssBytes: 0 };
  }
  await delay(2);
}
