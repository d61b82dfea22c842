/** Views of a `RepairSite` that add a behaviour to its reads and writes, wherever a rebuild makes them. */

import { overriding } from "../../lib/overriding.ts";
import type { WalFiles } from "../../storage/wal/salvage.ts";
import type { RepairSite } from "./rebuild-member.ts";

/** Passes each read of the files through `around`. */
function aroundReads(files: WalFiles, around: (read: () => Promise<number>) => Promise<number>): WalFiles {
  const disk = overriding(files.disk, {
    async open(path, mode) {
      const file = await files.disk.open(path, mode);
      return overriding(file, { read: (into, position) => around(() => file.read(into, position)) });
    },
  });
  return { ...files, disk };
}

/** Calls `onError` for each failed read of the WAL, also if a later attempt succeeds. */
export function reportingReadErrors(site: RepairSite, onError: () => void): RepairSite {
  const files = aroundReads(site.files, (read) =>
    read().catch((error: unknown) => {
      onError();
      throw error;
    }),
  );
  return { ...site, files };
}
