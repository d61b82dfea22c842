/**
 * Exits with `exitProcess`, and writes the files that are open after its listeners to the path in its
 * argument.
 */
import { readdirSync, readlinkSync, writeFileSync } from "node:fs";
import { exitProcess } from "../process/stdio.ts";

function targetOf(fd: string): string {
  try {
    return readlinkSync(`/proc/self/fd/${fd}`);
  } catch {
    // This descriptor was the listing's own.
    return "";
  }
}

const exit = process.exit.bind(process);
process.exit = (status) => {
  process.once("exit", () => {
    writeFileSync(process.argv[2]!, readdirSync("/proc/self/fd").map(targetOf).join("\n"));
  });
  return exit(status);
};
exitProcess(0);
