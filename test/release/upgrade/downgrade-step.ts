/** What docs/operations/upgrading.md asks for between a stop and the start of an earlier version. */
import { existsSync, readFileSync, truncateSync } from "node:fs";
import { databaseIn } from "../../../src/datadir/etcd-guard-file.ts";
import { memberDirOf } from "../../../src/datadir/layout.ts";
import { isStopSnapshot } from "../../../src/datadir/stop-snapshot-header.ts";

/** These take the snapshot of a stopped member for etcd's database. */
const versionsWithoutSnapshot = ["0.5.0"];

export function prepareStartOf(version: string, dataDir: string): void {
  const path = databaseIn(memberDirOf(dataDir));
  const isNeeded = versionsWithoutSnapshot.includes(version) && existsSync(path);
  if (isNeeded && isStopSnapshot(readFileSync(path))) truncateSync(path);
}
