/** `etclite utl keep-data`: one of the two ways out for a member whose backup has writes that it lacks. */
import { resolve } from "node:path";
import {
  newGeneration,
  newGenerationId,
  readHistoryState,
  writeHistoryState,
} from "../../datadir/history-state.ts";
import type { Inventory } from "../../datadir/inventory.ts";
import { lockStopped } from "../../datadir/offline/open-stopped.ts";
import { recordForcedStart } from "../../datadir/open-data.ts";
import type { CommandCall } from "../flags/command.ts";
import { printResult } from "../flags/print-result.ts";
import { ExitCode, failWith } from "./exit-codes.ts";

export async function keepData(call: CommandCall): Promise<number> {
  const { flags, output } = call;
  const dataDir = resolve(flags.string("data-dir"));
  try {
    // A member that waits holds the lock briefly whenever it compares again.
    const locked = await lockStopped(dataDir, undefined, flags.durationMs("timeout"));
    const kept = keep(locked.found, flags.bool("force-new-cluster"));
    const backupRevision = await kept.finally(locked.release);

    printResult(call, { dataDir, backupRevision }, [
      `The member keeps its data, and continues above revision ${backupRevision} of the backup.`,
      "The other history stays in the backup: `etclite utl backups` lists it.",
    ]);
    return ExitCode.success;
  } catch (error) {
    return failWith(output, ExitCode.error, error);
  }
}

/** Resolves with the revision that the next start rises above. */
async function keep({ member, stores }: Inventory, isForced: boolean): Promise<number> {
  const state = await readHistoryState(stores);

  // The command was interrupted, or is repeated.
  const wasKept = state.kind === "new generation" && state.generation.backupRevision > 0;
  if (wasKept) return state.generation.backupRevision;

  if (state.kind !== "behind") {
    throw new Error(`${member} is not waiting for an operator: start the member, and read its log`);
  }
  if (!state.isSoleVoter && !isForced) {
    throw new Error(
      "this member has peers, and keeping its data removes them from the cluster: " +
        "start any that is down, because it may have the missing writes, or add --force-new-cluster",
    );
  }

  // The marker comes first. Chosen data that still had peers would issue the backup's revisions again.
  if (!state.isSoleVoter) await recordForcedStart(stores, "forcing");

  const { backupRevision } = state.staleness;
  await writeHistoryState(stores, newGeneration(newGenerationId(), backupRevision));
  return backupRevision;
}
