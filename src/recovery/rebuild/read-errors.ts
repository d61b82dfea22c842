/** Observes the failed reads of the WAL, wherever a rebuild makes them. */

import { aroundReads } from "./around-reads.ts";
import type { RepairSite } from "./rebuild-member.ts";

/** Returns a view of `site` that calls `onError` for each failed read, also if a later attempt succeeds. */
export function reportingReadErrors(site: RepairSite, onError: () => void): RepairSite {
  const { files } = site;
  const report = (error: unknown): never => {
    onError();
    throw error;
  };

  const disk = aroundReads(files.disk, (read) => read().catch(report));
  return { ...site, files: { ...files, disk } };
}
