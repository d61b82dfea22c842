import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { startTestServer } from "../../../test/framework/test-server.ts";
import type { MemberId, RaftIndex, Revision, Term } from "../../lib/ids.ts";
import { finish } from "../../lib/steps.ts";
import { LagProbe } from "./lag-probe.ts";

const tickMs = 100;

/** A member whose ReadIndex probes are completed by the test. */
function setUp() {
  let nowMs = 1_000_000;
  const probes: Uint8Array[] = [];
  let waiting: { index: number; run: () => void }[] = [];
  const node = {
    id: 7n as MemberId,
    term: 3 as Term,
    commitIndex: 10 as RaftIndex,
    hasLeaderContact: true,
    readIndex: (context: Uint8Array) => {
      probes.push(context);
      return undefined;
    },
  };
  let applied = 10;
  const machine = {
    proposals: { count: 0 },
    whenApplied: (index: number, run: () => void) => {
      if (applied >= index) run();
      else waiting.push({ index, run });
    },
  };
  const lagProbe = new LagProbe({ node, machine, clock: { wallMs: () => nowMs } });
  return {
    node,
    machine,
    lagProbe,
    probes,
    /** Advances time without ticks, as if the process were suspended. */
    suspend: (ms: number) => {
      nowMs += ms;
    },
    pass: (ms: number) => {
      for (const endMs = nowMs + ms; nowMs < endMs;) {
        nowMs += tickMs;
        lagProbe.tick();
      }
    },
    respond: (index: number) => lagProbe.handleReadState(index as RaftIndex, probes.at(-1)!),
    apply: (index: number) => {
      applied = index;
      node.commitIndex = index as RaftIndex;
      for (const waiter of waiting) if (waiter.index <= index) waiter.run();
      waiting = waiting.filter((waiter) => waiter.index > index);
    },
  };
}

/** A member that has just caught up. */
function caughtUp() {
  const fixture = setUp();
  fixture.pass(tickMs);
  fixture.respond(10);
  assert.equal(fixture.lagProbe.isBehind(), false);
  return fixture;
}

describe("LagProbe", () => {
  it("considers a newly started member behind until it has caught up", () => {
    const { lagProbe, pass, respond, apply } = setUp();
    assert.equal(lagProbe.isBehind(), true);
    pass(tickMs);
    respond(12);
    assert.equal(lagProbe.isBehind(), true);
    apply(11);
    assert.equal(lagProbe.isBehind(), true);
    apply(12);
    assert.equal(lagProbe.isBehind(), false);
  });

  it("falls behind if the leader sends heartbeats but does not receive its proposals", () => {
    const { lagProbe, machine, pass } = caughtUp();
    machine.proposals.count = 1;
    pass(8_000);
    assert.equal(lagProbe.lagMs, 8_000);
  });

  it("sends no probes while there are no writes and the leader is in contact", () => {
    const { lagProbe, probes, pass } = caughtUp();
    pass(60_000);
    assert.equal(probes.length, 1);
    assert.equal(lagProbe.isBehind(), false);
  });

  it("detects that the process was suspended", () => {
    const { lagProbe, pass, respond, suspend } = caughtUp();
    suspend(3_000);
    assert.equal(lagProbe.isBehind(), true);
    pass(tickMs);
    assert.equal(lagProbe.isBehind(), true);
    respond(10);
    assert.equal(lagProbe.isBehind(), false);
  });

  it("detects lost contact with the leader and a change of term", () => {
    const partitioned = caughtUp();
    partitioned.node.hasLeaderContact = false;
    partitioned.pass(1_500);
    partitioned.node.hasLeaderContact = true;
    partitioned.pass(tickMs);
    assert.equal(partitioned.lagProbe.isBehind(), true);

    const elected = caughtUp();
    elected.node.term = 4 as Term;
    assert.equal(elected.lagProbe.isBehind(), true);
  });

  it("detects that committed entries are applied late", () => {
    const { lagProbe, pass, respond, apply } = caughtUp();
    apply(11);
    pass(600);
    respond(500);
    assert.equal(lagProbe.isBehind(), false);
    pass(1_500);
    assert.equal(lagProbe.isBehind(), true);
    apply(500);
    assert.equal(lagProbe.isBehind(), true);
  });

  it("ignores ReadIndex responses that are not for its probes", () => {
    const { lagProbe } = setUp();
    assert.equal(lagProbe.handleReadState(10 as RaftIndex, new Uint8Array(8)), false);
    assert.equal(lagProbe.handleReadState(10 as RaftIndex, new Uint8Array(16)), false);
  });

  it("flags revision times as uncertain", async () => {
    const { server, clock, put, pass } = await startTestServer();
    const isUncertain = async () => {
      await put("k", "v");
      return finish(server.machine.storage.times.of([server.store.revision as Revision]))[0]!.isUncertain;
    };
    await pass(1_000);
    assert.equal(await isUncertain(), false);
    for (let i = 0; i < 3; i++) {
      await pass(1_500);
      assert.equal(await isUncertain(), false);
    }
    clock.pause(5_000);
    assert.equal(await isUncertain(), true);
    await pass(1_500);
    assert.equal(await isUncertain(), false);
  });
});
