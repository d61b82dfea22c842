/** Checks that the traces for `npm run suite -- tla` are complete and deterministic. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { InjectedBug } from "../injected-bug.ts";
import { countKinds, type TraceEvent } from "./trace-event.ts";
import { TracedRun } from "./traced-run.ts";

const linesMax = 200;
/** The timeout is generous, for busy hosts. */
const limitMs = 120_000;
/** The rarest event kind occurs in about one trace in twenty. */
const seedsMax = 300;

const expectedKinds = [
  "InitState, restarted",
  "BecomeCandidate",
  "BecomeFollower",
  "BecomeLeader",
  "Replicate",
  "Commit",
  "ChangeConf AddNewServer",
  "ChangeConf AddLearner",
  "ChangeConf RemoveServer",
  "ApplyConfChange",
  "ReceiveAppendEntriesRequest MsgApp of a snapshot",
  "ReceiveAppendEntriesRequest MsgApp that replaces entries",
  "ReceiveAppendEntriesResponse MsgAppResp that rejects",
  "ReceiveRequestVoteResponse MsgVoteResp that rejects",
];

async function traceOf(seed: number): Promise<TraceEvent[]> {
  const run = new TracedRun({ seed, linesMax });
  const { events } = await run.run();
  assert.equal(run.fatal, undefined);
  return events;
}

/** Kills a member just before it overwrites WAL entries, a window that random faults rarely hit. */
const crashesOnOverwrite: InjectedBug = {
  name: "crash before overwriting entries",
  found: /^/,
  faults: ["isolate leader"],
  wrapWal: (wal, member) => {
    const save = wal.save.bind(wal);
    let lastIndex = 0;
    wal.save = (batch, done) => {
      const { entries } = batch;
      if (entries.length > 0 && entries[0]!.index <= lastIndex)
        return queueMicrotask(() => member.crash("kill"));
      lastIndex = entries.at(-1)?.index ?? lastIndex;
      save(batch, done);
    };
    return wal;
  },
};

describe("the trace of a simulated cluster", () => {
  it("is deterministic for a given seed", { timeout: limitMs }, async () => {
    const events = await traceOf(1);
    assert.ok(events.length >= linesMax, `${events.length} lines`);
    assert.deepEqual(await traceOf(1), events);
    assert.notDeepEqual(await traceOf(2), events);
  });

  it("explains every commit index change, even at the end of the trace", {
    timeout: limitMs,
  }, async () => {
    // This trace reaches its limit while a member installs a snapshot.
    const events = await traceOf(667_073_570);
    const before = new Map<string, TraceEvent>();
    for (const event of events) {
      const last = before.get(event.nid);
      before.set(event.nid, event);
      if (last === undefined || event.state.commit <= last.state.commit) continue;
      const isExplained = last.name.startsWith("Receive") || ["Commit", "InitState"].includes(event.name);
      assert.ok(isExplained, `${JSON.stringify(last)}, and then ${JSON.stringify(event)}`);
    }
  });

  it("never has a heartbeat response received before it is sent", { timeout: limitMs }, async () => {
    // With this seed, the response to an earlier, untraced heartbeat arrives while the next one is handled.
    const responses = new Map<string, { held: number; sent: number }>();
    for (const { name, nid, msg } of await traceOf(190_274_910)) {
      const own = responses.get(nid) ?? { held: 0, sent: 0 };
      responses.set(nid, own);
      if (name === "Ready") Object.assign(own, { held: 0, sent: own.sent + own.held });
      else if (name === "ReceiveAppendEntriesRequest" && msg!.type === "MsgHeartbeat") own.held++;
      else if (name === "ReceiveAppendEntriesResponse" && msg!.type === "MsgHeartbeatResp") {
        assert.ok(responses.get(msg!.from)!.sent-- > 0, `${msg!.to} received from ${msg!.from}`);
      }
    }
  });

  it("ends before a restart that restores replaced entries", { timeout: limitMs }, async () => {
    const expected = "a restart with entries that had been replaced in memory only";
    for (let seed = 1; seed <= seedsMax; seed++) {
      const { end } = await new TracedRun({ seed, linesMax: 2 * linesMax, bug: crashesOnOverwrite }).run();
      if (end === expected) return;
    }
    assert.fail(`no trace ended with "${expected}"`);
  });

  it("covers every kind of event across seeds", { timeout: limitMs }, async () => {
    const kinds = new Map<string, number>();
    const missing = () => expectedKinds.filter((kind) => !kinds.has(kind));
    for (let seed = 1; seed <= seedsMax && missing().length > 0; seed++) {
      countKinds(await traceOf(seed), kinds);
    }
    assert.deepEqual(missing(), []);
  });
});
