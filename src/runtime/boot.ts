/** Tells whether the host has rebooted. A disk loses synced writes only together with its power. */
import { readFileSync } from "node:fs";
import { diskSequencesOf } from "./files/attachment.ts";

const timePrefix = "time:";
const unknownBoot = "unknown";

/** The computed time of one boot varies by less, unless the clock is set. No host reboots that fast. */
const timeErrorMsMax = 5000;

/**
 * Identifies the current boot: by Linux's boot ID, or else by its time. Compare two results with
 * `isSameBoot`. Never throws.
 */
export function currentBoot(): string {
  try {
    const id = readFileSync("/proc/sys/kernel/random/boot_id", "latin1").trim();
    if (id !== "") return id;
  } catch {
    // This is not Linux, or /proc is hidden.
  }

  try {
    const uptimeMs = 1000 * process.getBuiltinModule("node:os").uptime();
    return `${timePrefix}${Math.round(Date.now() - uptimeMs)}`;
  } catch {
    return unknownBoot;
  }
}

/** Like `currentBoot`, but also changes when the disk of `dir` is attached again. Never throws. */
export function currentBootOf(dir: string): string {
  const boot = currentBoot();
  const hasBootId = boot !== unknownBoot && !boot.startsWith(timePrefix);
  return hasBootId ? [boot, ...diskSequencesOf(dir)].join("/") : boot;
}

/**
 * Compares two results of `currentBoot` or of `currentBootOf`. False if in doubt, such as after the clock was
 * set.
 */
export function isSameBoot(a: string, b: string): boolean {
  const areTimes = a.startsWith(timePrefix) && b.startsWith(timePrefix);
  if (!areTimes) return a === b && a !== unknownBoot;

  const timeMsOf = (boot: string) => Number(boot.slice(timePrefix.length));
  return Math.abs(timeMsOf(a) - timeMsOf(b)) <= timeErrorMsMax;
}
