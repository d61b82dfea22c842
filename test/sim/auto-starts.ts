/**
 * Seeded simulations of `--initial-cluster-state auto` with more than one cluster in play, which `Simulation`
 * cannot model because it checks a single history.
 */
import { KV } from "../../src/codec/gen/etcdserverpb/rpc_pb.ts";
import { Prng } from "../../src/lib/testing/prng.ts";
import { bytesOf, encodeRequest, pathOf } from "../framework/test-client.ts";
import { Violation } from "./check/violation.ts";
import { ClusterClient } from "./scenarios/cluster-client.ts";
import type { AutoInputs } from "./world/sim-auto-host.ts";
import { backedUpKey, SimBackup } from "./world/sim-backup.ts";
import { SimCluster, urlOf } from "./world/sim-cluster.ts";
import type { SimMember } from "./world/sim-member.ts";

interface StartOptions {
  readonly seed: number;
  readonly patchAuto?: (inputs: AutoInputs) => AutoInputs;
  readonly log?: (line: string) => void;
}

/**
 * Runs one seeded simulation.
 * @throws Error that names the violated invariant and the seed.
 */
export type StartSimulation = (options: StartOptions) => Promise<void>;

const faultyMs = 8_000;

/**
 * A new cluster's `--initial-cluster` includes an address of a running cluster. Neither cluster may affect
 * the other.
 */
export const foreignCluster: StartSimulation = (options) =>
  simulate(options, 3, async (cluster, random) => {
    const production = [...cluster.members];
    cluster.startAll();
    await cluster.until("a leader", () => cluster.leader !== undefined);
    const { id: productionId } = cluster.leader!.server!.cluster;
    // The new cluster differs from the running one in exactly one respect.
    const difference = random.pick(["token", "name", "members"] as const);
    const target = random.pick(production);
    const stale = {
      token: production.map(({ name, peerUrl }) => [name, peerUrl]),
      name: [["s3", target.peerUrl], ...production.map(({ name }) => [name, urlOf(`gone-${name}`)])],
      members: [[target.name, target.peerUrl]],
    }[difference];
    const names = ["s1", "s2"];
    const own = names.map((name) => [name, urlOf(name)]);
    const flags = (pairs: string[][]) => new Map(pairs.map(([name, url]) => [name!, [url!]]));
    const staging = names.map((name) => cluster.outsider(name, flags([...own, ...stale])));
    if (difference === "token") for (const member of staging) member.auto.token = "staging";
    const check = () => {
      const size = Math.max(...production.map(({ server }) => server?.cluster.members().length ?? 0));
      if (size > production.length || staging.some(({ server }) => server?.cluster.id === productionId)) {
        throw new Violation("foreign cluster", `a member with a different ${difference} was added`);
      }
    };
    await disturb(cluster, staging, random, check);
    for (const member of staging) {
      member.crash("kill");
      member.initialCluster = flags(own);
      member.start();
    }
    await cluster.until("the corrected cluster to start", () =>
      staging.every(({ server }) => server?.hasLeader === true),
    );
    check();
  });

/**
 * Several former single-member clusters, sometimes together with an empty member, start with the same
 * `--initial-cluster`. Only one cluster may serve.
 */
export const simultaneousStarts: StartSimulation = (options) =>
  simulate(options, 2 + (options.seed % 2), async (cluster, random) => {
    const { members } = cluster;
    const withData = members.slice(0, random.chance(0.5) ? 2 : members.length);
    await runAlone(cluster, withData);
    const served = new Set<bigint>();
    const check = () => {
      for (const server of cluster.servers) if (server.isLeader) served.add(server.cluster.id);
      if (served.size > 1) throw new Violation("split brain", "two clusters have had a leader");
    };
    await disturb(cluster, members, random, check);
    const empty = members.slice(withData.length);
    await cluster.until("one cluster to serve", () => {
      check();
      return cluster.leader !== undefined && empty.every(({ server }) => server?.hasLeader === true);
    });
    await cluster.run(2_000);
    check();
    const running = withData.filter(({ server }) => server !== undefined);
    if (running.length !== 1)
      throw new Violation("data retention", `${running.length} members with data run`);
  });

/**
 * After a power failure, one member stays down and the rest start with empty data directories. They must not
 * bootstrap a second cluster.
 */
export const unmountedDisks: StartSimulation = (options) =>
  simulate(options, 3, async (cluster, random) => {
    const { members } = cluster;
    cluster.startAll();
    await cluster.until("all members to start", () =>
      members.every(({ server }) => server?.hasLeader === true),
    );
    const { id } = cluster.servers[0]!.cluster;
    for (const member of members) member.crash("power");
    const late = random.pick(members);
    const empty = members.filter((member) => member !== late);
    for (const member of empty) member.unmount();
    await disturb(cluster, empty, random, () => {
      if (cluster.servers.some((server) => server.isLeader && server.cluster.id !== id)) {
        throw new Violation("one cluster", "a second cluster has a leader");
      }
    });
    for (const member of empty) {
      member.crash("kill");
      member.mount();
    }
    cluster.startAll();
    await cluster.until("the cluster to resume", () => cluster.leader?.server?.cluster.id === id);
  });

/**
 * One to three members lose all their disks at random times, also during a restore, while the backup target
 * comes and goes. Sometimes one member keeps its disk and stays down for a while. No cluster may start empty
 * beside a backup, repeat a revision, or replace that member.
 */
