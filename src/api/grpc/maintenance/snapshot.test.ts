import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { describe, it } from "node:test";
import { fromBinary } from "@bufbuild/protobuf";
import { testMemory } from "../../../../test/framework/test-server.ts";
import type { EtcdError } from "../../../codec/errors/etcd-error.ts";
import { errors } from "../../../codec/errors/table.ts";
import { type SnapshotResponse, SnapshotResponseSchema } from "../../../codec/gen/etcdserverpb/rpc_pb.ts";
import { concatBytes } from "../../../lib/bytes.ts";
import { silentLogger } from "../../../lib/logger.ts";
import { finish, type Steps } from "../../../lib/steps.ts";
import { FakeClock, settle } from "../../../lib/testing/fake-clock.ts";
import { OpenStreams } from "../../../server/auth/open-streams.ts";
import { HeavyWork } from "../../../server/memory/heavy-work.ts";
import { AuthState } from "../../../state/auth/auth-state.ts";
import type { DatabaseSnapshot, SnapshotReader } from "../../../state/snapshot/database-snapshot.ts";
import type { GrpcCall } from "../../../transport/grpc.ts";
import type { ServiceDependencies } from "../method.ts";
import type { MaintenanceSource } from "../server-view.ts";
import { snapshotMethod } from "./snapshot.ts";

const noDependencies = {} as ServiceDependencies;

/** A call that accepts `capacity` messages before it must be drained. */
class TestCall {
  readonly messages: SnapshotResponse[] = [];
  readonly path = snapshotMethod.path;
  readonly peer = { address: "", secure: false, account: {} };
  cancelled = false;
  ended = false;
  error: EtcdError | undefined;
  capacity: number;
  #onDrain = () => {};
  readonly #onCancel: (() => void)[] = [];

  constructor(capacity = Number.POSITIVE_INFINITY) {
    this.capacity = capacity;
  }

  writeSharedPayload(head: Uint8Array, payload: readonly Uint8Array[]): boolean {
    this.messages.push(fromBinary(SnapshotResponseSchema, concatBytes([head, ...payload])));
    return --this.capacity > 0;
  }

  end(): void {
    this.ended = true;
  }

  fail(error: EtcdError): void {
    this.error ??= error;
  }

  onDrain(callback: () => void): void {
    this.#onDrain = callback;
  }

  onCancel(callback: () => void): void {
    this.#onCancel.push(callback);
  }

  drain(capacity: number): void {
    this.capacity = capacity;
    this.#onDrain();
  }

