/** flock(2), which `node:fs` lacks. */
import { type CFunctions, openLibcSync } from "./libc.ts";

/** Its operations. */
export const lockShared = 1;
export const lockNonBlocking = 4;
export const unlock = 8;

let libc: CFunctions<"flock"> | undefined;

/** Returns undefined if the runtime cannot call the C library. */
export function loadFlock(): CFunctions<"flock"> | undefined {
  libc ??= openLibcSync({ flock: { parameters: ["i32", "i32"], result: "i32" } });
  return libc;
}

/** Takes a shared lock until `descriptor` is closed. Returns false if that is unsupported or would wait. */
export function tryLockShared(descriptor: number): boolean {
  return loadFlock()?.flock(descriptor, lockShared | lockNonBlocking) === 0;
}
