/**
 * Recognizes that a log has been restored or its server replaced, by comparing its origin with the recorded
 * one.
 */

import type { Move } from "../log-store.ts";

/** `cluster.origin`. The last two are empty if PostgreSQL does not show them. */
type Origin = readonly [rows: string, server: string, recoveryTarget: string];

export interface OriginRow {
  /** Null only if someone has erased it. */
  readonly recorded: Origin | null;
  readonly current: Origin;
  readonly end_index: string;
  readonly end_term: string;
  readonly now_ms: string;
}

/** `rows` is the table's OID and the row's `xmin`. */
const tableOf = (rows: string): string | undefined => rows.split("/")[0];

export function moveOf({ recorded, current: [rows, server, recoveryTarget] }: OriginRow): Move | undefined {
  if (recorded === null) return "restore";
  const isRewritten = rows !== recorded[0];
  const isKnown = server !== "" && recorded[1] !== "";
  const isOtherServer = isKnown && server !== recorded[1];
  // pg_repack keeps the table and the server. A restore into a new server may give the table its old OID.
  if (tableOf(rows) !== tableOf(recorded[0]) || (isRewritten && isOtherServer)) return "restore";
  // A standby may inherit the target with which its primary was once recovered.
  const hasNewTarget = recoveryTarget !== "" && recoveryTarget !== recorded[2];
  if (hasNewTarget && (isOtherServer || !isKnown)) return "restore";
  if (isRewritten) return "rewrite";
  return isOtherServer ? "promotion" : undefined;
}