  cancel(): void {
    this.cancelled = true;
    for (const callback of this.#onCancel) callback();
  }
}

interface TestSource {
  readonly source: MaintenanceSource;
  /** Number of chunks generated. */
  generated: number;
  closed: number;
  reader: SnapshotReader | undefined;
}

const chunkBytes = 1000;

/** A server with a snapshot of `count` chunks that optionally fails at one of them. */
function sourceOf(count: number, failure?: { readonly at: number; readonly error: Error }): TestSource {
  const test = { generated: 0, closed: 0 } as { -readonly [Key in keyof TestSource]: TestSource[Key] };
  function* chunks(): Generator<Uint8Array | undefined, void, undefined> {
    for (let i = 0; i < count; i++) {
      if (failure?.at === i) throw failure.error;
      test.generated++;
      yield undefined;
      yield new Uint8Array(chunkBytes).fill(i);
    }
  }
  const snapshot = {
    totalBytes: count * chunkBytes,
    chunks: chunks(),
    close: () => {
      test.closed++;
    },
  };
  const clock = new FakeClock();
  test.source = {
    status: { versions: { server: "3.7.4", storage: "3.7.0" } },
    logger: silentLogger,
    heavyWork: new HeavyWork(clock, testMemory(96)),
    lessor: { size: 1 },
    auth: { enabled: false, state: new AuthState(), streams: new OpenStreams(new AuthState()) },
    clock,
    maintenance: {
      openSnapshot: async (reader: SnapshotReader) => {
        test.reader = reader;
        return snapshot as unknown as DatabaseSnapshot;
      },
    },
    runSteps<T>(steps: Steps<T>, done: (value: T) => void, failed: (error: EtcdError) => void) {
      try {
        done(finish(steps));
      } catch (error) {
        failed(error as EtcdError);
      }
    },
  } as unknown as MaintenanceSource;
  return test;
}

async function start(test: TestSource, call: TestCall): Promise<void> {
  snapshotMethod
    .handler(test.source, noDependencies)
    .onRequest(call as unknown as GrpcCall, new Uint8Array(0));
  await settle();
}

describe("Maintenance.Snapshot", () => {
  it("sends the file with the remaining byte counts, then its SHA-256", async () => {
    const test = sourceOf(3);
    const call = new TestCall();
    await start(test, call);
    assert.deepEqual(
      call.messages.map(({ remainingBytes, blob, version }) => [remainingBytes, blob.length, version]),
      [
        [2000n, 1000, "3.7.0"],
        [1000n, 1000, "3.7.0"],
        [0n, 1000, "3.7.0"],
        [0n, 32, "3.7.0"],
      ],
    );
    const hash = createHash("sha256");
    for (const { blob } of call.messages.slice(0, 3)) hash.update(blob);
    assert.deepEqual(Buffer.from(call.messages[3]!.blob), hash.digest());
    assert.equal(call.ended, true);
    assert.equal(test.closed, 1);
  });

  it("generates chunks only as fast as the client reads them", async () => {
    const test = sourceOf(10);
    const call = new TestCall(2);
    await start(test, call);
    assert.equal(test.generated, 2);
    call.drain(3);
    assert.equal(test.generated, 5);
    assert.equal(call.ended, false);
    call.drain(100);
    assert.equal(call.messages.length, 11);
    assert.equal(call.ended, true);
    // A drain after completion has no effect.
    call.drain(100);
    assert.equal(call.messages.length, 11);
  });

  it("closes the snapshot when the client cancels", async () => {
    const test = sourceOf(10);
    const call = new TestCall(2);
    await start(test, call);
    call.cancel();
    assert.equal(test.closed, 1);
    assert.equal(test.reader?.isCancelled(), true);
  });

  it("sends as many at once as fit into memory, and the next when one has ended", async () => {
    const { source } = sourceOf(1000);
    const handler = snapshotMethod.handler(source, noDependencies);
    const calls = Array.from({ length: 6 }, () => new TestCall(1));
    const started = async () => {
      await settle();
      (source.clock as FakeClock).runIteration();
      await settle();
      return calls.map(({ messages }) => messages.length > 0);
    };

    for (const call of calls) handler.onRequest(call as unknown as GrpcCall, new Uint8Array(0));
    assert.deepEqual(await started(), [true, true, true, false, false, false]);

    calls[3]!.cancel();
    calls[0]!.cancel();
    assert.deepEqual(await started(), [true, true, true, false, true, false]);

    calls[1]!.drain(Number.POSITIVE_INFINITY);
    assert.deepEqual(await started(), [true, true, true, false, true, true]);
  });

  it("starts the next when a client has stopped reading", async () => {
    const { source } = sourceOf(1000);
    const handler = snapshotMethod.handler(source, noDependencies);
    const calls = Array.from({ length: 4 }, () => new TestCall(1));
    for (const call of calls) handler.onRequest(call as unknown as GrpcCall, new Uint8Array(0));
    const lastHasStartedAfter = async (ms: number) => {
      await new Promise((resolve) => setImmediate(resolve));
      await (source.clock as FakeClock).advance(ms);
      await new Promise((resolve) => setImmediate(resolve));
      return calls[3]!.messages.length > 0;
    };

    assert.equal(await lastHasStartedAfter(4_900), false);
    assert.equal(await lastHasStartedAfter(200), true);
  });

  it("fails when reading the snapshot fails", async () => {
    const test = sourceOf(10, { at: 4, error: errors.corrupt() });
    const call = new TestCall();
    await start(test, call);
    assert.equal(call.messages.length, 4);
    assert.equal(call.error?.message, errors.corrupt.text);
    assert.equal(call.ended, false);
    assert.equal(test.closed, 1);
  });

  it("fails when the snapshot is aborted or cannot be opened", async () => {
    const test = sourceOf(10);
    const call = new TestCall(2);
    await start(test, call);
    test.reader?.onAborted(errors.timeout());
    assert.equal(call.error?.message, errors.timeout.text);

    const rejected = new TestCall();
    const never = sourceOf(1);
    const source = {
      ...never.source,
      maintenance: { openSnapshot: async () => Promise.reject(errors.tooManyRequests()) },
    } as unknown as MaintenanceSource;
    snapshotMethod
      .handler(source as MaintenanceSource, noDependencies)
      .onRequest(rejected as unknown as GrpcCall, new Uint8Array(0));
    await new Promise((resolve) => setImmediate(resolve));
    assert.equal(rejected.error?.message, errors.tooManyRequests.text);
  });
});
