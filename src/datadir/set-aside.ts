/** Moves files into a quarantine, a directory `lost-<time>` that only an operator deletes. */

import { basename, dirname, join } from "node:path";
import { nodeDisk } from "../runtime/disk/disk.ts";
import { listIfExists } from "../runtime/files/exists.ts";
import type { Movable } from "./inventory.ts";
import { quarantinePrefix } from "./layout.ts";

/**
 * Moves each entry, in order, into a directory beside it that is named after `now`, and returns those
 * directories. Their parents may be mount points, which cannot be renamed.
 */
export async function setAside(entries: readonly Movable[], now = new Date()): Promise<string[]> {
  const parentOf = ({ path, quarantineIn }: Movable) => quarantineIn ?? dirname(path);
  const parents = [...new Set(entries.map(parentOf))];
  const name = await freeQuarantineName(parents, now);
  for (const entry of entries) {
    const { path } = entry;
    const to = join(parentOf(entry), name);
    await nodeDisk.makeDir(to);
    await nodeDisk.rename(path, join(to, basename(path)));
    await nodeDisk.syncDir(to);
    await nodeDisk.syncDir(dirname(path));
  }
  return parents.map((dir) => join(dir, name));
}

/** Returns a name that none of `dirs` has yet. It gets a counter if the name for this second is taken. */
export async function freeQuarantineName(dirs: readonly string[], now: Date): Promise<string> {
  const name = `${quarantinePrefix}${now.toISOString().replaceAll(/[-:]|\.\d+/g, "")}`;
  const listings = await Promise.all(dirs.map(listIfExists));
  const taken = new Set(listings.flat());

  for (let count = 1; ; count++) {
    const candidate = count === 1 ? name : `${name}-${count}`;
    if (!taken.has(candidate)) return candidate;
  }
}
