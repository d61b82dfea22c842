/**
 * The bugs in etcd's own list (its tests/robustness/README.md), each injected as the equivalent mistake in
 * etclite, with the test that must detect it.
 */

import { WatchRun } from "../../../src/state/mvcc/testing/watch-run.ts";
import { MemoryBackend } from "../../../src/storage/backend/memory/memory-backend.ts";
import { planOf } from "../faults.ts";
import { Simulation } from "../simulation.ts";
import { bugsAfterSnapshots } from "./after-snapshots.ts";
import type { EtcdBug } from "./etcd-bug.ts";
import { bugsInClusters, type InjectedEtcdBug } from "./in-clusters.ts";
import { staleHeartbeatResponses } from "./late-responses.ts";

const faultyMs = 6_000;

function inSimulation(injected: InjectedEtcdBug): EtcdBug {
  return {
    ...injected,
    detector: "simulation",
    unit: "clusters",
    run: (seed) => new Simulation({ seed, bug: injected, faultyMs, plan: planOf(injected.faults) }).run(),
  };
}

const progressOvertakesEvents: EtcdBug = {
  issue: 15220,
  name: "Watch progress notification not synced with stream",
  equivalent: "A progress notification is sent immediately, ahead of pending events.",
  detector: "comparing random watchers with the full change history",
  unit: "histories",
  found: /no event arrives after its revision was reported as delivered/,
  run: (seed) =>
    new WatchRun(seed, new MemoryBackend(), (hub) => {
      hub.scheduleProgress = (stream) => stream.sendProgress();
    }).run(300),
};

/** Sorted like etcd's list, which is chronological. */
export const etcdBugs: readonly EtcdBug[] = [
  ...bugsInClusters.map(inSimulation),
  ...bugsAfterSnapshots,
  staleHeartbeatResponses,
  progressOvertakesEvents,
].toSorted((a, b) => a.issue - b.issue);
