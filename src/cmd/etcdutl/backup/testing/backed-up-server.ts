/**
 * An in-memory test server that writes its committed entries and snapshots to a backup, and records its state
 * at each recovery point.
 */

import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { newWal, startTestServer, type TestServer } from "../../../../../test/framework/test-server.ts";
import { EntriesWriter } from "../../../../backup/entries-file.ts";
import { formatName, type RecoveryPoint, timelineId } from "../../../../backup/names.ts";
import { MemoryTarget } from "../../../../backup/testing/memory-target.ts";
import { encodeKeyValue } from "../../../../codec/key-value.ts";
import { withFullTtl } from "../../../../codec/lease-row.ts";
import { encode } from "../../../../codec/messages.ts";
import type { Entry } from "../../../../codec/raftpb/entry.ts";
import { decodeRangeRequest } from "../../../../codec/range.ts";
import { finish } from "../../../../lib/steps.ts";
import { authBuckets } from "../../../../state/auth/auth-state.ts";
import { leaseBucket } from "../../../../state/lease/lessor.ts";
import type { MvccStore } from "../../../../state/mvcc/store.ts";
import { decodedRange } from "../../../../state/mvcc/testing/decode.ts";
import { alarmBucket } from "../../../../state/requests/alarm/alarms.ts";
import type { ProposedRequest, RequestKind } from "../../../../state/requests/request-kind.ts";
import { restOf } from "../../../../state/snapshot/testing/snapshot-file.ts";
import type { Wal, WalBatch } from "../../../../storage/wal/wal.ts";

/** Records all entries. With a single member, every entry is committed. */
class RecordingWal implements Wal {
  readonly sizeBytes = 0;
  readonly entries: Entry[] = [];

  save({ entries }: WalBatch, done: (error?: Error) => void): void {
    this.entries.push(...entries);
    setImmediate(done);
  }

  release(): void {}

  async close(): Promise<void> {}
}

/** The state that a restore must reproduce. */
export interface State {
  readonly revision: number;
  readonly hash: number;
  readonly compactRevision: number;
  /** The existing keys, as text. */
  readonly keys: string;
  /** The rows of the auth, alarm and lease buckets, as text. */
  readonly rows: string;
}

export function stateOf(store: Pick<MvccStore, "readMeta" | "hashByRevision" | "range">): State {
  const { hash, hashRevision, compactRevision } = finish(store.hashByRevision(0));
  const buckets = [authBuckets.auth, authBuckets.users, authBuckets.roles, alarmBucket, leaseBucket];
  const rows = buckets.flatMap((bucket) =>
    [...finish(store.readMeta(bucket))].map(([key, value]) => {
      const kept = bucket === leaseBucket ? withFullTtl(value) : value;
      return `${bucket} ${Buffer.from(key, "latin1").toString("hex")} ${Buffer.from(kept).toString("hex")}`;
    }),
  );
  const zero = new Uint8Array(1);
  const all = encode("RangeRequest", { key: zero, range_end: zero });
  const { kvs } = finish(decodedRange(store, decodeRangeRequest(all)));
  const keys = kvs.map((kv) => Buffer.from(encodeKeyValue(kv)).toString("latin1")).join("\n");
  return { revision: hashRevision, hash, compactRevision, keys, rows: rows.sort().join("\n") };
}

/** The start time of the backup. Each step adds one second. */
const startMs = Date.UTC(2026, 11, 23, 12);

export class BackedUpServer {
  readonly target = new MemoryTarget();
  /** The state at each second of the backup. */
  readonly states: (State & RecoveryPoint)[] = [];
  readonly #test: TestServer;
  readonly #wal: RecordingWal;
  readonly #timeline = timelineId(startMs, 1);
  #writer = new EntriesWriter();
  #sent = 0;

  private constructor(test: TestServer, wal: RecordingWal) {
    this.#test = test;
    this.#wal = wal;
  }

  static async start(): Promise<BackedUpServer> {
    const wal = new RecordingWal();
    const test = await startTestServer({ openWal: newWal(wal) });
    return new BackedUpServer(test, wal);
  }

  get test(): TestServer {
    return this.#test;
  }

  /** Proposes as root. Returns the error message if the request is rejected. */
  async propose<T>(kind: RequestKind<T, unknown>, bytes: Uint8Array): Promise<string | undefined> {
    const { server } = this.#test;
    const proposal: ProposedRequest = {
      kind,
      request: kind.decode(bytes),
      bytes,
      caller: server.auth.asRoot,
    };
    const end = Promise.withResolvers<string | undefined>();
    server.propose(proposal, (error) => end.resolve(error?.message));
    return this.#end(end.promise);
  }

  /** Advances the test clock until `promise` settles. */
  async #end<T>(promise: Promise<T>): Promise<T> {
    let isDone = false;
    promise.finally(() => {
      isDone = true;
    });
    await this.#test.run();
    while (!isDone) await this.#test.pass(50);
    return promise;
  }

  /** Ends the current second: adds its applied entries and a recovery point to the entries file. */
  second(): RecoveryPoint {
    const { server } = this.#test;
    const index = server.machine.appliedIndex;
    const point = { index, revision: server.store.revision, atMs: startMs + this.states.length * 1000 };
    this.states.push({ ...stateOf(server.store), ...point });
    for (const entry of this.#wal.entries.slice(this.#sent, index)) this.#writer.addEntry(entry);
    if (index > this.#sent) this.#writer.addRecoveryPoint(point);
    this.#sent = index;
    return point;
  }

  async endFile(): Promise<void> {
    if (this.#writer.lastIndex === 0) return;
    const file = this.#writer.finish();
    this.#writer = new EntriesWriter();
    const name = formatName({ kind: "entries", timeline: this.#timeline, ...file });
    await this.target.create(name, file.chunks, file.totalBytes);
  }

  async snapshot(): Promise<void> {
    const { server } = this.#test;
    const snapshot = await this.#end(
      server.maintenance.openSnapshot({ isCancelled: () => false, onAborted: assert.fail }),
    );
    const bytes = restOf(snapshot);
    snapshot.close();
    const hash = createHash("sha256").update(bytes).digest();
    const point = this.second();
    assert.equal(snapshot.position.appliedIndex, point.index);
    const name = formatName({ kind: "snapshot", timeline: this.#timeline, ...point });
    await this.target.create(name, [bytes, hash], bytes.length + hash.length);
  }
}
