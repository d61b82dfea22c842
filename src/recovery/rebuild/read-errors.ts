/** Observes the failed reads of the WAL, wherever a rebuild makes them. */

import { overriding } from "../../lib/overriding.ts";
import type { RepairSite } from "./rebuild-member.ts";

/** Returns a view of `site` that calls `onError` for each failed read, also if a later attempt succeeds. */
export function reportingReadErrors(site: RepairSite, onError: () => void): RepairSite {
  const { files } = site;
  const report = (error: unknown): never => {
    onError();
    throw error;
  };

  const disk = overriding(files.disk, {
    async open(path, mode) {
      const file = await files.disk.open(path, mode);
      return overriding(file, { read: (into, position) => file.read(into, position).catch(report) });
    },
  });
  return { ...site, files: { ...files, disk } };
}
