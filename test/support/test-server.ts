/** A complete server without sockets or files, running on a fake clock. */

import { create, toBinary } from "@bufbuild/protobuf";
import type { Backend } from "../../src/backend/backend.ts";
import { MemoryBackend } from "../../src/backend/memory/memory-backend.ts";
import type { PutRequest, PutResponse } from "../../src/codec/kv.ts";
import type { LeaseGrantRequest } from "../../src/codec/lease.ts";
import { encodeLeaseGrantRequest, encodeLeaseId } from "../../src/codec/lease.ts";
import { PutRequestSchema } from "../../src/gen/etcdserverpb/rpc_pb.ts";
import type { LeaseId, RaftIndex, Term } from "../../src/lib/ids.ts";
import { Metrics } from "../../src/lib/metrics.ts";
import { FakeClock, settle } from "../../src/lib/testing/fake-clock.ts";
import { silentLogger } from "../../src/lib/testing/silent-logger.ts";
import { createServerMetrics } from "../../src/metrics/server-metrics.ts";
import { type BootstrapOptions, bootstrap } from "../../src/replication/raft/bootstrap.ts";
import type { ClusterFinder } from "../../src/replication/raft/join-cluster.ts";
import { requestKinds } from "../../src/requests/all-kinds.ts";
import type { ProposedRequest } from "../../src/requests/request-kind.ts";
import type { EtcdServer, EtcdServerSettings } from "../../src/server/etcd-server.ts";
import { noPeers } from "../../src/server/peers.ts";
import { MemorySlots } from "../../src/state/snapshot/store-slots.ts";
import { MemoryWal } from "../../src/wal/memory-wal.ts";
import type { Wal } from "../../src/wal/wal.ts";

export interface TestServer {
  readonly server: EtcdServer;
  readonly clock: FakeClock;
  readonly fatal: Error[];
  /** Runs all pending work without advancing the clock. */
  run(): Promise<void>;
  /** Advances the clock by `ms`, running pending work along the way. */
  pass(ms: number): Promise<void>;
  /** Proposes a request and waits for its result. */
  propose<T>(kind: ProposedRequest["kind"], bytes: Uint8Array, request: unknown): Promise<T>;
  put(key: string, value: string, lease?: LeaseId): Promise<PutResponse>;
  grant(id: bigint, ttlSeconds: number): Promise<LeaseGrantRequest>;
  revoke(id: bigint): Promise<void>;
  keepAlive(id: bigint): Promise<number>;
  get(key: string): string | undefined;
}

const unreachable = () =>
  Promise.reject(new Error("could not retrieve cluster information from the given URLs"));

/** A finder for a server without peers. */
const noFinder: ClusterFinder = {
  cluster: unreachable,
  versions: unreachable,
  difference: async (a, b) => (a.join() === b.join() ? undefined : "other URLs"),
};

const bytesOf = (text: string) => new TextEncoder().encode(text);

export const testSettings: EtcdServerSettings = {
  name: "a",
  advertiseClientUrls: ["http://a:2379"],
  tickMs: 100,
  electionTicks: 10,
  snapshotCount: 100,
  maxWals: 5,
  maxRequestBytes: 1_572_864,
  maxTxnOps: 128,
  quotaBackendBytes: 0,
  storeLimits: { generationBytes: 1000, generationDelayMs: 50, overlayBytesMax: 10_000 },
  logBytesMax: 1_000_000,
  cacheBytes: 10_000,
  rowCacheBytes: 50_000,
  strictReconfigCheck: true,
  initialElectionTickAdvance: true,
  warningApplyDurationMs: 100,
  watchProgressIntervalMs: 600_000,
};

/** Returns an `openWal` function that presents `wal` as newly created. */
export function newWal(wal: Wal): BootstrapOptions["openWal"] {
  const empty = { hardState: undefined, snapshot: undefined, entries: [], created: true };
  const contents = { ...empty, lastIndex: 0 as RaftIndex, lastTerm: 0 as Term };
  return async (metadata) => ({ wal, contents: { ...contents, metadata } });
}

