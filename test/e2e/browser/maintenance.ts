/** Tests the actions of the cluster view on three members, through the console of a follower. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import type { Page } from "playwright-core";
import packageJson from "../../../package.json" with { type: "json" };
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { Cluster } from "../../framework/cluster/cluster.ts";
import type { ClusterMember } from "../../framework/cluster/member.ts";
import { postJson } from "../../framework/http.ts";
import { base64, type ConsoleSuite, openConsole, screenshots } from "./console-page.ts";
import { createRootUser } from "./protocols.ts";

interface Scene {
  readonly suite: ConsoleSuite;
  readonly cluster: Cluster;
  /** The member that serves the page. */
  readonly home: ClusterMember;
  readonly page: Page;
}

export async function checkMaintenance(suite: ConsoleSuite): Promise<void> {
  const { binary, dir, report } = suite;
  const backups = join(dir, "maintenance-backups");
  mkdirSync(backups);
  const settings = { "backup-to": backups, "election-timeout": 3_000 };
  const cluster = await Cluster.start({ binary, dir: join(dir, "maintenance"), size: 3, settings });
  const leader = await cluster.waitForLeader();
  const home = cluster.members.find((member) => member !== leader)!;
  const checks = {
    "downloads a snapshot that etcdutl restores": snapshot,
    "lists recovery points": recoveryPoints,
    "compacts at a chosen revision": compaction,
    "clears NOSPACE by compacting, defragmenting every member and disarming": noSpace,
    "moves the leader through a follower": moveLeader,
    "adds, promotes and removes a member": membership,
    "offers no action to a user without the root role": withoutRoot,
  };
  for (const [name, check] of Object.entries(checks)) {
    await report.check(
      `maintenance: ${name}`,
      async () => {
        const { page, problems, close } = await openConsole(suite, home.url, { at: "cluster" });
        await page.getByRole("heading", { name: "3 of 3 members healthy" }).waitFor();
        await check({ suite, cluster, home, page }).finally(close);
        assert.deepEqual(problems, []);
      },
      120_000,
    );
  }
  await cluster.close();
}

const post = <Result>({ clientPort }: ClusterMember, path: string, body: object = {}) =>
  postJson<Result>(clientPort, `/v3/${path}`, body);

async function put(member: ClusterMember, key: string, value: string): Promise<string> {
  const request = { key: base64(key), value: base64(value) };
  return (await post<{ header: { revision: string } }>(member, "kv/put", request)).header.revision;
}

/** Opens the confirmation of an action, takes screenshots if `picture` names them, and confirms. */
async function act(
  { suite, page }: Scene,
  button: string,
  picture?: string,
  fields: Record<string, string> = {},
) {
  await page.locator("main").getByRole("button", { name: button, exact: true }).click();
  const dialog = page.getByRole("dialog");
  await dialog.waitFor();
  for (const [name, value] of Object.entries(fields)) await dialog.locator(`[name=${name}]`).fill(value);
  if (picture) await screenshots(suite, page, picture);
  await dialog.getByRole("button").last().click();
}

async function snapshot(scene: Scene): Promise<void> {
  const { suite, page, home } = scene;
  await page.getByRole("article").getByText(`etclite ${packageJson.version}`).nth(2).waitFor();
  await screenshots(suite, page, "cluster-actions");
  // The snapshot exceeds one blob.
  let revision = "";
  for (let i = 0; i < 9; i++) revision = await put(home, "large", String(i).repeat(1_000_000));
  const download = page.waitForEvent("download");
  await act(scene, "Take snapshot", "confirm-snapshot");
  const file = join(suite.dir, "console-snapshot.db");
  await (await download).saveAs(file);
  const utl = (...args: string[]) =>
    spawnSync(suite.binary, ["utl", "snapshot", ...args], { encoding: "utf8" });
  assert.equal(String(JSON.parse(utl("status", file, "-w", "json").stdout).revision), revision);
  const restored = utl("restore", file, "--data-dir", join(suite.dir, "console-restored"));
  assert.equal(restored.status, 0, restored.stderr);
}

async function recoveryPoints(scene: Scene): Promise<void> {
  const { suite, page, home } = scene;
  const revision = await put(home, "backed-up", "yes");
  const list = page.getByRole("region", { name: "Recovery points" });
  let picture: string | undefined = "confirm-recovery-points";
  const isListed = async () => {
    await act(scene, "Recovery points", picture);
    picture = undefined;
    await page.getByRole("dialog").waitFor({ state: "detached" });
    return (await list.textContent())!.includes(`--to-revision ${revision} `);
  };
  await eventually("the revision is listed", isListed, { intervalMs: 2_000 });
  await screenshots(suite, page, "recovery-points");
}

