import assert from "node:assert/strict";
import { it } from "node:test";
import { type Message, MessageType } from "../../../codec/raftpb/message.ts";
import type { MemberId } from "../../../lib/ids.ts";
import { FakeClock, settle } from "../../../lib/testing/fake-clock.ts";
import { silentLogger } from "../../../lib/testing/silent-logger.ts";
import { SnapshotSender } from "./send-snapshot.ts";

it("backs off exponentially when snapshots to a member keep failing", async () => {
  const clock = new FakeClock();
  const failedAtMs: number[] = [];
  const message = { type: MessageType.snap, to: 2n as MemberId } as Message;
  const sender = new SnapshotSender({
    clock,
    logger: silentLogger,
    open: () => Promise.reject(new Error("no space left")),
    storeBytes: () => 0,
    peers: { sendSnapshot: () => {} },
    // Raft requests the next attempt as soon as a failure is reported.
    report: () => {
      failedAtMs.push(clock.monotonicMs());
      sender.send(message);
    },
  });
  sender.send(message);
  await settle();
  await clock.advance(100_000);
  assert.deepEqual(failedAtMs, [0, 1_000, 3_000, 7_000, 15_000, 31_000, 61_000, 91_000]);
});
