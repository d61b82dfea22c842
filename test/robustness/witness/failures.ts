/**
 * One scenario for each failure of a pair. The table in docs/operations/witness.md lists those that cost
 * availability or writes, under the same names. The caller then checks that no write was lost.
 */
import assert from "node:assert/strict";
import { cpSync, mkdtempSync, rmSync } from "node:fs";
import { SmallS3 } from "../../../src/backup/testing/small-s3.ts";
import { despiteErrors, eventually } from "../../../src/lib/testing/eventually.ts";
import type { ClusterMember, Settings } from "../../framework/cluster/member.ts";
import { httpGet } from "../../framework/http.ts";
import { DiskStall, filesOf } from "../crash/disk-stall.ts";
import { type TestWitness, WitnessServer, witnessMetric } from "./test-witness.ts";
import type { WitnessedCluster } from "./witnessed-cluster.ts";

export interface Context {
  readonly hub: WitnessServer;
  /** Starts a pair, which the caller closes. */
  start(options?: {
    readonly witness?: TestWitness;
    readonly settings?: Settings;
  }): Promise<WitnessedCluster>;
  /** Prints a pause in milliseconds, and fails the check if it is too long. */
  onPause(ms: number): void;
}

type Scenario = (context: Context) => Promise<void>;

/** `begin` starts a fault and returns the function that ends it. */
const failover =
  (
    role: "leader" | "follower",
    begin: (victim: ClusterMember, pair: WitnessedCluster) => Promise<() => unknown>,
  ): Scenario =>
  async ({ start, onPause }) => {
    const pair = await start();
    const victim = (await pair.roles())[role === "leader" ? 0 : 1];
    let end = (): unknown => undefined;
    try {
      const inject = async () => {
        end = await begin(victim, pair);
      };
      onPause(await pair.pauseOf(inject));
    } finally {
      await end();
    }
    await pair.untilRedundant();
  };

async function kill(victim: ClusterMember, { cluster }: WitnessedCluster) {
  await victim.kill();
  return () => cluster.startMember(victim);
}

async function stall({ server, dataDir }: ClusterMember) {
  const files = filesOf(dataDir, ["log", "store"]);
  const stalled = await DiskStall.begin({ pid: server!.pid, files, traceFile: `${dataDir}.strace` });
  return () => stalled.end();
}

/** Kills the follower, and returns it after the leader has acknowledged writes that it lacks. */
async function goSolo(pair: WitnessedCluster): Promise<[solo: ClusterMember, stale: ClusterMember]> {
  const [leader, follower] = await pair.roles();
  await follower.kill();
  await pair.untilWritten();
  await pair.untilSolo(leader);
  return [leader, follower];
}

async function assertStatus(pair: WitnessedCluster, member: ClusterMember, expected: RegExp): Promise<void> {
  await eventually(
    `witness status reports ${expected}`,
    async () => {
      const { status, output } = await pair.ctl(member, "witness", "status");
      assert.match(output, expected);
      return status === 1;
    },
    { retryOnError: true, timeoutMs: 30_000 },
  );
}

const witnessIdOf = async (pair: WitnessedCluster): Promise<string> =>
  JSON.parse((await pair.ctl(pair.cluster.members[0]!, "witness", "status", "-w=json")).stdout).members[0]
    .witness_id;

/** Waits until the pair has replaced the witness `id`, and checks that the new one works. */
async function assertReplaced(pair: WitnessedCluster, id: string): Promise<void> {
  await eventually("the witness is replaced", async () => ![id, ""].includes(await witnessIdOf(pair)), {
    retryOnError: true,
    timeoutMs: 60_000,
  });
  const [leader] = await pair.roles();
  const restart = await kill(leader, pair);
  await pair.untilWritten();
  await restart();
}

/** A witness in the test's own S3 server, which the members reach directly. */
export function witnessIn(s3: SmallS3): TestWitness {
  const settingsFor = async () => ({ witness: `s3://${s3.bucket}/witness` });
  const envFor = async () => s3.variables;
  return { links: [], options: { size: 2, settingsFor, envFor } } as unknown as TestWitness;
}

const withBackup = (hub: WitnessServer) => ({
  "backup-to": mkdtempSync(hub.path("backup-")),
  "backup-delay": "200ms",
});

/** Returns the time, on the `performance.now()` clock, up to which the backup has all acknowledged writes. */
async function untilBackedUp(pair: WitnessedCluster, leader: ClusterMember): Promise<number> {
  const backedUpMs = performance.now();
  await pair.untilWritten();
  const sinceSeconds = Date.now() / 1_000;
  await eventually(
    "the backup is current",
    async () => {
      const { body } = await httpGet(leader.clientPort, "/metrics");
      return Number(/^etclite_backup_newest_timestamp_seconds (\S+)/m.exec(body)?.[1]) > sinceSeconds;
    },
    despiteErrors,
  );
  return backedUpMs;
}

