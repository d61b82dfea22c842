/**
 * `bun check-stores-child.ts DIR` runs the check that follows a reboot on the database of each data directory
 * below DIR. It exits with status 1 if one is unreadable or inconsistent.
 */
import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { lockStopped } from "../../src/datadir/offline/open-stopped.ts";
import { messageOf } from "../../src/lib/caught.ts";
import type { CheckResult } from "../../src/storage/backend/backend.ts";
import { checkStore } from "../../src/storage/backend/sqlite/check/check.ts";

/** A member that has just been killed can still hold its lock. */
const lockTimeoutMs = 2_000;

/** Follows no links, and skips what it cannot list, such as the mount point of a disk that has failed. */
function* dataDirsBelow(dir: string): Generator<string> {
  if (existsSync(join(dir, "member", "snap", "etclite"))) yield dir;

  for (const name of subdirectoriesOf(dir)) yield* dataDirsBelow(join(dir, name));
}

function subdirectoriesOf(dir: string): string[] {
  try {
    const entries = readdirSync(dir, { withFileTypes: true });
    return entries.filter((entry) => entry.isDirectory()).map(({ name }) => name);
  } catch {
    return [];
  }
}

/** The result is "not run" if the directory is in use, or a kill has interrupted a change of its database. */
async function check(dataDir: string): Promise<CheckResult> {
  try {
    const { store, release } = await lockStopped(dataDir, undefined, lockTimeoutMs);
    return (await checkStore(store).finally(release)).result;
  } catch (error) {
    return { kind: "not run", problem: messageOf(error) };
  }
}

let intactCount = 0;
for (const dataDir of dataDirsBelow(process.argv[2]!)) {
  const result = await check(dataDir);
  if (result.kind === "intact") {
    intactCount++;
  } else if (result.kind === "not run") {
    console.log(`did not check ${dataDir}: ${result.problem}`);
  } else {
    console.log(`FAIL the database in ${dataDir} is ${result.kind}: ${result.problem}`);
    process.exitCode = 1;
  }
}
if (intactCount > 0) console.log(`intact databases left behind: ${intactCount}`);
