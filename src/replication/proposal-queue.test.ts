import assert from "node:assert/strict";
import { it } from "node:test";
import { errors } from "../codec/errors/table.ts";
import type { Entry } from "../codec/raftpb/entry.ts";
import { noBytes } from "../lib/bytes.ts";
import type { MemberId } from "../lib/ids.ts";
import { FakeClock } from "../lib/testing/fake-clock.ts";
import { Proposals } from "../state/apply/proposal.ts";
import { put } from "../state/requests/kv/put.ts";
import type { ProposedRequest } from "../state/requests/request-kind.ts";
import { ProposalQueue } from "./proposal-queue.ts";
import { ProposalWindow } from "./proposal-window.ts";

function setUp(wasPaused = false) {
  const proposals = new Proposals(1n as MemberId, 0n);
  const submitted: Entry[] = [];
  const queue = new ProposalQueue({
    machine: { proposals, admit: (batch) => batch.length },
    clock: new FakeClock(),
    submit: (batch) => submitted.push(...batch) >= 0,
    wasPaused: () => wasPaused,
    onPace() {},
  });
  const request = { kind: put, request: {}, bytes: noBytes } as ProposedRequest;
  return { proposals, submitted, queue, request };
}

it("drops the request of a client that has cancelled it during a pause", () => {
  for (const wasPaused of [false, true]) {
    const { proposals, submitted, queue, request } = setUp(wasPaused);
    const origin = { path: "", peer: { address: "" }, metadata: new Map(), cancelled: true };
    queue.add(proposals.entry({ ...request, origin }, 0, () => {}));
    queue.flush();
    assert.equal(submitted.length, wasPaused ? 0 : 1);
  }
});

it("does not submit a rejected proposal after a lost one was queued in front of it", () => {
  const { proposals, submitted, queue, request } = setUp();
  const lost = proposals.entry(request, 0, () => {});
  const rejected = proposals.entry(request, 0, () => {});

  queue.add(rejected);
  proposals.failEntries([rejected], errors.noConnection);
  queue.requeue([lost]);
  queue.flush();
  assert.deepEqual(submitted, [lost]);
});

it("sizes a leader's window by the current limit", () => {
  const { proposals, request } = setUp();
  const entries = Array.from({ length: 10 }, () => proposals.entry(request, 0, () => {}));
  let entriesMax = 4;
  const window = new ProposalWindow(proposals, () => entriesMax * entries[0]!.data.length);
  window.reset();

  for (const count of [8, 2]) {
    entriesMax = count;
    assert.equal(window.nextBatchLength(entries, 0), count);
  }
});
