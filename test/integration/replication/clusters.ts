/** Three servers in one process on a fake clock, on each implementation of `ReplicatedLog`. */
import assert from "node:assert/strict";
import type { Message } from "../../../src/codec/raftpb/message.ts";
import { type MemberId, noMember } from "../../../src/lib/ids.ts";
import { FakeClock } from "../../../src/lib/testing/fake-clock.ts";
import { FaultDisk } from "../../../src/lib/testing/fault-disk.ts";
import { silentLogger } from "../../../src/lib/testing/silent-logger.ts";
import { initialMembers } from "../../../src/replication/initial-members.ts";
import { LogStoreError } from "../../../src/replication/shared-log/log-store.ts";
import type { AuthenticationOptions } from "../../../src/server/auth/authentication.ts";
import type { EtcdServer } from "../../../src/server/etcd-server.ts";
import { noPeers, type Peers } from "../../../src/server/peers.ts";
import { loadRaftServer, type RaftServerOptions } from "../../../src/server/raft-server.ts";
import { openWal } from "../../../src/storage/wal/open.ts";
import { MemoryDatabase } from "../../framework/memory-log-store.ts";
import {
  createServerOnSharedLog,
  driveServer,
  runUntilIdle,
  type TestServer,
  testServerOptions,
  testSettings,
} from "../../framework/test-server.ts";

export interface TestCluster {
  /** The first leader, then the followers. */
  readonly members: readonly [TestServer, TestServer, TestServer];
  /** Advances the clock until `promise` settles. Fails after a simulated minute. */
  until<T>(promise: Promise<T>): Promise<T>;
}

const urlsByName = new Map(["a", "b", "c"].map((name) => [name, [`http://${name}:2380`]]));
const members = initialMembers(urlsByName, "token");

/** The maximum number of bytes that `ReplicatedLog.retain` may hold back. Logs are trimmed every 20 kB. */
export const retainedBytesMax = 300_000;

export interface Conditions {
  readonly authentication?: (clock: FakeClock) => AuthenticationOptions;
  /** The members that reach neither their peers nor a shared log. */
  readonly isolated?: ReadonlySet<MemberId>;
  /** Makes the members embedded stores, whose wall clocks are ahead by this much. */
  readonly aheadMs?: ReadonlyMap<MemberId, number>;
}

type CreateServer = (options: RaftServerOptions, id: MemberId) => Promise<EtcdServer>;

function withWallError(clock: FakeClock, errorMs: () => number): FakeClock {
  return new Proxy(clock, {
    get(_, name) {
      if (name === "wallMs") return () => clock.wallMs() + errorMs();
      return typeof clock[name] === "function" ? clock[name].bind(clock) : clock[name];
    },
  });
}

