import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { startTestServer } from "../../../test/framework/test-server.ts";
import { decodeConfChange } from "../../codec/conf-change-wire.ts";
import { encodeLogMetadata } from "../../codec/log-metadata.ts";
import { EntryType, emptyConfState } from "../../codec/raftpb/entry.ts";
import { type ClusterId, type MemberId, noMember, type RaftIndex, type Term } from "../../lib/ids.ts";
import { finish } from "../../lib/steps.ts";
import { type RecordedLine, recordingLogger } from "../../lib/testing/recording-logger.ts";
import { decodeUtf8 } from "../../lib/utf8.ts";
import { MemoryBackend } from "../../storage/backend/memory/memory-backend.ts";
import { HistoryBuilder } from "../../storage/backend/testing/history-builder.ts";
import type { Wal, WalBatch } from "../../storage/wal/wal.ts";

const localId = 10n as MemberId;
const row = (isLearner: boolean) =>
  `{"id":10,"peerURLs":["http://a:2380"]${isLearner ? ',"isLearner":true' : ""}}`;

/** Starts a single member that was promoted, with the stale row that etcd 3.5.16 leaves. */
async function startPromoted(clusterVersion: string) {
  const maker = new HistoryBuilder().put("a", "1");
  maker.meta("members", "a", row(true));
  maker.meta("cluster", "clusterVersion", clusterVersion);
  maker.meta("meta", "confState", '{"voters":[10],"auto_leave":false}');
  const backend = new MemoryBackend();
  await backend.write(maker.memtable());
  const { appliedIndex: index, appliedTerm: term } = backend.position;
  const batches: WalBatch[] = [];
  const wal: Wal = {
    sizeBytes: 0,
    save(batch, done) {
      batches.push(batch);
      queueMicrotask(() => done());
    },
    release() {},
    close: async () => {},
  };
  const contents = {
    metadata: encodeLogMetadata({ nodeId: localId, clusterId: 7n as ClusterId }),
    hardState: { term, vote: noMember, commit: index },
    snapshot: { index, term, confState: { ...emptyConfState, voters: [localId] } },
    entries: [],
    lastIndex: index as RaftIndex,
    lastTerm: term as Term,
    created: false,
  };
  const lines: RecordedLine[] = [];
  const openLog = async () => ({ wal, contents });
  const logger = recordingLogger(lines);
  const test = await startTestServer({ backend, hasWal: true, openWal: openLog, logger });
  await test.pass(500);
  const changes = () =>
    batches
      .flatMap(({ entries }) => entries)
      .filter(({ type }) => type === EntryType.confChange)
      .map(({ data }) => decodeConfChange(data));
  return { test, lines, changes };
}

describe("a promoted member that is stored as a learner", () => {
  it("serves as a voter, logs the mismatch and corrects its row", async () => {
    const { test, lines, changes } = await startPromoted("3.5.0");
    const { server } = test;
    assert.deepEqual([server.isLearner, server.servesAll], [false, true]);
    assert.deepEqual(
      server.cluster.members().map(({ isLearner }) => isLearner),
      [false],
    );
    const logged = lines.filter(({ message }) => /votes, but is recorded as a learner/.test(message));
    assert.deepEqual(
      logged.map(({ fields }) => fields["member-id"]),
      ["a"],
    );
    const rows = finish(server.store.readMeta("members"));
    assert.doesNotMatch(decodeUtf8(rows.get("a")!), /isLearner/);
    assert.deepEqual(changes(), []);
    assert.deepEqual(test.fatal, []);
  });

  it("is promoted again if 3.7 peers may have the same stale row", async () => {
    const { test, changes } = await startPromoted("3.7.0");
    await test.pass(20_000);
    const [change, ...others] = changes();
    assert.deepEqual(others, []);
    assert.equal(change!.nodeId, localId);
    assert.match(decodeUtf8(change!.context), /"isPromote":true/);
    assert.deepEqual(test.server.cluster.members().length, 1);
    assert.deepEqual(test.fatal, []);
  });
});
