/** The faults. The same code applies each of them to etcd and to etclite. */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { cp, readdir, rm } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { KV, Maintenance, Watch } from "../../../src/codec/gen/etcdserverpb/rpc_pb.ts";
import { despiteErrors, eventually } from "../../../src/lib/testing/eventually.ts";
import type { Cluster } from "../../framework/cluster/cluster.ts";
import type { ClusterMember } from "../../framework/cluster/member.ts";
import type { PausableDisk } from "../../framework/cluster/pausable-disk.ts";
import type { PeerNetwork } from "../../framework/cluster/peer-network.ts";
import { fillFile } from "../../framework/corrupt-files.ts";
import { bytesOf, encodeRequest } from "../../framework/test-client.ts";

export interface Site {
  readonly cluster: Cluster;
  readonly network: PeerNetwork;
  /** The member that gets the fault. */
  readonly victim: ClusterMember;
  readonly pausableDisk: PausableDisk | undefined;
}

export interface Fault {
  readonly name: string;
  /** The fault's row in the table of results. */
  readonly title: string;
  /** The victim cannot serve and is able to notice that. From then on, it must cost its clients nothing. */
  readonly isSickState?: boolean;
  /** A sick state in which the victim closes its client ports, which every client understands. */
  readonly closesPorts?: boolean;
  /**
   * A sick state in which the victim accepts connections and lets them wait, which most clients understand.
   */
  readonly holdsConnections?: boolean;
  /**
   * The victim stays open, and rejects the calls of most clients only once the fault has lasted for a request
   * timeout.
   */
  readonly redirectsLate?: boolean;
  /** By default, the victim is a follower. */
  readonly hitsLeader?: boolean;
  /** The cluster under test has one member that runs etcd, which leads at first. */
  readonly isMixed?: boolean;
  /** The history is compacted just before the fault, so a watch that is reopened at its last event fails. */
  readonly followsCompaction?: boolean;
  /**
   * The repair fills the CPU, so the two servers take turns. The one with more threads would recover first.
   */
  readonly needsWholeHost?: boolean;
  /** Gives every member a disk of this size. */
  readonly diskBytes?: number;
  readonly needsPausableDisk?: boolean;
  readonly memoryLimitBytes?: number;
  /** Starts the fault, keeps it up until `hold` resolves, and repairs it. */
  apply(site: Site, hold: () => Promise<void>): Promise<void>;
}

const mebibyte = 1024 * 1024;
const memoryLimitBytes = 64 * mebibyte;
/** Enough for the two WAL files of 64 MB that etcd preallocates. */
export const diskBytes = 256 * mebibyte;
/** Clients back off before they reconnect to a member that has restarted. */
const reconnectMs = 4_000;
/** Longer than a request timeout, and shorter than the TTL of the clients' locks. */
const quorumLossMs = 8_000;

export const faults: readonly Fault[] = [
  {
    name: "full-disk",
    title: "A follower's disk is full",
    isSickState: true,
    closesPorts: true,
    diskBytes,
    apply: fillDisk,
  },
  {
    name: "catching-up",
    title: "A follower catches up over a slow link",
    isSickState: true,
    holdsConnections: true,
    apply: catchUpSlowly,
  },
  {
    name: "restart-without-peers",
    title: "A follower restarts without its peers",
    isSickState: true,
    holdsConnections: true,
    apply: restartWithoutPeers,
  },
  {
    name: "halted",
    title: "A follower's database is corrupt",
    isSickState: true,
    closesPorts: true,
    apply: corruptDatabase,
  },
  { name: "partition", title: "A follower is cut off from its peers", isSickState: true, apply: partition },
  {
    name: "leader-partition",
    title: "The leader is cut off from its peers",
    isSickState: true,
    hitsLeader: true,
    apply: partition,
  },
  // Only here are the victim's proposals committed without its knowledge, so that a wrongly invited retry is
  // applied twice.
  {
    name: "inbound-partition",
    title: "A follower can send to its peers, but not receive",
    isSickState: true,
    apply: partitionInbound,
  },
  {
    name: "outbound-partition",
    title: "A follower can receive from its peers, but not send",
    redirectsLate: true,
    apply: partitionOutbound,
  },
  {
    name: "lost-quorum",
    title: "Two members are frozen for 8 s, after a compaction",
    redirectsLate: true,
    followsCompaction: true,
    needsWholeHost: true,
    apply: loseQuorum,
  },
  {
    name: "slow-disk",
    title: "The leader's disk takes 1 s per write",
    hitsLeader: true,
    needsPausableDisk: true,
    apply: slowDownDisk,
  },
  {
    name: "stalled-disk",
    title: "A follower's disk stalls",
    redirectsLate: true,
    needsPausableDisk: true,
    apply: ({ pausableDisk }, hold) => pausableDisk!.pause(hold),
  },
  { name: "frozen", title: "A follower is frozen", apply: freeze },
  { name: "defragmentation", title: "Each member defragments 16 MiB", apply: defragment },
  {
    name: "memory-limit",
    title: "Watchers exhaust a follower's memory",
    memoryLimitBytes,
    apply: exhaustMemory,
  },
  { name: "rolling-restart", title: "Rolling restart", apply: restartEach },
  {
    name: "mixed",
    title: "Two leaders crash in turn, in a cluster with one etcd member",
    isMixed: true,
    apply: crashLeaders,
  },
];