export const lostSite: StartSimulation = (options) =>
  simulate(options, 1 + (options.seed % 3), async (cluster, random) => {
    const { members } = cluster;
    const [backup, client] = [new SimBackup(random), new ClusterClient(cluster)];
    for (const member of members) member.backup = backup;
    const put = encodeRequest(KV.method.put, { key: bytesOf(backedUpKey) });
    /** The cluster that has the disks, and the last revision that any cluster has served. */
    let [current, revision] = [0n, 0];
    let isBackedUp = false;

    const checkRestored = (restoredRevision: number) => {
      if (restoredRevision === 1) throw new Violation("restore", "an empty store is served beside a backup");
      if (current !== 0n) throw new Violation("restore", "a backup has replaced a member's data");
      if (restoredRevision <= revision) throw new Violation("restore", "a revision is repeated");
    };
    const check = () => {
      const server = cluster.leader?.server;
      if (server === undefined) return;
      if (server.cluster.id !== current && isBackedUp) checkRestored(server.store.revision);
      [current, revision] = [server.cluster.id, server.store.revision];
    };

    const writeAndBackUp = () => {
      if (random.chance(backup.isReachable ? 0.02 : 0.05)) backup.isReachable = !backup.isReachable;

      const { leader } = cluster;
      if (leader === undefined) return;
      void client.network.call(leader, pathOf(KV.method.put), put);
      if (random.chance(0.2)) backup.upload(leader);
      isBackedUp ||= !backup.isEmpty;
    };
    const run = async (ms: number) => {
      for (let left = ms; left > 0; left -= 50) {
        await cluster.run(50);
        check();
        writeAndBackUp();
      }
    };

    const cutPower = () => {
      for (const member of members) member.crash("power");
    };
    const replaceDisks = () => {
      for (const member of members) member.loseDisk();
      current = 0n;
      for (const member of members) cluster.events.after(random.below(500), () => member.start());
    };

    cluster.startAll();
    for (let round = 0; round < 5; round++) {
      await run(random.below(7_000));
      const candidate = random.pick(members);
      const survivor = random.chance(0.5) && candidate.server?.hasLeader ? candidate : undefined;
      cutPower();

      if (survivor !== undefined) {
        for (const member of members.filter((other) => other !== survivor)) {
          member.loseDisk();
          member.start();
        }
        await run(4_000);
        survivor.start();
        await run(2_000);
        cutPower();
      }

      replaceDisks();
      await run(550);
    }

    backup.isReachable = true;
    await cluster.until("all members to be voters", () => {
      check();
      return members.every(({ server }) => server?.hasLeader === true && !server.cluster.isLearner);
    });
  });

export const startSimulations: readonly StartSimulation[] = [
  foreignCluster,
  simultaneousStarts,
  unmountedDisks,
  lostSite,
];

/**
 * Runs each member as a single-member cluster to give it its own data, then stops it and restores its
 * `--initial-cluster`.
 */
export async function runAlone(cluster: SimCluster, members: readonly SimMember[]): Promise<void> {
  for (const member of members) {
    const { name, peerUrl, initialCluster } = member;
    member.initialCluster = new Map([[name, [peerUrl]]]);
    member.start();
    await cluster.until(`${name} to be the leader`, () => member.server?.isLeader === true);
    await new ClusterClient(cluster).put(member, "owner", name);
    await cluster.run(cluster.random.below(200));
    member.crash("kill");
    member.initialCluster = initialCluster;
  }
}

/**
 * Starts `members` at nearly the same time, then partitions and restarts them at random. Calls `check` every
 * 10 ms.
 */
async function disturb(
  cluster: SimCluster,
  members: readonly SimMember[],
  random: Prng,
  check: () => void,
): Promise<void> {
  const { events, network } = cluster;
  const spreadMs = random.pick([1, 50, 2_000]);
  for (const member of members) events.after(random.below(spreadMs), () => member.start());
  for (let faults = random.below(5); faults > 0; faults--) {
    const [member, other] = [random.pick(members), random.pick(cluster.members)];
    const restart = () => {
      member.crash("power");
      events.after(random.below(1_000), () => member.start());
    };
    const fault = random.chance(0.5) ? restart : () => network.cut(member, other);
    events.after(random.pick([0, random.below(faultyMs / 2)]), fault);
  }
  events.after(random.below(faultyMs / 2) + faultyMs / 2, () => network.heal());
  for (let ms = 0; ms < faultyMs; ms += 10) {
    await cluster.run(10);
    check();
  }
}

async function simulate(
  { seed, patchAuto = (inputs) => inputs, log }: StartOptions,
  size: number,
  run: (cluster: SimCluster, random: Prng) => Promise<void>,
): Promise<void> {
  const settings = { strictReconfigCheck: false };
  const cluster = new SimCluster({
    seed,
    size,
    isAuto: true,
    settings,
    hooks: { patchAuto },
    ...(log && { log }),
  });
  try {
    await run(cluster, new Prng(seed, 11));
  } catch (error) {
    const replay = `npm run suite -- sim --auto --seed ${seed} --seeds 1`;
    throw new Error(`seed ${seed}: ${(error as Error).message}\n  replay: ${replay}`, { cause: error });
  }
}
