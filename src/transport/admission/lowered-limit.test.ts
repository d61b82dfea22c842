/** A lowered limit applies to new work, and ends none that was admitted. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { FakeClock } from "../../lib/testing/fake-clock.ts";
import { noConnection } from "../testing/no-connection.ts";
import { RequestAccount, RequestBudget } from "./request-budget.ts";
import { ServerSendBudget } from "./send-budget.ts";

const MiB = 1024 * 1024;

describe("a lowered limit", () => {
  it("closes no connection for the requests that it held before", () => {
    const clock = new FakeClock();
    let limitBytes = 100 * MiB;
    const account = new RequestAccount(new RequestBudget(() => limitBytes, clock), noConnection);
    account.charge(10 * MiB);
    assert.ok(account.mayHold(MiB));

    limitBytes = MiB;
    account.charge(1);
    clock.runIteration();
    assert.ok(!account.isClosed);
    assert.ok(!account.mayHold(MiB));

    account.charge(-10 * MiB);
    account.charge(2 * MiB);
    clock.runIteration();
    assert.ok(account.isClosed, "later requests have the new limit");
  });

  it("aborts no response that was queued before", async () => {
    const clock = new FakeClock();
    let limitBytes = 100 * MiB;
    let aborts = 0;
    const server = new ServerSendBudget(clock, { serverBytes: () => limitBytes });
    const budgets = [1, 2, 3].map(() => server.open({ ...noConnection, abortUnread: () => void aborts++ }));
    const changeAndStall = async (bytes: number) => {
      for (const budget of budgets) budget.changePending(bytes);
      await clock.advance(2 * server.limits.stallTimeoutMs);
      clock.runIteration();
    };
    await changeAndStall(10 * MiB);

    limitBytes = MiB;
    await changeAndStall(1);
    assert.equal(aborts, 0);
    assert.ok(!server.isAboveCeiling("replay"), "other watchers do not wait for those responses");

    await changeAndStall(-10 * MiB);
    await changeAndStall(10 * MiB);
    assert.ok(aborts > 0, "later responses have the new limit");
  });
});
