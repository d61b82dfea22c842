import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { silentLogger } from "../../lib/logger.ts";
import { FakeClock, settle } from "../../lib/testing/fake-clock.ts";
import { SystemdService } from "./systemd-service.ts";

const pid = 7;
const watchdog = { WATCHDOG_USEC: "60000000" };
const readyTimeout = { ETCLITE_READY_TIMEOUT: "20s" };

function open(env: Record<string, string>) {
  const clock = new FakeClock();
  const socket = { isFull: false, messages: [] as string[] };
  const send = async (message: string) => {
    if (socket.isFull) throw new Error("the queue is full");
    socket.messages.push(message);
  };
  const service = new SystemdService({ env, pid, clock, send, logger: silentLogger });

  /** Resolves with the lines that systemd has received since the last call. */
  const linesAfter = async (seconds: number): Promise<string[]> => {
    await settle();
    for (let second = 0; second < seconds; second++) {
      clock.advance(1000);
      await settle();
    }
    return socket.messages.splice(0).flatMap((message) => message.split("\n"));
  };
  return { service, socket, clock, linesAfter };
}

const count = (lines: readonly string[], prefix: string) =>
  lines.filter((line) => line.startsWith(prefix)).length;

describe("SystemdService", () => {
  it("is ready only when it serves, and leaves the start timeout alone, in a unit written for etcd", async () => {
    const { service, clock, linesAfter } = open({});
    service.waiting("waiting for a quorum");
    const waiting = await linesAfter(100);
    assert.deepEqual([...new Set(waiting)], ["STATUS=starting", "STATUS=waiting for a quorum"]);

    service.serving();
    assert.ok((await linesAfter(1)).includes("READY=1"));
    assert.equal(clock.pendingTimers, 0);
  });

  it("is ready after the unit's timeout, and still reports what it waits for", async () => {
    const { service, linesAfter } = open(readyTimeout);
    service.waiting("waiting for a quorum");
    assert.equal(count(await linesAfter(19), "READY=1"), 0);
    assert.deepEqual(await linesAfter(1), ["STATUS=waiting for a quorum", "READY=1"]);
  });

  it("does not count work on this host as waiting, and extends the start timeout for it", async () => {
    for (const env of [{}, readyTimeout]) {
      const { service, linesAfter } = open(env);
      await linesAfter(0);
      const lines = await service.working("converting", () => linesAfter(100));
      assert.deepEqual([...new Set(lines)], ["STATUS=converting", "EXTEND_TIMEOUT_USEC=90000000"]);
      assert.equal(count(await linesAfter(19), "READY=1"), 0);
    }
  });

  it("is ready at once when it halts", async () => {
    const { service, linesAfter } = open({});
    service.halted("halted");
    assert.deepEqual((await linesAfter(0)).slice(-2), ["STATUS=halted", "READY=1"]);
  });

  it("notifies the watchdog in every state, and four times per period when idle", async () => {
    const { service, linesAfter } = open({ ...watchdog, WATCHDOG_PID: `${pid}` });
    const changes = [
      () => service.waiting("waiting"),
      () => service.halted("halted"),
      () => service.serving(),
    ];
    for (const change of [...changes, () => service.stopping()]) {
      change();
      await linesAfter(1);
      assert.ok(count(await linesAfter(15), "WATCHDOG=1") > 0);
    }
    assert.equal(count(await linesAfter(60), "WATCHDOG=1"), 4);
  });

  it("ignores the watchdog of another process, and invalid values", async () => {
    const envs = [
      { ...watchdog, WATCHDOG_PID: "8" },
      { WATCHDOG_USEC: "0" },
      { ETCLITE_READY_TIMEOUT: "soon" },
    ];
    for (const env of envs)
      assert.deepEqual([...new Set(await open(env).linesAfter(30))], ["STATUS=starting"]);
  });

  it("repeats a notification that systemd has not received", async () => {
    const { service, socket, linesAfter } = open({});
    await linesAfter(0);
    socket.isFull = true;
    service.serving();
    await linesAfter(5);

    socket.isFull = false;
    assert.deepEqual(await linesAfter(1), ["STATUS=serving", "READY=1"]);
  });

  it("keeps a text with a line break from becoming an assignment", async () => {
    const { service, linesAfter } = open({});
    service.waiting("waiting for /a\nREADY=1");
    assert.equal(count(await linesAfter(0), "READY=1"), 0);
  });
});
