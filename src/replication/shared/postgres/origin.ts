/** Recognizes that a log has been restored or its server replaced, by comparing its origin with the recorded one. */

import type { Move } from "../log-store.ts";

/** `cluster.origin`. The last two are empty if PostgreSQL does not show them. */
type Origin = readonly [rows: string, server: string, recoveryTarget: string];

export interface OriginRow {
  /** Null in a log from an earlier version. */
  readonly recorded: Origin | null;
  readonly current: Origin;
  readonly has_column: boolean;
  readonly end_index: string;
  readonly end_term: string;
  readonly now_ms: string;
}

export function moveOf({ recorded, current: [rows, server, recoveryTarget] }: OriginRow): Move | undefined {
  if (recorded === null) return "unrecorded";
  if (rows !== recorded[0]) return "restore";
  const isKnown = server !== "" && recorded[1] !== "";
  if (isKnown && server === recorded[1]) return undefined;
  // A standby may inherit the target with which its primary was once recovered.
  if (recoveryTarget !== "" && recoveryTarget !== recorded[2]) return "restore";
  return isKnown ? "promotion" : undefined;
}
