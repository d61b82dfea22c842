/**
 * Lists which of the simulation's injected bugs violate etcd's specification and which it does not model. The
 * table in DESIGN.md gives the reasons.
 */
export interface DetectableBug {
  /** The first seed to try. Its trace is known to expose the bug. */
  readonly seed: number;
  /** Maximum disk write latency, for a bug that needs slow writes. */
  readonly diskMaxMs?: number;
}

export const detectableBugs: ReadonlyMap<string, DetectableBug> = new Map([
  ["vote twice", { seed: 2 }],
  ["respond before sync", { seed: 7, diskMaxMs: 60 }],
  ["commit without a quorum", { seed: 1 }],
  ["trust own log", { seed: 2 }],
]);

export const undetectableBugs: readonly string[] = [
  "vote with a lost WAL tail",
  "skip read index",
  "read own state",
  "stale compares",
  "apply twice",
  "repeat an unfenced proposal",
  "lose an entry",
  "lease early",
  "new leader forgets renewals",
  "stale leader ends leases",
  "watch gap",
  "watchers of a replaced store",
];
