/** Runs the server's start decision on a stopped member, without changing anything and without contacting its peers. */

import { HistoryGuard } from "../../backup/history-guard.ts";
import { openTarget } from "../../backup/open-target.ts";
import { decodeLogMetadata } from "../../codec/log-metadata.ts";
import { backupOnEmptyOf, listsOneMember } from "../../config/bootstrap.ts";
import type { Config } from "../../config/config.ts";
import type { RaftIndex, Revision, Term } from "../../lib/ids.ts";
import { silentLogger } from "../../lib/logger.ts";
import { LostDataError, missingWalError } from "../../lib/lost-data-error.ts";
import { nodeDisk } from "../../lib/runtime/disk.ts";
import { systemClock } from "../../lib/runtime/system-clock.ts";
import { isLostData } from "../../replication/raft/auto/validate-local-state.ts";
import { revisionBound } from "../../replication/raft/break-history.ts";
import { deriveMetadata, planSalvage } from "../../replication/raft/reconcile.ts";
import type { Inventory } from "../../server/datadir/inventory.ts";
import { planCatchUp, planRecovery, planStart } from "../../server/datadir/plan-start.ts";
import { confStateFromJson, confStateKey, metaBucket } from "../../state/membership/conf-state-row.ts";
import type { StoreReport } from "../../storage/backend/sqlite/check.ts";
import { salvageWal } from "../../storage/wal/salvage.ts";

export interface StartDescription {
  readonly action: string;
  readonly reason: string;
}

const reasons = {
  "discard restore": "an automatic restore was interrupted",
  "finish repair": "a repair was interrupted",
  convert: "the data was written by etcd",
};

/** `database` is the result of checking the only database, if there is one. */
export async function describeStart(
  found: Inventory,
  config: Config,
  database?: StoreReport,
): Promise<StartDescription> {
  const step = planStart(found, config);
  try {
    if (step.action === "refuse") throw step.error;
    if (step.action === "open") return await describeOpen(found, config, step.isForced, database);
    if (step.action === "set aside") return { action: step.action, reason: step.reason };
    if (step.action !== "create") return { action: step.action, reason: reasons[step.action] };
    const onEmpty = backupOnEmptyOf(config);
    const backup =
      onEmpty === "ignore"
        ? ""
        : `; unless a peer has some or ${config.backupTo} is empty, the next step is: ${onEmpty}`;
    return { action: step.action, reason: `${found.member} has no data${backup}` };
  } catch (error) {
    const recovery = isLostData(error) ? planRecovery(config) : "none";
    const hasSource = config.sharedLog !== "" || !listsOneMember(config);
    const actions = { none: "refuse", heal: "heal", rejoin: hasSource ? "rejoin" : "wait" };
    return { action: actions[recovery], reason: (error as Error).message };
  }
}

async function describeOpen(
  found: Inventory,
  config: Config,
  isForced: boolean,
  report?: StoreReport,
): Promise<StartDescription> {
  const [first, second] = found.databases;
  const { state, meta, problems } = report ?? {};
  if (second) return { action: "serve", reason: "the WAL decides which of the two databases is current" };
  if (first?.hasFile && state === undefined)
    throw new LostDataError(`${first.dir} is corrupt: ${problems?.[0]}`);
  if (found.isCache)
    return { action: isForced ? "force" : "serve", reason: "this is the cache of a shared log" };
  if (!found.hasWal && !found.isBound && !isForced) throw missingWalError(found.stores, found.log);
  const position = {
    appliedIndex: (state?.applied_index ?? 0) as RaftIndex,
    revision: (state?.revision ?? 1) as Revision,
  };
  const applied = { index: position.appliedIndex, term: (state?.applied_term ?? 0) as Term };
  const disk = found.hasWal ? nodeDisk : { ...nodeDisk, list: async () => [] };
  const log = await salvageWal({ disk, dir: found.log, clock: systemClock }, applied);
  const rows = {
    meta: (bucket: string) => [...(meta?.get(bucket) ?? [])].map(([key, value]) => ({ key, value })),
  };
  const confRow = meta?.get(metaBucket)?.get(confStateKey);
  const { action, problem, metadata, isSoleVoter } = planSalvage({
    database: first?.dir ?? found.stores,
    position,
    walDir: found.log,
    log,
    isForced,
    confState: confRow && confStateFromJson(confRow),
    metadata: log.metadata ?? deriveMetadata(rows, isForced ? config.name : undefined),
  });
  let comparison = isSoleVoter || isForced ? "no backup is configured" : "the peers supply any later writes";
  if ((isSoleVoter || isForced) && config.backupTo !== "") {
    const guard = new HistoryGuard(
      config,
      await openTarget(config.backupTo, config.backupKeyFile, true),
      silentLogger,
    );
    const revision = revisionBound(position.revision, log.entries);
    const { staleness, silence } = await guard.inspect({
      ...log.last,
      revision,
      appliedRevision: position.revision,
      isForced,
      clusterId: decodeLogMetadata(metadata).clusterId,
      memberNames: [],
    });
    if (staleness)
      return { action: planCatchUp(staleness, config), reason: `in the backup, ${staleness.reason}` };
    comparison = silence ? `the backup was not compared: ${silence}` : "the backup has no later writes";
  }
  const wal = action === "keep" ? "the WAL continues the database" : `writes may be lost (${problem})`;
  return { action: isForced ? "force" : "serve", reason: `${wal}, and ${comparison}` };
}
