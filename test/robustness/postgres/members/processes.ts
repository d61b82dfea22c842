/** Members that are killed, paused, restarted or corrupted while the database works. */
import assert from "node:assert/strict";
import { statfsSync } from "node:fs";
import { join } from "node:path";
import { names, storesDirOf } from "../../../../src/datadir/layout.ts";
import { eventually } from "../../../../src/lib/testing/eventually.ts";
import type { ClusterMember } from "../../../framework/cluster/member.ts";
import { SmallDisk } from "../../../framework/cluster/small-disk.ts";
import { corruptText, databaseOf, overwriteBytes } from "../../../framework/corrupt-files.ts";
import { corruptRow, createRows, quarantinesOf, rowKinds } from "../../../framework/corrupt-rows.ts";
import { freePort } from "../../../framework/ports.ts";
import { retried, sleep } from "./client.ts";
import { type Check, partOf, type SharedLogCluster } from "./shared-log-cluster.ts";

const MiB = 1024 * 1024;

const leaderKilled: Check = {
  name: "writes resume within 3 s of a kill of the leader",
  size: 3,
  async run(scene) {
    const written: Record<string, string> = {};
    const timesMs: number[] = [];
    for (let round = 0; round < 8; round++) {
      const [leader, follower] = await scene.roles();
      await retried(() => leader.client.put(`before${round}`, "1"));
      const startMs = performance.now();
      await leader.kill();
      await retried(() => follower.client.put(`after${round}`, "1"));
      timesMs.push(Math.round(performance.now() - startMs));
      Object.assign(written, { [`before${round}`]: "1", [`after${round}`]: "1" });
      // The last two kills leave a single member.
      if (round < 6) await scene.start(leader);
      else scene.cluster.members.splice(scene.cluster.members.indexOf(leader), 1);
    }
    console.log(`ms from each kill to the next acknowledged write: ${timesMs.join(", ")}`);
    assert.ok(Math.max(...timesMs) < 3_000);
    assert.deepEqual(await scene.agreedKeys(), written);
  },
};

const samePeerUrl: Check = {
  name: "a member on another host with the same name and peer URL waits until the first one has stopped",
  size: 0,
  async run(scene) {
    const settings = {
      name: "default",
      "initial-advertise-peer-urls": `http://localhost:${await freePort()}`,
    };
    const first = await scene.start(undefined, settings);
    const { memberId } = await first.client.status();
    await first.kill();
    await scene.start(first, settings);
    assert.equal((await first.client.status()).memberId, memberId);
    const second = await scene.cluster.newMember();
    scene.cluster.members.push(second);
    await scene.cluster.startMember(second, "new", settings);
    const isWaiting = () =>
      /not ready: waiting for the member with the same peer URL/.test(second.server!.log());
    await eventually("the second member names the problem", isWaiting, { timeoutMs: 30_000 });
    await first.client.put("key", "1");
    await first.kill();
    await second.server!.ready(60_000, 10);
    assert.equal((await second.client.memberList()).length, 1);
    assert.deepEqual(await scene.agreedKeys(), { key: "1" });
  },
};

const loneMemberJoined: Check = {
  name: "a lone member that is paused while another joins reads the new value when it wakes",
  size: 1,
  async run(scene) {
    const [old] = await scene.roles();
    await old.client.put("key", "old");
    old.pause();
    await (await scene.start()).client.put("key", "new");
    const reads = Array.from({ length: 10 }, () => old.client.get("key"));
    await sleep(200);
    old.resume();
    assert.deepEqual(new Set(await Promise.all(reads)), new Set(["new"]));
    assert.deepEqual(await scene.agreedKeys(), { key: "new" });
  },
};

/** Writes through `members`, four calls at a time each, while `action` runs. Rejects if a write fails. */
async function whileWriting(
  members: readonly ClusterMember[],
  latenciesMs: Map<string, number>,
  action: () => Promise<unknown>,
): Promise<void> {
  let isDone = false;
  const write = async (member: ClusterMember) => {
    while (!isDone) {
      const [key, startMs] = [`key${latenciesMs.size}`, performance.now()];
      latenciesMs.set(key, 0);
      await member.client.put(key, "1");
      latenciesMs.set(key, performance.now() - startMs);
      await sleep(5);
    }
  };
  const writing = Promise.all(members.flatMap((member) => [1, 2, 3, 4].map(() => write(member))));
  await Promise.race([writing, action()]).finally(() => {
    isDone = true;
  });
  await writing;
}