/** Copies the member's data directory. The result kills both members, and starts this one from the copy. */
function keepImage({ cluster }: WitnessedCluster, member: ClusterMember): () => Promise<unknown> {
  const image = `${member.dataDir}.image`;
  member.pause();
  cpSync(member.dataDir, image, { recursive: true });
  member.resume();
  return async () => {
    await Promise.all(cluster.members.map((each) => each.kill()));
    rmSync(member.dataDir, { recursive: true });
    cpSync(image, member.dataDir, { recursive: true });
    return cluster.startMember(member);
  };
}

/** Follows the advice in the winner's log. */
async function endSplitBrain(pair: WitnessedCluster, winner: ClusterMember): Promise<void> {
  const remedy = /member remove \w+/.exec(winner.log())![0].split(" ");
  await eventually("the member is removed", async () => (await pair.ctl(winner, ...remedy)).status === 0, {
    retryOnError: true,
    timeoutMs: 30_000,
  });
  await (await kill(pair.peerOf(winner), pair))();
  await pair.untilRedundant();
}

export const failures: Readonly<Record<string, Scenario>> = {
  "The follower dies": failover("follower", kill),
  "The leader dies": failover("leader", kill),
  "The leader is suspended": failover("leader", async (victim) => {
    victim.pause();
    return () => victim.resume();
  }),
  "The leader is shut down": failover("leader", async (victim, { cluster }) => {
    assert.equal(await victim.stop(), 0);
    return () => cluster.startMember(victim);
  }),
  "The follower's disk stalls": failover("follower", stall),
  "The leader's disk stalls": failover("leader", stall),

  async "The link between the members fails"({ start, onPause }) {
    const pair = await start();
    await pair.untilRedundant();
    const cut = () => {
      pair.network.cut("n1", "n2", "hold");
      pair.network.cut("n2", "n1", "hold");
    };
    onPause(await pair.pauseOf(cut));
    const winner = await pair.cluster.waitForLeader();
    await pair.assertUnavailable(pair.peerOf(winner));
    await pair.assertNothingLost([winner]);
    pair.network.healAll();
    await pair.untilRedundant();
  },

  async "A member returns"({ start, onPause }) {
    const pair = await start();
    const [solo, stale] = await goSolo(pair);
    onPause(await pair.pauseOf(() => pair.cluster.startMember(stale).then(() => pair.untilRedundant())));
    const restart = await kill(solo, pair);
    await pair.untilWritten();
    await pair.assertNothingLost([stale]);
    await restart();
  },

  async "A disk is replaced"({ start }) {
    const pair = await start();
    for (const member of await pair.roles()) {
      await member.kill();
      rmSync(member.dataDir, { recursive: true });
      await pair.cluster.startMember(member);
      await member.ready();
      await pair.untilRedundant();
      await pair.assertNothingLost();
    }
  },

  async "The witness is unreachable"({ start, onPause }) {
    const pair = await start();
    const [leader] = await pair.roles();
    const { links } = pair.witness;
    const cut = () => {
      for (const link of links) link.cut();
      return assertStatus(pair, leader, /(?:cannot take over.*no response.*\n.*){2}/);
    };
    onPause(await pair.pauseOf(cut));
    assert.equal(await witnessMetric(leader.clientPort, "reachable"), 0);
    await Promise.all(links.map((link) => link.heal()));
    await eventually(
      "the witness is reachable",
      async () => (await pair.ctl(leader, "witness", "status")).status === 0,
      despiteErrors,
    );
    const [solo, stale] = await goSolo(pair);
    for (const link of links) link.cut();
    onPause(await pair.pauseOf(() => assertStatus(pair, solo, /leads alone/)));
    await pair.cluster.startMember(stale);
  },

  async "The witness is unreachable, and a member fails"({ start }) {
    const pair = await start();
    const [leader, follower] = await pair.roles();
    const link = pair.witness.linkOf(follower.name);
    for (const each of pair.witness.links) each.cut();
    await leader.kill();
    await pair.assertUnavailable(follower);
    await follower.server!.logged(/witness.*no response/, 15_000);
    await pair.cluster.startMember(leader);
    await pair.untilWritten();
    await leader.kill();
    await pair.assertUnavailable(follower);
    await link.heal();
    await pair.untilWritten();
    await pair.cluster.startMember(leader);
  },

  async "Both members lose power"({ start }) {
    const pair = await start();
    const { cluster, witness } = pair;
    const killBoth = () => Promise.all(cluster.members.map((member) => member.kill()));
    await pair.untilRedundant();
    await killBoth();
    for (const link of witness.links) link.cut();
    await cluster.startAll();
    await pair.untilWritten();
    await Promise.all(witness.links.map((link) => link.heal()));
    const [leader, follower] = await pair.roles();
    await killBoth();
    await cluster.startMember(follower);
    await pair.untilWritten();
    await pair.assertNothingLost([follower]);
    await cluster.startMember(leader);
  },

  async "Both members are shut down, one after the other"({ start }) {
    const pair = await start();
    const [first, second] = await pair.roles();
    await pair.untilWritten();
    pair.isIdle = true;
    await first.client.put("last", "");
    await first.stop();
    await pair.untilSolo(second);
    await second.stop();
    pair.isIdle = false;
    await pair.cluster.startMember(first);
    await pair.untilWritten();
    await pair.cluster.startMember(second);
    await pair.untilRedundant();
  },

  async "The solo leader restarts while the witness is unreachable"({ start }) {
    const pair = await start();
    const [solo, stale] = await goSolo(pair);
    for (const link of pair.witness.links) link.cut();
    await (await kill(solo, pair))();
    await solo.server!.logged(/witness.*no response/, 15_000);
    await pair.assertUnavailable(solo);
    await pair.cluster.startMember(stale);
  },

  async "The solo leader dies, and only its stale peer is up"({ start }) {
    const pair = await start();
    const [solo, stale] = await goSolo(pair);
    await solo.kill();
    await pair.cluster.startMember(stale);
    await stale.server!.logged(new RegExp(`^(?=.*${solo.name}).*force-new-cluster`, "m"), 30_000);
    await pair.assertUnavailable(stale);
    await assertStatus(pair, stale, /cannot take over.*force-new-cluster/);
    await pair.cluster.startMember(solo);
    await pair.untilRedundant();
  },

  async "The solo leader's disk is lost"({ start, hub }) {
    const pair = await start({ settings: withBackup(hub) });
    const [solo, stale] = await goSolo(pair);
    const backedUpMs = await untilBackedUp(pair, solo);
    await solo.kill();
    rmSync(solo.dataDir, { recursive: true });
    pair.forfeitWrites(backedUpMs);
    await pair.cluster.startMember(stale, "new", { "force-new-cluster": true });
    await stale.server!.logged(/to-take-the-backup/);
    await pair.runPrinted(/"to-take-the-backup":"run `etclite (.*?)`/.exec(stale.server!.log())![1]!);
    await pair.untilWritten();
    await pair.cluster.startMember(solo);
    await pair.untilRedundant();
  },

  async "A member starts alone from a disk image of an earlier term"({ start, hub }) {
    const pair = await start();
    const [solo, stale] = await goSolo(pair);
    const startImage = keepImage(pair, solo);
    const record = await hub.read(pair.witness.key);
    await pair.cluster.startMember(stale);
    await pair.untilRedundant();
    await eventually(
      "the term is recorded",
      async () => (await hub.read(pair.witness.key)) !== record,
      despiteErrors,
    );
    await startImage();
    await solo.server!.logged(/disk was rolled back/, 30_000);
    await pair.assertUnavailable(solo);
    await pair.cluster.startMember(stale);
    await pair.untilRedundant();
  },

  async "A member starts alone from a disk image of the current term"({ start }) {
    const pair = await start();
    const [intact, old] = await pair.roles();
    const startImage = keepImage(pair, old);
    for (let round = 0; round < 4; round++) await pair.untilWritten();
    pair.isIdle = true;
    await startImage();
    await pair.untilSolo(old);
    await old.client.put("diverged", "kept");
    await pair.cluster.startMember(intact);
    for (const member of [intact, old]) await assertStatus(pair, member, /split brain/);

    // The status also has the peer's view, which may show the split before this member has stopped serving.
    const hasStopped = async () => (await witnessMetric(old.clientPort, "solo")) === 0;
    await eventually(`${old.name} has stopped leading`, hasStopped, { timeoutMs: 30_000 });
    pair.isIdle = false;
    await pair.untilWritten();
    assert.match((await pair.ctl(old, "get", "diverged", "--consistency", "s")).output, /kept/);
    await endSplitBrain(pair, intact);
  },

  async "Both disks are lost"({ start, hub }) {
    const pair = await start({ settings: withBackup(hub) });
    const [leader] = await pair.roles();
    const [id, backedUpMs] = [await witnessIdOf(pair), await untilBackedUp(pair, leader)];
    for (const member of pair.cluster.members) await member.kill();
    for (const { dataDir } of pair.cluster.members) rmSync(dataDir, { recursive: true });
    pair.forfeitWrites(backedUpMs);
    await pair.cluster.startAll();
    await assertReplaced(pair, id);
  },

  async "Another cluster uses the same key"({ start }) {
    const other = await start();
    await other.untilRedundant();
    try {
      const pair = await start({ witness: other.witness });
      await pair.untilRedundant();
      await goSolo(other);
      await pair.cluster.startMember((await goSolo(pair))[1]);
    } finally {
      await other.close();
    }
  },

  async "The witness's record is deleted"({ start, hub }) {
    const pair = await start();
    const [leader, follower] = await pair.roles();
    const id = await witnessIdOf(pair);
    await hub.write(pair.witness.key, undefined);
    await leader.kill();
    await pair.assertUnavailable(follower);
    await assertStatus(pair, follower, /cannot take over.*record/);
    await pair.cluster.startMember(leader);
    await assertReplaced(pair, id);
  },

  async "The record is deleted while the leader is solo"({ start, hub }) {
    const pair = await start();
    const [solo, stale] = await goSolo(pair);
    await hub.write(pair.witness.key, undefined);
    await (await kill(solo, pair))();
    await pair.untilWritten();
    await pair.cluster.startMember(stale);
    await pair.untilRedundant();
  },

  async "The hub is moved or rebuilt"({ start, hub }) {
    const pair = await start();
    await pair.untilRedundant();
    const id = await witnessIdOf(pair);
    await using next = await WitnessServer.start("etcd", mkdtempSync(hub.path("next-")));
    const { key, options } = await next.newWitness();
    await next.write(key, await hub.read(pair.witness.key));
    const move = async (member: ClusterMember) =>
      pair.cluster.startMember(member, "new", await options.settingsFor(member.name));
    const [solo, stale] = await goSolo(pair);
    await solo.stop();
    await move(stale);
    await assertStatus(pair, stale, /restored into another store/);
    await move(solo);
    await eventually("the witness is replaced", async () => ![id, ""].includes(await witnessIdOf(pair)), {
      retryOnError: true,
      timeoutMs: 60_000,
    });
    await move((await goSolo(pair))[1]);
  },

  async "The witness's store is rolled back"({ start, hub }) {
    const pair = await start();
    await pair.untilRedundant();
    const [id, backup] = [await witnessIdOf(pair), await hub.read(pair.witness.key)];
    const [solo, stale] = await goSolo(pair);
    await pair.cluster.startMember(stale);
    await pair.untilRedundant();
    await hub.write(pair.witness.key, backup);
    await pair.ctl(solo, "witness", "status");
    await eventually("the rollback is logged", () => /rolled back/.test(solo.log() + stale.log()), {
      retryOnError: true,
      timeoutMs: 15_000,
    });
    await assertReplaced(pair, id);
  },

  async "The witness elects both members"({ start, hub }) {
    const pair = await start();
    await pair.untilRedundant();
    const backup = await hub.read(pair.witness.key);
    const [solo, stale] = await goSolo(pair);
    pair.isIdle = true;
    await solo.kill();
    await hub.write(pair.witness.key, backup);
    await pair.cluster.startMember(stale);
    await pair.untilSolo(stale);
    await stale.client.put("diverged", "kept");
    await pair.cluster.startMember(solo);
    for (const member of [solo, stale]) await assertStatus(pair, member, /split brain/);
    await (await kill(stale, pair))();
    pair.isIdle = false;
    await pair.untilWritten();
    await assertStatus(pair, stale, /split brain/);
    await pair.assertUnavailable(stale);
    const readiness = async ({ clientPort }: ClusterMember) => (await httpGet(clientPort, "/readyz")).status;
    assert.deepEqual([await readiness(solo), await readiness(stale)], [200, 503]);
    assert.match(
      (await pair.ctl(stale, "get", "", "--prefix", "--consistency", "s")).output,
      /diverged\nkept/,
    );
    await endSplitBrain(pair, solo);
  },

  async "The S3 server ignores conditional writes"({ start }) {
    const s3 = new SmallS3();
    s3.fault = ({ headers }) => void delete headers["if-match"];
    await s3.start();
    try {
      const pair = await start({ witness: witnessIn(s3) });
      await assertStatus(pair, pair.cluster.members[0]!, /conditional write/);
      assert.equal(await witnessIdOf(pair), "");
    } finally {
      await s3.close();
    }
  },

  async "A third voter is added"({ start }) {
    const pair = await start();
    const [leader, follower] = await pair.roles();
    const add = () => pair.ctl(follower, "member", "add", "n3", "--peer-urls=http://127.0.0.1:1");
    await eventually("the request is rejected", async () => /witness remove/.test((await add()).output), {
      retryOnError: true,
      timeoutMs: 15_000,
    });
    assert.equal((await leader.client.memberList()).length, 2);
    assert.match((await pair.ctl(follower, "witness", "remove")).output, /^Witness removed/);
    assert.equal(await witnessIdOf(pair), "");
    await eventually("the member is added", async () => (await add()).status === 0, {
      retryOnError: true,
      timeoutMs: 15_000,
    });
  },
};