async function compaction(scene: Scene): Promise<void> {
  const { page, home } = scene;
  const first = await put(home, "compacted", "1");
  const second = await put(home, "compacted", "2");
  await put(home, "compacted", "3");
  await act(scene, "Compact", undefined, { revision: "soon" });
  await page.getByText("expected a revision from 1 to").waitFor();
  await page.getByRole("button", { name: "Cancel" }).click();
  await page.getByRole("button", { name: "Discard" }).click();
  await act(scene, "Compact", "confirm-compact", { revision: second });
  await page.getByText(`Compacted at revision ${second}.`).waitFor();
  const read = (revision: string) =>
    post(home, "kv/range", { key: base64("compacted"), revision }).then(JSON.stringify, String);
  assert.match(await read(first), /has been compacted/);
  assert.match(await read(second), new RegExp(base64("2")));
  await act(scene, "Defragment all", "confirm-defragment");
  await page.getByText("Defragmented n1, n2, n3.").waitFor();
}

async function noSpace(scene: Scene): Promise<void> {
  const { suite, cluster, page, home } = scene;
  type Status = { dbSize: string; header: { member_id: string } };
  const statuses = () =>
    Promise.all(cluster.members.map((member) => post<Status>(member, "maintenance/status")));
  for (let i = 0; i < 9; i++) await put(home, "large", String(i).repeat(1_000_000));
  await put(home, "large", "small");
  await eventually("the databases have grown", async () =>
    (await statuses()).every(({ dbSize }) => Number(dbSize) > 8e6),
  );
  for (const { header } of (await statuses()).slice(1)) {
    await post(home, "maintenance/alarm", {
      action: "ACTIVATE",
      memberID: header.member_id,
      alarm: "NOSPACE",
    });
  }
  await page.reload();
  await page.getByText("NOSPACE, raised by n2, n3.").waitFor();
  await screenshots(suite, page, "nospace");
  await act(scene, "Reclaim space", "confirm-reclaim");
  await page.getByText("Space was reclaimed").waitFor();
  for (const { dbSize } of await statuses()) assert.ok(Number(dbSize) < 2e6, dbSize);
  assert.match(await put(home, "accepted", "again"), /^\d+$/);
}

async function moveLeader(scene: Scene): Promise<void> {
  const { cluster, page, home } = scene;
  const leader = await cluster.waitForLeader();
  assert.notEqual(leader, home);
  const third = cluster.members.find((member) => member !== leader && member !== home)!;
  for (const target of [third, home, leader]) {
    await act(scene, `Make leader: ${target.name}`, target === third ? "confirm-move-leader" : undefined);
    await page.getByText(`${target.name} is the leader.`).waitFor();
    assert.equal(await cluster.waitForLeader(), target);
  }
}

async function membership(scene: Scene): Promise<void> {
  const { suite, cluster, page, home } = scene;
  const added = await cluster.newMember();
  const dialog = page.getByRole("dialog");
  /**
   * The server rejects a change until the members have been connected for 5 s, or the learner has caught up.
   */
  const retryUntilAccepted = () =>
    eventually(
      "the change is accepted",
      async () => {
        await page.locator("dialog button:disabled").waitFor({ state: "detached" });
        if ((await dialog.count()) === 0) return true;
        await dialog
          .getByRole("button")
          .last()
          .click({ timeout: 1_000 })
          .catch(() => {});
        return false;
      },
      { intervalMs: 500 },
    );
  const roles = async () => {
    const { members } = await post<{ members: { isLearner?: boolean }[] }>(home, "cluster/member/list", {
      linearizable: true,
    });
    return members
      .map(({ isLearner }) => (isLearner ? "learner" : "voter"))
      .sort()
      .join();
  };
  await act(scene, "Add member", "confirm-add", { name: added.name, urls: added.peerUrl });
  await retryUntilAccepted();
  const command = await page.getByRole("region", { name: "Start n4" }).locator("pre").textContent();
  await page.getByRole("heading", { name: "(not started)" }).waitFor();
  await screenshots(suite, page, "member-added");
  assert.equal(await roles(), "learner,voter,voter,voter");
  cluster.members.push(added);
  added.startFromFile(/--initial-cluster=(\S+)/.exec(command!)![1]!, "existing");
  await act(scene, "Promote: n4", "confirm-promote");
  await retryUntilAccepted();
  assert.equal(await roles(), "voter,voter,voter,voter");
  await act(scene, "Remove: n4", "confirm-remove");
  await retryUntilAccepted();
  assert.equal(await roles(), "voter,voter,voter");
}

async function withoutRoot(scene: Scene): Promise<void> {
  const { suite, page, home } = scene;
  await createRootUser(home.clientPort);
  await post(home, "auth/user/add", { name: "alice", password: "wonder" });
  await post(home, "auth/enable");
  await page.reload();
  await page.getByLabel("User", { exact: true }).fill("alice");
  await page.getByLabel("Password").fill("wonder");
  await page.getByRole("button", { name: "Log in" }).click();
  await page.getByRole("button", { name: "Log out" }).waitFor();
  await page.getByText("Maintenance requires the role root.").waitFor();
  await page.getByRole("article").nth(2).waitFor();
  assert.equal(await page.locator("main").getByRole("button").count(), 0);
  await screenshots(suite, page, "without-root");

  await page.goto(`${home.url}/console#/users`);
  await page.getByText("None of your roles has read permission.").waitFor();
}
