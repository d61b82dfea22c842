/**
 * Transient read errors on one, several or all members: reads of the store and the WAL fail for up to six
 * seconds, or one read of the WAL returns zeros. No member may stop, lose data or keep an alarm because of
 * them.
 */
import type { Prng } from "../../src/lib/testing/prng.ts";
import type { Faults } from "./faults.ts";
import type { SimCluster } from "./world/sim-cluster.ts";

const everyMs = 4_000;
const durationMsMax = 6_000;
/** Errors that follow each other more closely would count as one, which lasts too long to be transient. */
const gapMs = 10_000;

/** Injects read errors until `faults` stops. `onInjected` is called for each member that gets one. */
export function startReadFaults(
  cluster: SimCluster,
  faults: Faults,
  random: Prng,
  onInjected: () => void,
): void {
  const { events } = cluster;
  events.after(random.float() * 2 * everyMs, () => {
    if (faults.isStopped) return;
    const share = random.pick([0.3, 0.7, 1]);
    for (const member of cluster.members) {
      if (faults.isHeld() || events.nowMs < member.readsFailUntilMs + gapMs || !random.chance(share))
        continue;
      if (random.chance(0.7)) member.readsFailUntilMs = events.nowMs + random.float() ** 2 * durationMsMax;
      else member.readsBeforeZeros = random.below(6);
      onInjected();
      // The WAL is read mostly at startup.
      if (!member.isRunning || !random.chance(0.3)) continue;
      member.crash("kill");
      member.start();
    }
    startReadFaults(cluster, faults, random, onInjected);
  });
}
