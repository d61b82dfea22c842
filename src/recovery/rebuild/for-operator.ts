/**
 * `etclite utl repair --config-file`: the steps "repair" and "rebase" for an operator, who accepts a loss.
 */

import { toError } from "../../lib/caught.ts";
import type { WithSources } from "./perform.ts";
import {
  ClusterMemberError,
  type RebaseOptions,
  type RepairReport,
  type RepairSite,
  rebaseMember,
  repairMember,
} from "./rebuild-member.ts";
import { keepsEveryKey } from "./rebuild-store.ts";
import { surveyWal } from "./survey-wal.ts";

export interface RepairWithBasesOptions {
  readonly isDryRun: boolean;
  readonly hasBackup: boolean;
  readonly sourcesOf: (hasPeers: boolean) => Promise<WithSources>;
  readonly onWarning: (text: string) => void;
}

const isLossless = (report: RepairReport): boolean => keepsEveryKey(report) && report.walLoss === undefined;

/**
 * Takes the copy that loses the least: the member's own rows, or a base from the backup or a peer.
 * @throws Error with a remedy if nothing has changed.
 */
export async function repairWithBases(
  site: RepairSite,
  options: RepairWithBasesOptions,
): Promise<RepairReport> {
  const { isDryRun } = options;
  const repairAtAnyLoss = () => repairMember(site, () => !isDryRun);
  const wal = await surveyWal(site.files);
  if (wal === undefined) return repairAtAnyLoss();

  const repairIfLossless = () => repairMember(site, (report) => !isDryRun && isLossless(report));
  const own = wal.hasPeers ? new ClusterMemberError() : await repairIfLossless().catch(toError);
  const reached = own instanceof Error ? undefined : own;
  if (reached !== undefined && isLossless(reached)) return reached;

  const ownIndex = reached?.recoveredIndex ?? 0;
  const indexMin = reached !== undefined && keepsEveryKey(reached) ? ownIndex + 1 : 0;
  const objectionTo: RebaseOptions["objectionTo"] = ({ recoveredIndex, hasPeers }, old) => {
    // A member of a cluster can still use its own rows, after a forced start.
    const reach = hasPeers ? (old?.appliedIndex ?? 0) : ownIndex;
    return recoveredIndex < reach ? "the member's own rows reach further" : undefined;
  };

  const hasPeers = own instanceof ClusterMemberError;
  const withSources = await options.sourcesOf(hasPeers);
  const wanted = { wal, indexMin, objectionTo, isDryRun, ignoresFailures: true };
  const result = await withSources(wal, (sources) => rebaseMember(site, { ...wanted, sources }));
  if (!("kind" in result)) return result;

  const problem = `found no database that the WAL continues (${result.reason})`;
  if (hasPeers) {
    throw new Error(
      `${problem}. Start the other members, or replace this one if they have a quorum. ` +
        "If no member has better data, start this one with --force-new-cluster, and repair it then",
    );
  }

  // The backup may be the only copy of what this repair would give up.
  if (result.kind === "blocked" && options.hasBackup)
    throw new Error(
      `${problem}. Try again, or repair without the backup: pass --data-dir instead of --config-file`,
    );

  options.onWarning(problem);
  if (own instanceof Error) throw own;
  return repairAtAnyLoss();
}
