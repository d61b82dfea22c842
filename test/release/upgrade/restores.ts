/** Checks that one version restores what another has saved of a load. */
import { mkdtempSync } from "node:fs";
import { join } from "node:path";
import { connect, type User } from "../../../src/client/entry/client.ts";
import { despiteErrors, eventually } from "../../../src/lib/testing/eventually.ts";
import { mustExec } from "../../framework/exec.ts";
import { assertNothingLost, type Revisions } from "../../framework/ledger.ts";
import type { Build } from "../../framework/released.ts";
import { ServerProcess } from "../../framework/server-process.ts";
import { connectTimeoutMs } from "./host.ts";
import { readStored } from "./load.ts";

export interface Restore {
  /** The version that restores the data and then serves it. */
  readonly reader: Build;
  /** The writes that must be restored. */
  readonly acknowledged: Revisions;
  /** A user of the restored data. */
  readonly user: User;
  /** The parent of the restored directory. */
  readonly dir: string;
}

/** Waits until the backup has the acknowledged writes. */
export async function checkBackup(backupTo: string, restore: Restore): Promise<void> {
  const revision = Math.max(...Object.values(restore.acknowledged));
  const source = [`--from=${backupTo}`, `--to-revision=${revision}`];
  const drill = () => mustExec(restore.reader.binary, ["utl", "drill", ...source]);
  await eventually(`the backup has revision ${revision}`, drill, { ...despiteErrors, intervalMs: 1_000 });

  await checkRestore(["restore", ...source], restore);
}

export const checkSnapshot = (file: string, restore: Restore): Promise<void> =>
  checkRestore(["snapshot", "restore", file], restore);

async function checkRestore(command: readonly string[], restore: Restore): Promise<void> {
  const { reader, acknowledged, user } = restore;
  const dir = mkdtempSync(join(restore.dir, "restored-"));
  await mustExec(reader.binary, ["utl", ...command, `--data-dir=${join(dir, "data")}`]);

  const server = await ServerProcess.ready({ binary: reader.binary, dir });
  try {
    await using client = await connect({ endpoints: server.url, user, connectTimeoutMs });
    assertNothingLost(await readStored(client), acknowledged);
  } finally {
    await server.kill();
  }
}
