import assert from "node:assert/strict";
import { it } from "node:test";
import { FakeClock } from "../../lib/testing/fake-clock.ts";
import type { GrpcCall } from "../grpc.ts";
import { noConnection } from "../testing/no-connection.ts";
import { runRead, runUnaryRead, type StepRunner } from "./backpressure.ts";
import type { ConnectionSendBudget } from "./connection-send-budget.ts";
import { ReadReservation } from "./read-reservation.ts";
import { ServerSendBudget } from "./send-budget.ts";

const heavyWork: StepRunner["heavyWork"] = {
  read: (_call, steps) => steps,
  restartableRead: (_call, start) => start(),
};

/** A server that defers all steps to a later event-loop iteration, as a busy one does. */
function busyServer() {
  const jobs: (() => void)[] = [];
  const server: StepRunner = {
    heavyWork,
    runSteps: (steps, done, _failed, _isCancelled, reservation) => {
      jobs.push(function run() {
        if (reservation?.canProceed() === false) return reservation.wait(() => jobs.push(run));
        let step = steps.next();
        while (!step.done) step = steps.next();
        done(step.value);
      });
    },
  };
  const runAll = () => {
    for (let job = jobs.shift(); job !== undefined; job = jobs.shift()) job();
  };
  return { server, runAll };
}

/** A call that adds its cancellation listeners to `listeners`. */
function callOn(sendBudget: ConnectionSendBudget, listeners: (() => void)[] = []): GrpcCall {
  const onCancel = (listener: () => void) => listeners.push(listener);
  return { peer: { sendBudget }, cancelled: false, onCancel } as unknown as GrpcCall;
}

function* oneStep(): Generator<undefined, string, undefined> {
  yield undefined;
  return "small";
}

it("completes a small read while larger ones wait, even across event-loop iterations", () => {
  const budget = new ServerSendBudget(new FakeClock(), { connectionBytes: 100, serverBytes: 1000 }).open(
    noConnection,
  );
  budget.addLarge({ pendingBytes: 200 });
  budget.changePending(260);
  assert.deepEqual([budget.readMustWait, budget.callMustWait], [true, false]);
  const call = callOn(budget);
  const { server, runAll } = busyServer();
  const failed = assert.fail;
  const responses: string[] = [];
  runUnaryRead(server, {
    call,
    requestBytes: 1,
    steps: oneStep,
    done: (_value, reservation) => {
      // A transaction does the same: it is encoded after it is read.
      runRead(server, {
        call,
        reservation,
        steps: oneStep(),
        done: (value) => void responses.push(value),
        failed,
      });
      return true;
    },
    failed,
  });
  runAll();
  assert.deepEqual(responses, ["small"]);
  assert.equal(budget.waitingCalls, 0);
});

it("pauses a read at its threshold within its first time slice, and releases it when the call is cancelled", () => {
  const [batchBytes, connectionBytes] = [128 * 1024, 2048 * 1024];
  const budget = new ServerSendBudget(new FakeClock(), { connectionBytes }).open(noConnection);
  budget.addLarge({ pendingBytes: connectionBytes });
  budget.changePending(connectionBytes);
  const listeners: (() => void)[] = [];
  const call = callOn(budget, listeners);
  // On a fast enough host, the whole read fits into one slice.
  const server: StepRunner = {
    heavyWork,
    runSteps: (steps, done, _failed, _isCancelled, reservation) => {
      while (reservation!.canProceed()) {
        const step = steps.next();
        if (step.done) return done(step.value);
      }
      reservation!.wait(() => {});
    },
  };
  runUnaryRead(server, {
    call,
    requestBytes: 1,
    *steps(reservation) {
      while (reservation.bytes < connectionBytes) yield void reservation.add(batchBytes);
    },
    done: (_value, { bytes }) => budget.changePending(bytes),
    failed: assert.fail,
  });
  assert.deepEqual([budget.waitingCalls, budget.callMustWait], [1, false]);
  for (const listener of listeners) listener();
  assert.deepEqual([budget.waitingCalls, budget.heldBytes], [0, connectionBytes]);
});

it("holds small reads to the limit when they run later than they were admitted", () => {
  const [responseBytes, connectionBytes] = [50_000, 1_000_000];
  const budget = new ServerSendBudget(new FakeClock(), { connectionBytes }).open(noConnection);
  budget.changePending(0.6 * connectionBytes);
  const call = callOn(budget);
  const { server, runAll } = busyServer();
  const done = () => budget.changePending(responseBytes);
  for (let count = 0; count < 100; count++)
    runUnaryRead(server, { call, requestBytes: 1, steps: oneStep, done, failed: assert.fail });
  runAll();
  assert.ok(budget.pendingBytes <= connectionBytes + responseBytes, `${budget.pendingBytes} bytes`);
});

it("does not let every connection add a read of 50 kB to a server that is above its limit", () => {
  const budgets = new ServerSendBudget(new FakeClock(), { serverBytes: 1_000_000 });
  budgets.open(noConnection).changePending(2_000_000);
  const { server, runAll } = busyServer();

  for (let count = 0; count < 100; count++) {
    const budget = budgets.open(noConnection);
    runUnaryRead(server, {
      call: callOn(budget),
      requestBytes: 1,
      *steps(reservation) {
        yield void reservation.add(50_000);
      },
      done: (_value, { bytes }) => budget.changePending(bytes),
      failed: assert.fail,
    });
  }
  runAll();
  assert.equal(budgets.pendingBytes, 2_000_000);
});

it("does not start a streaming read if the budget ran out after its call was admitted", () => {
  const budget = new ServerSendBudget(new FakeClock(), { connectionBytes: 100 }).open(noConnection);
  budget.changePending(200);
  const call = callOn(budget);
  const reservation = new ReadReservation(call, 1);
  const mayStart: boolean[] = [];
  const server: StepRunner = { heavyWork, runSteps: () => void mayStart.push(reservation.canProceed()) };
  runRead(server, { call, reservation, steps: oneStep(), done: assert.fail, failed: assert.fail });
  assert.deepEqual(mayStart, [false]);
});