const rollingRestart: Check = {
  name: "a graceful rolling restart fails no write to the other members",
  size: 3,
  async run(scene) {
    const latenciesMs = new Map<string, number>();
    for (let round = 0; round < 9; round++) {
      const [leader, follower] = await scene.roles();
      const member = round % 3 === 2 ? follower : leader;
      const others = scene.cluster.members.filter((other) => other !== member);
      await whileWriting(others, latenciesMs, async () => {
        await sleep(100);
        await member.server!.stop();
        await scene.start(member);
      });
    }
    console.log(
      `${latenciesMs.size} writes; the slowest took ${Math.round(Math.max(...latenciesMs.values()))} ms`,
    );
    assert.deepEqual(Object.keys(await scene.agreedKeys()).sort(), [...latenciesMs.keys()].sort());
  },
};

const overwriteHeader = (database: string) => overwriteBytes(database, 0, Buffer.alloc(4096, 0xaa));

/** Changes the database file of a stopped member, and asserts that the member then serves the right data. */
async function corruptCache(scene: SharedLogCluster, corrupt: (database: string) => void): Promise<void> {
  const [member] = await scene.roles();
  const written = Object.fromEntries(Array.from({ length: 50 }, (_, n) => [`key${n}`, `<value ${n}>`]));
  for (const [key, value] of Object.entries(written)) await member.client.put(key, value);
  await member.server!.stop();
  corrupt(databaseOf(member.dataDir));
  await scene.start(member);
  for (const [key, value] of Object.entries(written))
    assert.equal(await retried(() => member.client.get(key)), value);
  assert.deepEqual(await scene.agreedKeys(), written);
  assert.equal(quarantinesOf(member).length, 1);
}

const cacheTooLarge: Check = {
  name: "a member whose download does not fit beside its corrupt cache waits, and continues when space is freed",
  size: 1,
  async run(scene) {
    const [leader] = await scene.roles();
    const hasSnapshot = async () => (await scene.select("SELECT count(*) FROM etclite.snapshot")) > 0;
    for (let at = 0; !(await hasSnapshot()); at++)
      await retried(() => leader.client.put(`k${at % 24}`, "v".repeat(MiB)));

    const member = await scene.cluster.addMember();
    const disk = await SmallDisk.mount(member.dataDir, 300 * MiB);
    try {
      await scene.start(member);
      await member.stop();
      overwriteHeader(join(storesDirOf(member.dataDir), names.secondDatabase, "store.db"));
      await disk.fill(15 * MiB);

      await scene.cluster.startMember(member, "new");
      const halts = () =>
        member.log().match(/halted by a lack of disk space.*download the snapshot/g)?.length;
      await eventually("the download has failed", () => halts() === 1);
      assert.equal(quarantinesOf(member).length, 1);
      const { bavail, bsize } = statfsSync(member.dataDir);
      assert.ok(bavail * bsize > 10 * MiB, "the download was not removed");

      // The delay after that download is over 3 minutes.
      await disk.free();
      await member.ready(30_000);
      assert.equal(halts(), 1);
      await scene.agreedKeys();
    } finally {
      await member.kill();
      await disk.discard();
    }
  },
};

export const processFailures = partOf([
  leaderKilled,
  samePeerUrl,
  loneMemberJoined,
  rollingRestart,
  {
    name: "a cache with a corrupt header is rebuilt at startup",
    size: 1,
    run: (scene) => corruptCache(scene, overwriteHeader),
  },
  // Mounting a disk requires root.
  ...(process.getuid?.() === 0 ? [cacheTooLarge] : []),
  // The member list is in the log, not in the cache.
  ...rowKinds
    .filter((kind) => kind !== "member")
    .map((kind) => ({
      name: `a cache with a corrupt ${kind} row is rebuilt at startup`,
      size: 1,
      async run(scene: SharedLogCluster) {
        const [member] = await scene.roles();
        await createRows(member.client);
        await member.client.put("key", "value");
        await member.server!.stop();
        await corruptRow(member.dataDir, kind);

        await scene.start(member);
        assert.deepEqual(await scene.agreedKeys(), { key: "value" });
        assert.equal(quarantinesOf(member).length, 1);
      },
    })),
  {
    name: "a cache with a corrupt value is rebuilt, and the value is never served",
    size: 1,
    run: (scene) => corruptCache(scene, (database) => corruptText(database, "<value 25>")),
  },
]);
