/** Reads the commands of `etclite dev` from standard input, which may be a terminal or a pipe. */
import { execFile } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { createInterface, type Interface } from "node:readline";
import { isatty } from "node:tty";
import type { EtcdCluster } from "../../embed/local-cluster/cluster.ts";
import type { CommandOutput } from "../flags/command.ts";
import { controls, memberHelp, runControl } from "./controls.ts";

/** No signal reports that `fg` has moved a running job to the foreground. */
const foregroundPollIntervalMs = 1000;

const help = `${controls.map(({ use, short }) => `  ${use.padEnd(23)}${short}\n`).join("")}${memberHelp}`;

/**
 * Runs one command per line, in order, for the rest of the process's life. The end of the input does not stop
 * the cluster.
 */
export function readCommands(cluster: EtcdCluster, output: CommandOutput): void {
  const serve = async (lines: Interface) => {
    for await (const line of lines) {
      const words = line.trim().split(/\s+/);
      if (words[0] === "") continue;
      try {
        output.out(`${words[0] === "help" ? help : await runControl(cluster, words)}\n`);
      } catch (error) {
        output.err(`etclite dev: ${(error as Error).message}\n`);
      }
    }
  };
  let lines: Interface | undefined;
  let timer: ReturnType<typeof setTimeout> | undefined;
  const follow = async () => {
    const isBackground = await isBackgroundJob();
    clearTimeout(timer);
    if (isBackground) {
      lines?.close();
      lines = undefined;
      timer = setTimeout(follow, foregroundPollIntervalMs).unref();
    } else if (lines === undefined) {
      lines = createInterface({ input: process.stdin, terminal: false });
      // Without a readable input, the subcommands and the console still work.
      serve(lines).catch(() => {});
    }
  };
  void follow();
  // The shell's `bg` sends this signal to a stopped job.
  if (isatty(0) && process.platform !== "win32") process.on("SIGCONT", follow);
}

/** A background job must not read from its terminal, because the kernel would stop it with SIGTTIN. */
async function isBackgroundJob(): Promise<boolean> {
  if (!isatty(0) || process.platform === "win32") return false;
  if (existsSync("/proc/self/stat")) {
    const [, , group, , , foreground] = readFileSync("/proc/self/stat", "utf8")
      .split(") ")
      .at(-1)!
      .split(" ");
    return group !== foreground;
  }
  // ps marks the foreground process group with "+".
  return new Promise((resolve) => {
    execFile("ps", ["-o", "stat=", "-p", String(process.pid)], (_, stdout) => resolve(!stdout.includes("+")));
  });
}
