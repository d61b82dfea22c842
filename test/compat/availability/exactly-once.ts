/** Checks that the retries which a sick member invites never apply a write twice. */
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import type { RegisterCall } from "../../framework/linearizability/history.ts";
import { verdictsOn } from "../../framework/linearizability/porcupine.ts";
import type { Random } from "../../framework/random.ts";
import { registerHistory } from "./counts.ts";
import { diskBytes, type Fault, faults } from "./faults.ts";
import type { LibraryResult } from "./trial.ts";

/** The ballast of one cycle, in the WAL and in the database, with a margin. */
const diskBytesPerCycle = 48 * 1024 * 1024;

/**
 * Moves random members in and out of each sick state, `cycles` times. Some states end before the victim has
 * noticed.
 */
export function churn(cycles: number, random: Random): Fault {
  const states = faults.filter(({ isSickState }) => isSickState);
  return {
    name: "churn",
    title: "Members move in and out of the sick states",
    diskBytes: diskBytes + cycles * diskBytesPerCycle,
    async apply(site) {
      const { cluster } = site;
      for (let cycle = 0; cycle < cycles; cycle++) {
        for (const state of states) {
          const victim = state.hitsLeader ? await cluster.waitForLeader() : random.pick(cluster.members);
          const durationMs = random.pick([1_000, 2_000, 3_000, 4_000, 6_000, 8_000]);
          await state.apply({ ...site, victim }, () => sleep(durationMs));
          await victim.ready();
          await sleep(1_000);
        }
      }
    },
  };
}

/** Rejects unless porcupine accepts each client's history, and rejects it with an injected double apply. */
export async function assertExactlyOnce({ library, records, counts }: LibraryResult): Promise<void> {
  const histories = records.map(registerHistory);
  assert.deepEqual(
    await distinctVerdicts(histories),
    ["Ok"],
    `porcupine does not accept the history of ${library.name}, which has ${counts.duplicates} duplicates`,
  );
  assert.equal(counts.duplicates, 0, `${library.name} has duplicate writes or events`);

  // A client whose puts have all failed has read no version that could be wrong.
  const injected = histories.filter((history) => history.some(seenBy)).map(withDoubleApply);
  assert.deepEqual(
    await distinctVerdicts(injected),
    ["Illegal"],
    "an injected double apply was not detected",
  );
}

async function distinctVerdicts(histories: readonly RegisterCall[][]): Promise<string[]> {
  return [...new Set(await verdictsOn(histories.map((history) => JSON.stringify(history))))];
}

const seenBy = ({ result }: RegisterCall) => (result?.kind === "get" ? result.seen : undefined);

/**
 * Returns what the reads would have seen if the put of a version halfway through the history had been applied
 * twice.
 */
function withDoubleApply(history: readonly RegisterCall[]): RegisterCall[] {
  const lastVersion = Math.max(...history.map((call) => seenBy(call)?.version ?? 0));

  return history.map((call) => {
    const seen = seenBy(call);
    if (seen === undefined || seen.version < lastVersion / 2) return call;
    return { ...call, result: { kind: "get", seen: { ...seen, version: seen.version + 1 } } };
  });
}
