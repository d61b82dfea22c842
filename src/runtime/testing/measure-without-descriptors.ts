/** Uses up all file descriptors, takes every measurement of memory, and prints the anonymous bytes. */
import { openSync } from "node:fs";
import { anonymousBytes } from "../memory/anonymous-memory.ts";
import { processMemory } from "../memory/memory-pressure.ts";
import { processStats } from "../process/process-stats.ts";
import { writeAll } from "../process/stdio.ts";

anonymousBytes();
try {
  for (;;) openSync("/dev/null", "r");
} catch {
  processStats();
  processMemory?.heapBytes();
  writeAll(1, String(anonymousBytes()));
}
