/**
 * The injected failures. Each one is temporary, and the only operator intervention is replacing a disk with
 * an empty one.
 */
import { renameSync, rmSync, writeFileSync } from "node:fs";
import { setTimeout as pause } from "node:timers/promises";
import { corruptFile } from "../../framework/corrupt-randomly.ts";
import type { Random } from "../../framework/random.ts";
import type { UnattendedCluster } from "./unattended-cluster.ts";

type Accident = (world: UnattendedCluster, random: Random) => Promise<unknown>;

const shortMs = 10_000;
const longMs = 25_000;

export const accidents: Readonly<Record<string, Accident>> = {
  "the leader is killed": async (world) => (await world.leader()).signal("KILL"),

  "all members are killed": ({ members }) => Promise.all(members.map((member) => member.signal("KILL"))),

  "a host is powered off temporarily": async ({ members }, random) => {
    const member = random.pick(members);
    await member.host.switchOff();
    await pause(longMs);
    await member.boot();
  },

  "the leader hangs": async (world) => {
    const leader = await world.leader();
    await leader.signal("STOP");
    await pause(shortMs);
    await leader.signal("CONT");
  },

  "a disk is replaced": async ({ members }, random) => {
    const member = random.pick(members);
    await member.host.switchOff();
    member.eraseDisk();
    await member.boot();
  },

  "a file is corrupted on disk": async ({ members }, random) => {
    const member = random.pick(members);
    corruptFile(member.dataDir, random);
    await member.signal("KILL");
  },

  "a disk is full": async ({ members }, random) => {
    const { disk } = random.pick(members);
    await disk.fill(0);
    await pause(longMs);
    await disk.free();
  },

  "all disks are full": async ({ members }) => {
    for (const { disk } of members) await disk.fill(0);
    await pause(shortMs);
    for (const { disk } of members) await disk.free();
  },

  "the leader is partitioned": async (world) => {
    const leader = await world.leader();
    await leader.host.unplug();
    await pause(longMs);
    await leader.host.plugIn();
  },

  "the network switch loses power": async ({ members }) => {
    for (const { host } of members) await host.unplug();
    await pause(shortMs);
    for (const { host } of members) await host.plugIn();
  },

  "a certificate expires and is replaced later": async ({ members, certificates }, random) => {
    const { dir } = random.pick(members);
    await certificates.issue(dir, -0.001);
    await pause(longMs);
    await certificates.issue(dir);
  },

  "all certificates are replaced": ({ members, certificates }) =>
    Promise.all(members.map(({ dir }) => certificates.issue(dir))),

  "all hosts get new addresses": (world) => world.moveAll(),

  "the backup target is unavailable": async ({ backups }) => {
    renameSync(backups, `${backups}.away`);
    writeFileSync(backups, "");
    await pause(longMs);
    rmSync(backups);
    renameSync(`${backups}.away`, backups);
  },
};
