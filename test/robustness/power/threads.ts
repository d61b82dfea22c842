/** The state of a process's threads, as Linux reports it. */
import { readdirSync, readFileSync } from "node:fs";

/** Returns the text of `/proc/PID/task/TID/FILE` for each thread. @throws Error if one ends meanwhile. */
export const readThreads = (pid: number, file: "status" | "wchan"): string[] =>
  readdirSync(`/proc/${pid}/task`).map((tid) => readFileSync(`/proc/${pid}/task/${tid}/${file}`, "utf8"));
