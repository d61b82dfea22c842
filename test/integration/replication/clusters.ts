/** Three servers in one process on a fake clock, on each implementation of `ReplicatedLog`. */
import assert from "node:assert/strict";
import type { MemberId } from "../../../src/lib/ids.ts";
import { FakeClock } from "../../../src/lib/testing/fake-clock.ts";
import { FaultDisk } from "../../../src/lib/testing/fault-disk.ts";
import { initialMembers } from "../../../src/replication/initial-members.ts";
import { MemoryLog } from "../../../src/replication/memory/memory-log.ts";
import type { EtcdServer } from "../../../src/server/etcd-server.ts";
import { noPeers, type Peers } from "../../../src/server/peers.ts";
import {
  createRaftServer,
  type RaftServer,
  type RaftServerOptions,
} from "../../../src/server/raft-server.ts";
import { openWal } from "../../../src/wal/open.ts";
import {
  createMemoryServer,
  driveServer,
  runUntilIdle,
  type TestServer,
  testServerOptions,
  testSettings,
} from "../../support/test-server.ts";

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

type CreateServer = (options: RaftServerOptions, id: MemberId) => Promise<EtcdServer>;

async function startCluster(
  clock: FakeClock,
  create: CreateServer,
  transport: Partial<Peers>,
): Promise<TestCluster> {
  const fatal: Error[] = [];
  const servers = new Map<MemberId, EtcdServer>();
  const peers: Peers = {
    ...noPeers,
    activeSinceMs: (id) => (servers.get(id)?.isStopped === false ? Number.NEGATIVE_INFINITY : undefined),
    versions: async ({ id }) => servers.get(id)!.versions,
    renewLeases: ({ id }, ids) => servers.get(id)!.renewLeasesHere(ids),
    leaseTimes: ({ id }, lease, withKeys) => servers.get(id)!.leaseTimesHere(lease, withKeys),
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
    const options: RaftServerOptions = {
      ...testServerOptions(clock, fatal),
      settings: {
        ...testSettings,
        name,
        snapshotCount: 10_000,
        logBytesMax: 20_000,
        maxWals: 1,
        retainedBytesMax,
      },
      initialCluster: async () => urlsByName,
      connect: () => peers,
      // Distinct election timeouts avoid split votes.
      raft: { randomBelow: () => 3 * at, keepEntries: 0 },
    };
    servers.set(id, await until(create(options, id)));
  }
  await until(Promise.all([...servers.values()].map((server) => server.start())));
  const sorted = [...servers.values()].sort((a, b) => Number(b.isLeader) - Number(a.isLeader));
  const [leader, second, third] = sorted.map((server) => driveServer(server, clock, fatal));
  return { members: [leader!, second!, third!], until };
}

export const clusters: Readonly<Record<string, () => Promise<TestCluster>>> = {
  Raft() {
    const clock = new FakeClock();
    const servers = new Map<MemberId, RaftServer>();
    const send: Peers["send"] = (messages) => {
      for (const message of messages) {
        const entries = message.entries.map(({ type, term, index, data }) => ({ type, term, index, data }));
        clock.nextTurn(() => servers.get(message.to)?.log.receive({ ...message, entries }));
      }
    };
    const create: CreateServer = async (options, id) => {
      const files = { dir: "/wal", disk: new FaultDisk(), clock, segmentBytes: 16_384 };
      const open: RaftServerOptions["openWal"] = (metadata, from) => openWal({ ...files, metadata }, from);
      servers.set(id, await createRaftServer({ ...options, openWal: open }));
      return servers.get(id)!;
    };
    return startCluster(clock, create, { send });
  },
  memory() {
    const clock = new FakeClock();
    const log = new MemoryLog(members, clock, testSettings.tickMs);
    return startCluster(clock, async (options, id) => createMemoryServer(options, log, id), {});
  },
};
