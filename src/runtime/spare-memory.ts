/** The memory that is left for a command's job. A process that takes more is killed, and reports nothing. */
import { MiB } from "../lib/scales.ts";
import { anonymousBytes } from "./memory/anonymous-memory.ts";
import { collectNow } from "./memory/release-memory.ts";
import { systemMemory } from "./memory/system-memory.ts";

export interface SpareMemory {
  /** The memory that the process may use, less what it uses now. */
  bytes(): number;
  /** Collects garbage if the runtime might not do so before `neededBytes` more are in use. */
  makeRoom(neededBytes: number): void;
}

/** Page tables, socket buffers and the code that is running count against a limit too. */
const reservedBytes = 4 * MiB;

const measure = (): number => Math.max(0, systemMemory().bytes - anonymousBytes() - reservedBytes);

export const spareMemory: SpareMemory = {
  bytes: measure,
  makeRoom(neededBytes) {
    if (2 * neededBytes > measure()) collectNow();
  },
};

/** Completes a sentence about the job that does not fit. */
export const describeShortage = (spareBytes: number): string =>
  `needs more than the ${Math.floor(spareBytes / MiB)} MiB of memory that are available`;
