import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { createMessage, MessageType } from "../../codec/raftpb/message.ts";
import type { RaftIndex } from "../../lib/ids.ts";
import { Cluster } from "../../raft/testing/cluster.ts";
import { LogTrimmer, type LogTrimmerOptions } from "./log-trimmer.ts";

/** A follower that has applied 100 entries. No snapshot record is ever due. */
function setUp({ keepEntries = 10, entryBytes = 10, freeBytes = 1e10 } = {}) {
  const cluster = new Cluster({ size: 3, config: { keepEntries } });
  cluster.elect(1);
  for (let count = 0; count < 100; count++) cluster.member(1).propose("x".repeat(entryBytes));
  cluster.advance(1);
  const node = cluster.node(2);
  const position = { appliedIndex: 0 };
  const trimmer = new LogTrimmer({
    node,
    backend: { durable: position, position },
    wal: { sizeBytes: 0, openCursor() {} },
    diskSpace: { freeBytes: { wal: freeBytes }, isFull: false },
    settings: { maxWals: 5, snapshotCount: 10_000, logBytesMax: 1_000_000 },
  } as unknown as LogTrimmerOptions);
  return { cluster, node, trimmer };
}

describe("a write to the backend", () => {
  it("leaves only the retained entries in memory", () => {
    const { node, trimmer } = setUp();
    trimmer.written(node.appliedIndex);
    assert.equal(node.status().firstIndex, node.lastIndex - 9);
  });

  it("leaves only a short tail in memory if the WAL holds the retained entries", () => {
    const { node, trimmer } = setUp({ keepEntries: 5000, entryBytes: 10_000 });
    trimmer.written(node.appliedIndex);
    assert.equal(node.status().firstIndex, node.lastIndex - 12);
    assert.equal(node.oldestNeededIndex, 0);
  });

  it("leaves the retained entries in memory if the disk is too small for them", () => {
    const { node, trimmer } = setUp({ keepEntries: 5000, entryBytes: 10_000, freeBytes: 1e8 });
    const { firstIndex } = node.status();
    trimmer.written(node.appliedIndex);
    assert.equal(node.status().firstIndex, firstIndex);
  });

  it("may be ahead of Raft, which learns of no applied entries during shutdown", () => {
    const { node, trimmer } = setUp();
    const { firstIndex } = node.status();
    trimmer.written((node.appliedIndex + 1) as RaftIndex);
    assert.equal(node.status().firstIndex, firstIndex);
  });

  it("may complete after a leader's snapshot has replaced the log", async () => {
    const { cluster, node, trimmer } = setUp();
    const metadata = { index: 500 as RaftIndex, term: node.term, confState: cluster.confState };
    const [from, to] = [cluster.member(1).id, cluster.member(2).id];
    const snapshot = { metadata, data: new Uint8Array() };
    await trimmer.hold();
    node.step(createMessage({ type: MessageType.snap, from, to, term: node.term, snapshot }));
    trimmer.written(node.appliedIndex);
    assert.equal(node.status().firstIndex, 501);
  });
});