export interface TestServerOptions extends Partial<BootstrapOptions> {
  /** The initial backend. Default: an empty in-memory one. */
  readonly backend?: Backend;
  /** Called with the server before it is started. */
  readonly onCreated?: (server: EtcdServer) => void;
}

export async function startTestServer({
  backend,
  onCreated,
  ...options
}: TestServerOptions = {}): Promise<TestServer> {
  const clock = new FakeClock();
  const fatal: Error[] = [];
  let ids = 1n;
  const starting = bootstrap({
    settings: testSettings,
    clock,
    logger: silentLogger,
    metrics: createServerMetrics(new Metrics()),
    stores: new MemorySlots(() => new MemoryBackend({}), backend),
    hasWal: false,
    openWal: newWal(new MemoryWal(clock)),
    initialClusterState: "new",
    initialCluster: async () => new Map([["a", ["http://a:2380"]]]),
    initialClusterToken: "token",
    forceNewCluster: false,
    bootstrapTimeoutMs: 1000,
    finder: noFinder,
    connect: () => noPeers,
    maxLearners: 1,
    minLeaseTtlSeconds: 2,
    raft: { randomBelow: () => 0 },
    random64: () => ids++,
    onFatal: (error) => fatal.push(error),
    onRemoved: () => fatal.push(new Error("removed")),
    ...options,
  });
  const run = async () => {
    for (let idleRounds = 0; idleRounds < 3; ) {
      await settle();
      // The memory backend needs real event-loop iterations.
      await new Promise((resolve) => setImmediate(resolve));
      if (clock.pendingTurns === 0) idleRounds++;
      else {
        idleRounds = 0;
        clock.turn();
      }
    }
  };
  // The promise is awaited below. Avoid an unhandled rejection until then.
  starting.catch(() => {});
  await run();
  const server = await starting;
  onCreated?.(server);
  const started = server.start();
  await run();
  await started;

  const propose = async <T>(
    kind: ProposedRequest["kind"],
    bytes: Uint8Array,
    request: unknown,
  ): Promise<T> => {
    const result = new Promise<T>((resolve, reject) => {
      server.propose({ kind, bytes, request }, (error, result) =>
        error ? reject(error) : resolve(result as T),
      );
    });
    let isDone = false;
    const markDone = () => {
      isDone = true;
    };
    result.then(markDone, markDone);
    await run();
    for (let turns = 0; !isDone && turns < 100; turns++) await run();
    return result;
  };
  return {
    server,
    clock,
    fatal,
    run,
    async pass(ms) {
      for (let passed = 0; passed < ms; passed += 50) {
        await clock.advance(50);
        await run();
      }
    },
    propose,
    put(key, value, lease = 0n as LeaseId) {
      const request: PutRequest = {
        key: bytesOf(key),
        value: bytesOf(value),
        lease,
        prevKv: true,
        ignoreValue: false,
        ignoreLease: false,
      };
      return propose(
        requestKinds.put,
        toBinary(PutRequestSchema, create(PutRequestSchema, request)),
        request,
      );
    },
    grant(id, ttlSeconds) {
      const request = { id: id as LeaseId, ttlSeconds };
      return propose(requestKinds.leaseGrant, encodeLeaseGrantRequest(request), request);
    },
    revoke: (id) => propose(requestKinds.leaseRevoke, encodeLeaseId(id as LeaseId), id),
    async keepAlive(id) {
      const result = new Promise<number>((resolve, reject) => {
        server.leases.keepAlive(id as LeaseId, (error, ttlSeconds) =>
          error ? reject(error) : resolve(ttlSeconds),
        );
      });
      await run();
      return result;
    },
    get(key) {
      const kv = server.store.get(bytesOf(key));
      return kv && new TextDecoder().decode(kv.value);
    },
  };
}
