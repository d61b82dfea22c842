/**
 * The injected failures. Each one is temporary, and the only operator intervention is replacing a disk with
 * an empty one.
 */
import { renameSync, rmSync, writeFileSync } from "node:fs";
import { corruptFile } from "../../framework/corrupt-randomly.ts";
import type { Random } from "../../framework/random.ts";
import { pause } from "./host.ts";
import type { UnattendedCluster } from "./unattended-cluster.ts";

type Accident = (world: UnattendedCluster, random: Random) => Promise<unknown>;

const shortMs = 10_000;
const longMs = 25_000;

export const accidents: Readonly<Record<string, Accident>> = {
  "the leader is killed": async (world) => (await world.leader()).server?.kill(),

  "all members are killed": ({ hosts }) => Promise.all(hosts.map(({ server }) => server?.kill())),

  "a host is powered off temporarily": async ({ hosts }, random) => {
    const host = random.pick(hosts);
    await host.switchOff();
    await pause(longMs);
    host.switchOn();
  },

  "the leader hangs": async (world) => {
    const { server } = await world.leader();
    server?.signal("SIGSTOP");
    await pause(shortMs);
    server?.signal("SIGCONT");
  },

  "a disk is replaced": async ({ hosts }, random) => {
    const host = random.pick(hosts);
    await host.switchOff();
    host.eraseDisk();
    host.switchOn();
  },

  "a file is corrupted on disk": async ({ hosts }, random) => {
    const host = random.pick(hosts);
    corruptFile(host.dataDir, random);
    await host.server?.kill();
  },

  "a disk is full": async ({ hosts }, random) => {
    const { disk } = random.pick(hosts);
    await disk.fill(0);
    await pause(longMs);
    await disk.free();
  },

  "all disks are full": async ({ hosts }) => {
    for (const { disk } of hosts) await disk.fill(0);
    await pause(shortMs);
    for (const { disk } of hosts) await disk.free();
  },

  "the leader is partitioned": async (world) => {
    const leader = await world.leader();
    await leader.unplug();
    await pause(longMs);
    await leader.plugIn();
  },

  "the network switch loses power": async ({ hosts }) => {
    for (const host of hosts) await host.unplug();
    await pause(shortMs);
    for (const host of hosts) await host.plugIn();
  },

  "a certificate expires and is replaced later": async ({ hosts, certificates }, random) => {
    const { dir } = random.pick(hosts);
    await certificates.issue(dir, -0.001);
    await pause(longMs);
    await certificates.issue(dir);
  },

  "all certificates are replaced": ({ hosts, certificates }) =>
    Promise.all(hosts.map(({ dir }) => certificates.issue(dir))),

  "all hosts get new addresses": (world) => world.moveAll(),

  "the backup target is unavailable": async ({ backups }) => {
    renameSync(backups, `${backups}.away`);
    writeFileSync(backups, "");
    await pause(longMs);
    rmSync(backups);
    renameSync(`${backups}.away`, backups);
  },
};
