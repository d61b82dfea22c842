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

it("does not submit a rejected proposal after a lost one was queued in front of it", () => {
  const proposals = new Proposals(1n as MemberId, 0n);
  const submitted: Entry[] = [];
  const queue = new ProposalQueue({
    machine: { proposals, admit: (batch) => batch.length },
    clock: new FakeClock(),
    submit: (batch) => submitted.push(...batch) >= 0,
    onPace() {},
  });
  const request = { kind: put, request: {}, bytes: noBytes } as ProposedRequest;
  const lost = proposals.entry(request, 0, () => {});
  const rejected = proposals.entry(request, 0, () => {});

  queue.add(rejected);
  proposals.failEntries([rejected], errors.noConnection);
  queue.requeue([lost]);
  queue.flush();
  assert.deepEqual(submitted, [lost]);
});
