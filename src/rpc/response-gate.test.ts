import assert from "node:assert/strict";
import { it } from "node:test";
import { FakeClock } from "../lib/testing/fake-clock.ts";
import type { GrpcCall } from "../transport/grpc.ts";
import { ServerSendBudget } from "../transport/send-budget.ts";
import { runRead, runUnaryRead } from "./response-gate.ts";
import type { RpcServer } from "./rpc-server.ts";

/** A server that defers all steps to a later event-loop iteration, as a busy one does. */
function busyServer() {
  const jobs: (() => void)[] = [];
  const server: Pick<RpcServer, "runSteps"> = {
    runSteps: (steps, done, _failed, _isCancelled, gate) => {
      jobs.push(function run() {
        if (gate?.isOpen() === false) return gate.wait(() => jobs.push(run));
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

function* oneStep(): Generator<undefined, string, undefined> {
  yield undefined;
  return "small";
}

it("completes a small read while larger ones wait, even across event-loop iterations", () => {
  const budget = new ServerSendBudget(new FakeClock(), { connectionBytes: 100, serverBytes: 1000 }).open();
  budget.addLarge({ pendingBytes: 200 });
  budget.changePending(260);
  assert.deepEqual([budget.isSaturatedForReads, budget.isSaturated], [true, false]);
  const call = { peer: { sendBudget: budget }, cancelled: false, onCancel: () => {} } as unknown as GrpcCall;
  const { server, runAll } = busyServer();
  const failed = assert.fail;
  const responses: string[] = [];
  runUnaryRead(server, {
    call,
    requestBytes: 1,
    steps: oneStep,
    done: (_value, gate) => {
      // A transaction does the same: it is encoded after it is read.
      runRead(server, { call, gate, steps: oneStep(), done: (value) => void responses.push(value), failed });
      return true;
    },
    failed,
  });
  runAll();
  assert.deepEqual(responses, ["small"]);
  assert.equal(budget.waitingCalls, 0);
});
