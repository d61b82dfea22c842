/** Intercepts the reads of the WAL, wherever a rebuild makes them. */

import type { Disk } from "../../lib/disk.ts";
import { overriding } from "./overriding.ts";

/** Returns a view of `disk` that passes each read of a file to `around`, which performs it or rejects. */
export function aroundReads(disk: Disk, around: (read: () => Promise<number>) => Promise<number>): Disk {
  return overriding(disk, {
    async open(path, mode) {
      const file = await disk.open(path, mode);
      return overriding(file, { read: (into, position) => around(() => file.read(into, position)) });
    },
  });
}
