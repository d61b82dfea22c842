/** Tests that an undo stays within reach after a reload, an interruption or other clients' writes. */
import assert from "node:assert/strict";
import type { Page } from "playwright-core";
import {
  base64,
  button,
  type ConsoleSuite,
  keysOf,
  logIn,
  node,
  pressInDialog,
  screenshots,
} from "./console-page.ts";
import { numbered, storeOf } from "./many-keys.ts";
import { type ClusterScene, checkEach, checkEachInCluster, type Scene } from "./own-server.ts";
import { secure } from "./sessions.ts";

export async function checkRepeatedUndo(suite: ConsoleSuite): Promise<void> {
  await checkEach(suite, {
    "undo: selects the user's whole action after a reload, and again after an interruption": wholeAction,
    "undo: selects none of another client's deletions, and overwrites only selected keys": foreignDeletions,
    "undo: selects no last step of a deletion, although that has included a new key": lastStep,
    "undo: is offered to a user with a part of the keys, whose import names the others": partialAccess,
  });
  await checkEachInCluster(suite, { "undo: completes across a change of leader": leaderChange });
}

/** Deletes all keys at the top level in one action, which takes a request for each hundred. */
async function deleteAll(page: Page, keys: readonly string[]): Promise<void> {
  await node(page, keys[0]!).waitFor();
  await button(page, "Select").click();
  await button(page, "All").click();
  await page.getByRole("region", { name: "Keys" }).getByRole("button", { name: "Delete" }).click();
  await pressInDialog(page, "Delete");
  await page.locator(".notice", { hasText: `Deleted ${keys.length} keys. ${keys[0]}` }).waitFor();
}

const transactions = "**/etcdserverpb.KV/Txn";

async function wholeAction({ suite, page, store, keys }: Scene): Promise<void> {
  const lost = numbered("lost-", 300);
  await store.put(lost);

  // Another client deletes a key between the requests of the action.
  let isInterleaved = false;
  await page.route(transactions, async (route) => {
    if (!isInterleaved && (await store.count("lost-")) === 200) {
      isInterleaved = true;
      await store.put(["finished"]);
      await keys.remove("finished");
    }
    await route.continue();
  });
  await deleteAll(page, lost);
  await page.unroute(transactions);
  await store.put(["live"]);

  await page.reload();
  await button(page, "Undo the deletion").click();
  await page.getByText("300 new, 0 unchanged").waitFor();
  await screenshots(suite, page, "undo-own");
  await page.route(transactions, async (route) =>
    (await store.count("lost-")) > 0 ? route.abort() : route.continue(),
  );
  await pressInDialog(page, "Restore");
  await page.getByText("Stopped after writing 100 of 300 keys").waitFor();
  await page.unroute(transactions);

  await page.reload();
  await button(page, "Undo the deletion").click();
  await page.getByText("200 new, 100 unchanged").waitFor();
  await pressInDialog(page, "Restore");
  await page.getByText("Restored 200 keys.").waitFor();
  assert.deepEqual([await store.count("lost-"), await store.count("finished")], [300, 0]);
}

async function foreignDeletions({ suite, page, store, keys, open }: Scene): Promise<void> {
  await keys.put("app/token", "revoked");
  await keys.remove("app/token");
  await keys.put("app/token", "valid");
  await store.put(numbered("app/lost/", 3));
  await store.removePrefix("app/lost/");

  await open("keys/app/?prefix");
  await page.getByRole("heading", { name: "app/" }).waitFor();
  await button(page, "Undo the deletion").click();
  await page.getByText("Select the deletions to undo.").waitFor();
  assert.ok(await button(page, "Restore").isDisabled());
  await screenshots(suite, page, "undo-unselected");

  await page.getByLabel("3 keys at revision").check();
  await page.getByText("3 new, 0 unchanged, 0 with a different value").waitFor();
  await pressInDialog(page, "Restore");
  await page.getByText("Restored 3 keys.").waitFor();
  assert.equal(await keys.storedAt("app/token"), "valid");
}

async function lastStep({ page, store, open }: Scene): Promise<void> {
  await store.put([...numbered("app/config/", 3), ...numbered("app/jobs/", 3)]);
  await store.removePrefix("app/config/");
  await store.put(["app/jobs/new"]);
  await store.removePrefix("app/jobs/");

  await open("keys/app/?prefix");
  await page.getByRole("heading", { name: "app/" }).waitFor();
  await button(page, "Undo the deletion").click();
  await page.getByLabel("All deletions (7 keys)").waitFor();
  assert.ok(await button(page, "Restore").isDisabled());
}

async function partialAccess(scene: Scene): Promise<void> {
  const { page } = scene;
  await scene.store.put(["app-1", "app-2"]);
  await scene.store.removePrefix("app-");
  const post = await secure(scene);
  const perm = { permType: "READWRITE", key: base64("app-"), range_end: base64("app.") };
  await post("auth/role/add", { name: "app" });
  await post("auth/role/grant", { name: "app", perm });
  await post("auth/user/add", { name: "ann", password: "secret" });
  await post("auth/user/grant", { user: "ann", role: "app" });
  await button(page, "Log out").click();
  await logIn(page, "ann", "secret");

  await button(page, "Undo the deletion").click();
  await pressInDialog(page, "Restore");
  await page.getByText("Restored 2 keys.").waitFor();

  const chooser = page.waitForEvent("filechooser");
  await button(page, "Import").click();
  const buffer = Buffer.from('{"keys": {"app-3": "x", "secret/db": "x"}}');
  await (await chooser).setFiles({ name: "keys.json", mimeType: "application/json", buffer });
  await page.getByText("you may not read and write them: 1 key (secret/db)").waitFor();
  await pressInDialog(page, "Import");
  await page.getByText("Imported 1 key. Skipped").waitFor();
}

async function leaderChange({ cluster, page }: ClusterScene): Promise<void> {
  const leader = await cluster.waitForLeader();
  const follower = cluster.members.find((member) => member !== leader)!;
  const store = storeOf(follower.clientPort);
  const lost = numbered("lost-", 300);
  await store.put(lost);
  await keysOf(follower.server!).put(lost.at(-1)!, "last");
  await page.goto(`${follower.url}/console`);
  await deleteAll(page, lost);
  await button(page, "Undo").click();
  await page.getByText("300 new, 0 unchanged").waitFor();

  // The follower forwards the second batch to a leader that no longer exists.
  let batches = 0;
  await page.route(transactions, async (route) => {
    if (++batches === 2) await leader.kill();
    await route.continue();
  });
  await pressInDialog(page, "Restore");
  const [done, stopped] = [
    page.getByText("Restored 300 keys."),
    page.getByText("Restore again to write the rest."),
  ];
  await done.or(stopped).waitFor({ timeout: 60_000 });
  if (await stopped.isVisible()) {
    await cluster.waitForLeader();
    await pressInDialog(page, "Restore");
    await done.waitFor();
  }
  assert.deepEqual(
    [await store.count("lost-"), await keysOf(follower.server!).storedAt(lost.at(-1)!)],
    [300, "last"],
  );
}
