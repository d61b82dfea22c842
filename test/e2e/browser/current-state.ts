/** Tests that messages and permissions follow the current state, and that a logout leaves nothing behind. */
import assert from "node:assert/strict";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { httpGet, postJson } from "../../framework/http.ts";
import { freePort } from "../../framework/ports.ts";
import {
  base64,
  button,
  type ConsoleSuite,
  logIn,
  node,
  pressInDialog,
  screenshots,
  setVisible,
} from "./console-page.ts";
import { type ClusterScene, checkEach, checkEachInCluster, type Scene } from "./own-server.ts";
import { createRootUser } from "./protocols.ts";
import { secure } from "./sessions.ts";

export async function checkCurrentState(suite: ConsoleSuite): Promise<void> {
  await checkEach(suite, {
    "current: the page follows the user's permissions, and the list of users": permissions,
    "current: a quiet watch has no gap after a compaction": quietWatch,
    "current: the denial of a watch ends when the user gains the permission": deniedWatch,
    "current: a read that an outage has failed is repeated after it": outage,
    "current: Back shows no key of the previous user": backButton,
  });
  await checkEachInCluster(suite, {
    "current: the login follows the leader and its own member, and links to the others": loginObstacles,
    "current: a login's error ends with an obstacle that the page had not noticed": unnoticedObstacle,
    "current: the list of leases follows the leader, and shows a first lease": leaseList,
    "current: the removal of an unstarted learner leaves healthy members, and no start command": learner,
  });
}

const gone = { state: "hidden" } as const;

async function permissions(scene: Scene): Promise<void> {
  const { page, open } = scene;
  const post = await secure(scene);
  await button(page, "Log out").click();
  await logIn(page, "other", "secret");
  await button(page, "Log out").waitFor();
  await open("users");
  await button(page, "New role").waitFor();

  await post("auth/role/add", { name: "reader" });
  await post("auth/role/grant", { name: "reader", perm: { permType: "READ", key: base64("secret/db") } });
  await button(page, "Revoke read secret/db").waitFor();

  await post("auth/user/revoke", { name: "other", role: "root" });
  await page.getByText("None of your roles has read permission.").waitFor();
  assert.equal(await page.getByRole("link", { name: "Users" }).count(), 0);

  await post("auth/user/grant", { user: "other", role: "reader" });
  await node(page, "secret/db").click();
  await page.getByText("hunter2").waitFor();
  assert.equal(await button(page, "Edit").count(), 0);

  await post("lease/grant", { ID: "7", TTL: "600" });
  await post("auth/role/grant", {
    name: "reader",
    perm: { permType: "READ", key: "AA==", range_end: "AA==" },
  });
  await page.getByRole("link", { name: "Leases" }).click();
  await page.getByText("0000000000000007").waitFor();
  assert.equal(await button(page, "Revoke").count(), 0);
}

async function quietWatch({ server, page, keys, open }: Scene): Promise<void> {
  const writeElsewhere = async () => {
    await keys.put("busy", "");
    const revision = await keys.put("busy", "");
    await postJson(server.clientPort, "/v3/kv/compaction", { revision });
    return revision;
  };
  await open("watch/quiet/?prefix");
  await page.getByText("Watching: 0 events").waitFor();

  // An event in another view is not lost either.
  await open("leases");
  await page.getByText("There are no leases.").waitFor();
  await keys.put("quiet/away", "");
  await writeElsewhere();
  await open("watch");
  await page.getByText("Watching: 1 event,").waitFor();

  await page.getByText(`Watching: 1 event, revision ${await writeElsewhere()}.`).waitFor();
  await setVisible(page, false);
  await eventually("the watch ends", async () =>
    /^etcd_debugging_mvcc_watcher_total 0$/m.test((await httpGet(server.clientPort, "/metrics")).body),
  );
  await keys.put("quiet/hidden", "");
  await setVisible(page, true);
  await page.getByText("Watching: 2 events").waitFor();
  assert.equal(await page.getByText("This watch has a gap.").count(), 0);
}

async function deniedWatch(scene: Scene): Promise<void> {
  const { page, open } = scene;
  const post = await secure(scene);
  await button(page, "Log out").click();
  await logIn(page, "other", "secret");
  await button(page, "Log out").waitFor();
  await open("watch/secret/?prefix");
  await page.getByText("Watching: 0 events").waitFor();

  await post("auth/user/revoke", { name: "other", role: "root" });
  await page.getByText("Permission denied.").waitFor();
  await page.getByRole("link", { name: "Users" }).waitFor(gone);
  await post("auth/user/grant", { user: "other", role: "root" });
  await page.getByText("Not watching.").waitFor();
}

async function leaseList({ cluster, page }: ClusterScene): Promise<void> {
  const [first, ...others] = cluster.members;
  // With this clock, the interval of the list never ends.
  await page.evaluate("void (performance.now = () => 0)");
  await page.getByRole("link", { name: "Leases" }).click();
  await page.getByText("There are no leases.").waitFor();
  await postJson(first!.clientPort, "/v3/lease/grant", { ID: "7", TTL: "600" });
  await page.getByText("0000000000000007").waitFor();

  await Promise.all(others.map((member) => member.kill()));
  await page.getByText("Listing them requires a leader.").waitFor();
  await cluster.startMember(others[0]!);
  await cluster.waitForLeader();
  await page.getByText("0000000000000007").waitFor();
}

