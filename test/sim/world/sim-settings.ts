/** The settings of a simulated member, unless a test overrides them. */

import type { RaftServerSettings } from "../../../src/server/raft-server.ts";

export const tickMs = 100;
export const electionTicks = 10;

export const defaultSettings: RaftServerSettings = {
  name: "",
  advertiseClientUrls: ["http://client:2379"],
  tickMs,
  electionTicks,
  snapshotCount: 100,
  maxWals: 1,
  maxRequestBytes: 1_572_864,
  maxTxnOps: 128,
  quotaBackendBytes: 0,
  storeLimits: { memtableBytes: 3000, memtableDelayMs: 50, overlayBytesMax: 20_000 },
  watchProgressIntervalMs: 10_000,
  logBytesMax: 1_000_000,
  cacheBytes: 10_000,
  rowCacheBytes: 50_000,
  strictReconfigCheck: true,
  initialElectionTickAdvance: true,
  warningApplyDurationMs: 100,
};