async function fillDisk(site: Site, hold: () => Promise<void>): Promise<void> {
  const { cluster, victim } = site;

  // Both servers have space in reserve, which the writes and the repetition use up.
  for (let i = 0; i < 3; i++) {
    await victim.disk!.fill(0);
    await writeBallast(site, 2 * mebibyte);
    await sleep(1_000);
  }
  await hold();

  await victim.disk!.free();
  if (!victim.isUp) await cluster.startMember(victim);
}

async function catchUpSlowly(site: Site, hold: () => Promise<void>): Promise<void> {
  const { cluster, network, victim } = site;
  await victim.stop();
  await writeBallast(site, 8 * mebibyte);

  network.throttle(victim.name, 200_000);
  await cluster.startMember(victim);
  await hold();
  network.healAll();
}

async function restartWithoutPeers(site: Site, hold: () => Promise<void>): Promise<void> {
  await site.victim.stop();
  await partition(site, async () => {
    await site.cluster.startMember(site.victim);
    await hold();
  });
}

async function corruptDatabase({ cluster, victim }: Site, hold: () => Promise<void>): Promise<void> {
  const memberDir = join(victim.dataDir, "member");
  const copy = `${victim.dataDir}.intact`;
  await victim.stop();
  await cp(memberDir, copy, { recursive: true });

  const names = await readdir(memberDir, { recursive: true });
  const database = join(memberDir, names.find((name) => name.endsWith("/store.db")) ?? "snap/db");
  fillFile(database, 0x55);

  const logLength = victim.log().length;
  const hasHalted = () => victim.log().includes("member halted", logLength);
  // etcd ignores this key.
  await cluster.startMember(victim, "new", { recovery: "manual" });
  await eventually("the member exits or halts", () => !victim.isUp || hasHalted(), despiteErrors);
  await hold();

  await victim.stop();
  await rm(memberDir, { recursive: true });
  await cp(copy, memberDir, { recursive: true });
  await rm(copy, { recursive: true });
  await cluster.startMember(victim);
}

function partition(site: Site, hold: () => Promise<void>): Promise<void> {
  return partitionInbound(site, () => partitionOutbound(site, hold));
}

async function partitionInbound(site: Site, hold: () => Promise<void>): Promise<void> {
  for (const peer of peersOf(site)) site.network.cut(peer.name, site.victim.name, "hold");
  await hold();
  site.network.healAll();
}

async function partitionOutbound(site: Site, hold: () => Promise<void>): Promise<void> {
  for (const peer of peersOf(site)) site.network.cut(site.victim.name, peer.name, "hold");
  await hold();
  site.network.healAll();
}

/**
 * The peers are frozen, because watches on a killed member would lose their position with either server. This
 * does not call `hold`, whose new clients would watch from a compacted revision.
 */