async function startCluster(
  clock: FakeClock,
  create: CreateServer,
  transport: Partial<Peers>,
  { authentication, aheadMs }: Conditions = {},
): Promise<TestCluster> {
  const fatal: Error[] = [];
  const servers = new Map<MemberId, EtcdServer>();
  const peers: Peers = {
    ...noPeers,
    checkingSeenMs: () => undefined,
    activeSinceMs: (id) => (servers.get(id)?.isStopped === false ? Number.NEGATIVE_INFINITY : undefined),
    versions: async ({ id }) => servers.get(id)!.status.versions,
    renewLeases: ({ id }, ids) => servers.get(id)!.leaseCalls.renewHere(ids),
    async revokeOverdue({ id }, ids) {
      const error = await servers.get(id)!.leaseCalls.revokeOverdueHere(ids);
      if (error) throw error;
    },
    leaseTimes: ({ id }, lease, withKeys) => servers.get(id)!.leaseCalls.timesHere(lease, withKeys),
    ...transport,
  };
  async function until<T>(promise: Promise<T>): Promise<T> {
    let isSettled = false;
    const settled = () => {
      isSettled = true;
    };
    promise.then(settled, settled);
    for (let passedMs = 0; ; passedMs += 50) {
      await runUntilIdle(clock);
      assert.deepEqual(fatal, []);
      if (isSettled) return promise;
      assert.ok(passedMs < 60_000, "timed out");
      await clock.advance(50);
    }
  }
  for (const [at, { id, name }] of members.entries()) {
    let server: EtcdServer | undefined;
    const ahead = () => aheadMs?.get(server?.cluster.localId) ?? 0;
    const options: RaftServerOptions = {
      ...testServerOptions(aheadMs ? withWallError(clock, ahead) : clock, fatal),
      settings: {
        ...testSettings,
        name,
        snapshotCount: 10_000,
        logBytesMax: 20_000,
        maxWals: 1,
        retainedBytesMax,
        hasExpiryTimes: aheadMs !== undefined,
      },
      initialCluster: async () => urlsByName,
      connect: () => peers,
      // Distinct election timeouts avoid split votes.
      raft: { randomBelow: () => 3 * at, keepEntries: 0 },
      ...(authentication && { authentication: authentication(clock) }),
    };
    server = await until(create(options, id));
    servers.set(server.cluster.localId, server);
  }
  await until(Promise.all([...servers.values()].map((server) => server.start())));
  const sorted = [...servers.values()].sort((a, b) => Number(b.isLeader) - Number(a.isLeader));
  const [leader, second, third] = sorted.map((server) => driveServer(server, clock, fatal));
  return { members: [leader!, second!, third!], until };
}

/** Delivers messages in order, in the next event-loop iteration. */
function createNetwork(clock: FakeClock, { isolated }: Conditions = {}) {
  const logs = new Map<MemberId, { receive(message: Message): void }>();
  const send: Peers["send"] = (messages) => {
    for (const message of messages) {
      if (isolated?.has(message.from) || isolated?.has(message.to)) continue;
      const entries = message.entries.map(({ type, term, index, data }) => ({ type, term, index, data }));
      clock.nextIteration(() => logs.get(message.to)?.receive({ ...message, entries }));
    }
  };
  return { logs, send };
}

/** Three members on Raft, each with a WAL on a simulated disk. */
export function raftLog(conditions?: Conditions): Promise<TestCluster> {
  const clock = new FakeClock();
  const { logs, send } = createNetwork(clock, conditions);
  const create: CreateServer = async (options, id) => {
    const files = { dir: "/wal", disk: new FaultDisk(), clock, segmentBytes: 16_384 };
    const open: RaftServerOptions["openWal"] = (metadata, from) => openWal({ ...files, metadata }, from);
    const loaded = await loadRaftServer({ ...options, openWal: open });
    const server = await loaded.create({});
    logs.set(id, server.log);
    return server;
  };
  return startCluster(clock, create, { send }, conditions);
}

/** Three members on the shared log in `database`. */
export function sharedLog(
  database: Pick<MemoryDatabase, "connect"> = new MemoryDatabase(),
  logger = silentLogger,
  conditions?: Conditions,
): Promise<TestCluster> {
  const clock = new FakeClock();
  const { logs, send } = createNetwork(clock, conditions);
  const create: CreateServer = async (options, firstRandom) => {
    let random: bigint = firstRandom;
    let id = noMember;
    const connect = () => {
      const store = database.connect();
      const read = store.read.bind(store);
      const lost = new LogStoreError("unreachable", { isPermanent: false });
      store.read = (...args) => (conditions?.isolated?.has(id) ? Promise.reject(lost) : read(...args));
      return store;
    };
    const server = await createServerOnSharedLog(
      { ...options, logger, random64: () => random++ },
      { connect },
    );
    id = server.cluster.localId;
    logs.set(id, server.log);
    return server;
  };
  return startCluster(clock, create, { send }, conditions);
}

export const clusters = { Raft: raftLog, "a shared log": sharedLog };
