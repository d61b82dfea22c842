/**
 * Turns off Bun's JIT compiler for the calling thread, because its code does not fit into the smallest memory
 * limits.
 */
import { isAotBuild } from "../../lib/build.ts";

const engine = (globalThis as { Bun?: { readonly unsafe: { setJITPolicy?(scale: number): void } } }).Bun;
const brieflyMs = 1_000;
let isDisabled = false;
let disableTimer: ReturnType<typeof setTimeout> | undefined;

/** Does nothing on other runtimes and in machine code. Compiled code stays in use. */
export function disableJit(): void {
  if (isAotBuild) return;
  isDisabled = true;
  engine?.unsafe.setJITPolicy?.(1_000_000);
}

/** Reverts `disableJit`, also during `compileBriefly`. */
export function enableJit(): void {
  clearTimeout(disableTimer);
  if (!isDisabled) return;

  isDisabled = false;
  engine?.unsafe.setJITPolicy?.(1);
}

/**
 * Call it before a small amount of code that would block the event loop if it were interpreted, such as a
 * cipher.
 */
export function compileBriefly(): void {
  if (!isDisabled) return;
  enableJit();
  disableTimer = setTimeout(disableJit, brieflyMs);
  disableTimer.unref();
}
