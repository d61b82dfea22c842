/** The times that Linux's scheduler has counted for the main thread of a process. */
import { readFileSync } from "node:fs";

function fieldMs(pid: number, field: number): number {
  const nanoseconds = readFileSync(`/proc/${pid}/schedstat`, "utf8").split(" ")[field];
  return Number(nanoseconds) / 1e6;
}

export const mainThreadCpuMs = (pid: number): number => fieldMs(pid, 0);

/** The time for which the thread was runnable, but had no CPU. */
export const runQueueMs = (pid: number): number => fieldMs(pid, 1);