async function outage({ page, keys }: Scene): Promise<void> {
  await keys.put("greeting", "");
  await node(page, "greeting").waitFor();
  await page.getByText("Measured at").waitFor();

  await page.route("**/*pb.*/*", (route) => route.abort());
  await page.getByText("No response from").waitFor();
  await button(page, "Measure").click();
  await page.getByRole("region", { name: "Prefix" }).getByRole("alert").waitFor();
  await page.unroute("**/*pb.*/*");
  await page.getByRole("table").getByRole("link", { name: "greeting" }).waitFor();
}

async function learner({ page }: ClusterScene): Promise<void> {
  await page.getByRole("link", { name: "Cluster" }).click();
  await button(page, "Add member").click();
  await page.getByLabel("Name", { exact: true }).fill("late");
  await page.getByLabel("Peer URLs").fill(`http://127.0.0.1:${await freePort()}`);

  // A cluster refuses new members during its first seconds.
  const command = page.getByRole("region", { name: "Start late" });
  await eventually(
    "the learner is added",
    async () => {
      await pressInDialog(page, "Add");
      await command.or(page.getByText("the cluster refuses this")).waitFor();
      return command.isVisible();
    },
    { timeoutMs: 60_000 },
  );
  await page.getByRole("heading", { name: "3 of 4 members healthy" }).waitFor();

  const card = page.getByRole("article").filter({ hasText: "(not started)" });
  await card.getByRole("button", { name: "Remove" }).click();
  await pressInDialog(page, "Remove");
  const headline = page.getByRole("heading", { name: /of 3 members healthy/ });
  assert.equal(await headline.innerText(), "3 of 3 members healthy");
  await command.waitFor(gone);
}

async function backButton(scene: Scene): Promise<void> {
  const { page, open } = scene;
  await secure(scene);
  await open("keys/secret/db");
  await page.getByText("hunter2").waitFor();
  await open("watch/secret/?prefix");
  await page.getByText("Watching: 0 events").waitFor();
  await open("leases");
  await page.reload();
  await button(page, "Log out").click();
  await page.getByRole("dialog", { name: "Log in" }).waitFor();

  await page.goBack();
  await page.waitForURL(/#\/watch$/);
  await logIn(page, "other", "secret");
  await page.getByText("Not watching.").waitFor();
  await page.goBack();
  await page.getByRole("heading", { name: "All keys" }).waitFor();
  assert.doesNotMatch(page.url() + (await page.title()), /secret/);

  // The user's own entries keep their keys.
  await open("keys/secret/db");
  await page.getByText("hunter2").waitFor();
  await open("leases");
  await page.getByText("There are no leases.").waitFor();
  await page.goBack();
  await page.getByText("hunter2").waitFor();
}

async function loginObstacles({ suite, cluster, page }: ClusterScene): Promise<void> {
  const [first, ...others] = cluster.members;
  await createRootUser(first!.clientPort);
  await postJson(first!.clientPort, "/v3/auth/enable", {});
  const login = page.getByRole("dialog", { name: "Log in" });
  await login.waitFor();

  await Promise.all(others.map((member) => member.kill()));
  await login.getByText("This member cannot reach a leader.").waitFor();
  await logIn(page, "root", "secret");
  await login.getByText("requires a leader").waitFor();
  await Promise.all(others.map((member) => cluster.startMember(member)));
  await login.getByText("Logging in is not possible").waitFor(gone);
  await login.getByText("requires a leader").waitFor(gone);
  await logIn(page, "root", "secret");
  await button(page, "Log out").waitFor();

  await first!.kill();
  await page.getByText(`No response from ${first!.name}`).waitFor();
  await button(page, "Log out").click();
  await page.getByText("You are not logged in.").waitFor();
  const link = page.getByRole("link", { name: `Open ${others[0]!.name}` });
  assert.equal(await link.getAttribute("href"), `${others[0]!.url}/console#/cluster`);
  await screenshots(suite, page, "logged-out-of-silent-member");

  await cluster.startMember(first!);
  await login.waitFor();
  await page.getByText("No response from").waitFor(gone);
}

async function unnoticedObstacle({ cluster, page }: ClusterScene): Promise<void> {
  const [first, ...others] = cluster.members;
  await createRootUser(first!.clientPort);
  await postJson(first!.clientPort, "/v3/auth/enable", {});
  const login = page.getByRole("dialog", { name: "Log in" });
  await login.waitFor();

  // A hidden page does not look for obstacles.
  await setVisible(page, false);
  await Promise.all(others.map((member) => member.kill()));
  await logIn(page, "root", "secret");
  const error = login.getByRole("alert").filter({ hasText: /./ });
  await error.waitFor();

  await setVisible(page, true);
  await cluster.startMember(others[0]!);
  await error.waitFor(gone);
}
