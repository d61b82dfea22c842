/**
 * The injected failures. Each one is temporary, and the only operator intervention is replacing a disk with
 * an empty one.
 */
import { renameSync, rmSync, writeFileSync } from "node:fs";
import type { Random } from "../../support/random.ts";
import { damage } from "../members/damage.ts";
import { pause } from "./machine.ts";
import type { World } from "./world.ts";

type Accident = (world: World, random: Random) => Promise<unknown>;

const shortMs = 10_000;
const longMs = 25_000;

export const accidents: Readonly<Record<string, Accident>> = {
  "the leader is killed": async (world) => (await world.leader()).server?.kill(),

  "all members are killed": ({ machines }) => Promise.all(machines.map(({ server }) => server?.kill())),

  "a host is powered off temporarily": async ({ machines }, random) => {
    const machine = random.pick(machines);
    await machine.switchOff();
    await pause(longMs);
    machine.switchOn();
  },

  "the leader hangs": async (world) => {
    const { server } = await world.leader();
    server?.signal("SIGSTOP");
    await pause(shortMs);
    server?.signal("SIGCONT");
  },

  "a disk is replaced": async ({ machines }, random) => {
    const machine = random.pick(machines);
    await machine.switchOff();
    machine.eraseDisk();
    machine.switchOn();
  },

  "a file is corrupted on disk": async ({ machines }, random) => {
    const machine = random.pick(machines);
    damage(machine.dataFolder, random);
    await machine.server?.kill();
  },

  "a disk is full": async ({ machines }, random) => {
    const { disk } = random.pick(machines);
    await disk.fill(0);
    await pause(longMs);
    await disk.free();
  },

  "all disks are full": async ({ machines }) => {
    for (const { disk } of machines) await disk.fill(0);
    await pause(shortMs);
    for (const { disk } of machines) await disk.free();
  },

  "the leader is partitioned": async (world) => {
    const leader = await world.leader();
    await leader.unplug();
    await pause(longMs);
    await leader.plugIn();
  },

  "the network switch loses power": async ({ machines }) => {
    for (const machine of machines) await machine.unplug();
    await pause(shortMs);
    for (const machine of machines) await machine.plugIn();
  },

  "a certificate expires and is replaced later": async ({ machines, certificates }, random) => {
    const { folder: dir } = random.pick(machines);
    await certificates.issue(dir, -0.001);
    await pause(longMs);
    await certificates.issue(dir);
  },

  "all certificates are replaced": ({ machines, certificates }) =>
    Promise.all(machines.map(({ folder: dir }) => certificates.issue(dir))),

  "all hosts get new addresses": (world) => world.moveAll(),

  "the backup target is unavailable": async ({ backups }) => {
    renameSync(backups, `${backups}.away`);
    writeFileSync(backups, "");
    await pause(longMs);
    rmSync(backups);
    renameSync(`${backups}.away`, backups);
  },
};