async function loseQuorum(site: Site): Promise<void> {
  for (const peer of peersOf(site)) peer.pause();
  await sleep(quorumLossMs);

  for (const peer of peersOf(site)) peer.resume();
  await sleep(reconnectMs);
}

function slowDownDisk({ pausableDisk }: Site, hold: () => Promise<void>): Promise<void> {
  return repeatDuring(hold, () => pausableDisk!.pause(() => sleep(1_000)));
}

async function freeze({ victim }: Site, hold: () => Promise<void>): Promise<void> {
  victim.pause();
  await hold();
  victim.resume();
}

async function defragment(site: Site, hold: () => Promise<void>): Promise<void> {
  await writeBallast(site, 16 * mebibyte);
  await repeatDuring(hold, async () => {
    for (const { client } of site.cluster.members) {
      await client.call(Maintenance.method.defragment, {});
      await sleep(2_000);
    }
  });
}

/**
 * Creates watchers for as long as the victim accepts them. Like a cgroup's limit, this kills a victim that
 * exceeds its memory.
 */
async function exhaustMemory({ cluster, victim }: Site, hold: () => Promise<void>): Promise<void> {
  const batchSize = 500;
  let sentCount = 0;
  let responseCount = 0;
  let isFull = false;
  const stream = victim.client.stream(Watch.method.watch, [], ({ canceled }) => {
    responseCount++;
    isFull ||= canceled;
  });

  async function addWatchers() {
    await sleep(isFull ? 500 : 20);
    if (!victim.isUp) return;
    if (victim.server!.anonymousBytes() > memoryLimitBytes) return victim.kill();
    if (responseCount < sentCount) return;

    for (let i = 0; i < batchSize; i++) {
      const value = { key: bytesOf(`idle/${sentCount++}`) };
      stream.send(encodeRequest(Watch.method.watch, { requestUnion: { case: "createRequest", value } }));
    }
  }

  await repeatDuring(() => eventually("memory is exhausted", () => isFull || !victim.isUp), addWatchers);
  await repeatDuring(hold, addWatchers);

  stream.cancel();
  if (!victim.isUp) await cluster.startMember(victim);
}

async function restartEach({ cluster }: Site, hold: () => Promise<void>): Promise<void> {
  async function restart() {
    for (const [at, { binary }] of cluster.members.entries()) {
      await cluster.restart(at, binary!);
      await sleep(reconnectMs);
    }
  }
  await Promise.all([restart(), hold()]);
}

async function crashLeaders({ cluster }: Site, hold: () => Promise<void>): Promise<void> {
  async function crash() {
    for (const member of cluster.members.slice(0, 2)) {
      await makeLeader(cluster, member);
      await sleep(1_000);
      await member.kill();
      await cluster.waitForLeader();

      await cluster.startMember(member);
      await member.ready();
      await sleep(reconnectMs);
    }
  }
  await Promise.all([crash(), hold()]);
}

export function makeLeader(cluster: Cluster, member: ClusterMember): Promise<void> {
  return eventually(
    `${member.name} is the leader`,
    async () => {
      const leader = await cluster.waitForLeader();
      if (leader !== member) await leader.client.moveLeader((await member.client.status()).memberId);
      assert.ok((await cluster.leader()) === member);
    },
    { retryOnError: true },
  );
}

const peersOf = ({ cluster, victim }: Site) => cluster.members.filter((member) => member !== victim);

/** Writes incompressible values through a healthy member. */
async function writeBallast(site: Site, totalBytes: number): Promise<void> {
  const valueBytes = mebibyte / 4;
  const { client } = peersOf(site)[0]!;
  for (let written = 0; written < totalBytes; written += valueBytes) {
    const request = { key: bytesOf(`ballast/${written}`), value: randomBytes(valueBytes) };
    await eventually("the ballast is written", () => client.call(KV.method.put, request), {
      retryOnError: true,
    });
  }
}

async function repeatDuring(hold: () => Promise<void>, step: () => Promise<void>): Promise<void> {
  const over = new AbortController();
  async function repeat() {
    while (!over.signal.aborted) await step();
  }
  await Promise.all([hold().finally(() => over.abort()), repeat()]);
}
