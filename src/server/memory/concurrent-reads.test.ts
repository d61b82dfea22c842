import assert from "node:assert/strict";
import { it } from "node:test";
import { FakeClock, settle } from "../../lib/testing/fake-clock.ts";
import { Prng } from "../../lib/testing/prng.ts";
import { randomSeed } from "../../lib/testing/random-seed.ts";
import { CooperativeScheduler } from "../../state/cooperative-scheduler.ts";
import { runUnaryRead } from "../../transport/admission/backpressure.ts";
import { ServerSendBudget } from "../../transport/admission/send-budget.ts";
import { noConnection } from "../../transport/testing/no-connection.ts";
import { HeavyWork } from "./heavy-work.ts";

const MiB = 1024 * 1024;
const stepBytes = 1.5 * MiB;

/**
 * Runs ten large reads within the send budget and the ceiling of a member of 128 MiB, of which 60 are state.
 */
async function readAtOnce(random: Prng) {
  const clock = new FakeClock();
  const budget = new ServerSendBudget(clock, { connectionBytes: 2 * MiB, serverBytes: 4 * MiB });
  const connections = Array.from({ length: 1 + random.below(10) }, () => budget.open(noConnection));
  let heldBytes = 0;
  const usedBytes = () => 60 * MiB + heldBytes + budget.pendingBytes;
  const gauge = { usedBytes, liveBytes: usedBytes, collect() {} };
  const heavyWork = new HeavyWork(clock, { limitBytes: 128 * MiB, systemBytes: 128 * MiB, gauge });
  const scheduler = new CooperativeScheduler(clock);
  const server = { heavyWork, runSteps: scheduler.run.bind(scheduler) };

  const result = { outcomes: [] as string[], peakBytes: 0 };
  for (let count = 0; count < 10; count++) {
    const sendBudget = connections[random.below(connections.length)]!;
    const responseBytes = random.chance(0.7) ? 30 * stepBytes : (1 + random.below(30)) * stepBytes;
    // The request budget admits three of the largest requests.
    const requestBytes = count < 3 && random.chance(0.7) ? stepBytes : 10;
    heldBytes += requestBytes;
    runUnaryRead(server, {
      call: { path: "read", peer: { sendBudget }, cancelled: false, onCancel() {} },
      requestBytes,
      *steps(reservation) {
        let bytes = 0;
        try {
          while (bytes < responseBytes) {
            bytes += stepBytes;
            heldBytes += stepBytes;
            reservation.add(stepBytes);
            result.peakBytes = Math.max(result.peakBytes, usedBytes());
            clock.pause(1);
            yield;
          }
          return bytes;
        } finally {
          heldBytes -= bytes;
        }
      },
      done(bytes) {
        heldBytes -= requestBytes;
        sendBudget.changePending(bytes);
        result.outcomes.push(bytes === responseBytes ? "served" : "incomplete");
      },
      failed: (error) => result.outcomes.push(error.message),
    });
  }

  while (result.outcomes.length < 10 && clock.monotonicMs() < 60_000) {
    for (const connection of connections) connection.changePending(-Math.min(MiB, connection.pendingBytes));
    clock.runIteration();
    await settle();
    await clock.advance(5);
  }
  return result;
}

it("large reads that fit only one at a time are all served, within the limit", async () => {
  const seed = randomSeed();
  const random = new Prng(seed);
  for (let trial = 0; trial < 10; trial++) {
    const { outcomes, peakBytes } = await readAtOnce(random);
    assert.deepEqual(outcomes, Array(10).fill("served"), `seed ${seed}`);
    assert.ok(peakBytes < 124 * MiB, `seed ${seed}: ${peakBytes / MiB} MiB`);
  }
});
