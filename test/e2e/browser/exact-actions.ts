/** Tests that an action covers what its question or its count names, also if its response is lost. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import type { Page } from "playwright-core";
import { postJson } from "../../framework/http.ts";
import { base64, button, type ConsoleSuite, node, pressInDialog, screenshots } from "./console-page.ts";
import { numbered } from "./many-keys.ts";
import { checkEach, type Scene } from "./own-server.ts";

export const checkExactActions = (suite: ConsoleSuite) =>
  checkEach(suite, {
    "exact: a selection includes collapsed and unloaded keys": selection,
    "exact: a deletion asks again if the keys have changed": changedKeys,
    "exact: a deletion or a save without a response finds its outcome": lostResponse,
    "exact: a new key keeps the lease of the one it overwrites": overwrittenLease,
    "exact: similar keys look different, and a deleted one is offered": similarKeys,
  });

async function exportedCount(page: Page): Promise<number> {
  const download = page.waitForEvent("download");
  await page.getByRole("region", { name: "Keys" }).getByRole("button", { name: "Export" }).click();
  return (JSON.parse(readFileSync(await (await download).path(), "utf8")) as unknown[]).length;
}

async function selection({ suite, page, store }: Scene): Promise<void> {
  await store.put(["a/1", "a/2", "b/3", ...numbered("top-", 1_000)]);
  await page.reload();
  await button(page, "Select").click();
  for (const name of ["a/", "1", "2", "b/", "3", "a/"]) await node(page, name).click();
  await page.getByText("3 selected").waitFor();
  await screenshots(suite, page, "collapsed-selection");
  assert.equal(await exportedCount(page), 3);

  await button(page, "All").click();
  await page.getByText("1,002 selected").waitFor();
  assert.equal(await exportedCount(page), 1_003);
}

async function changedKeys({ suite, page, store, open }: Scene): Promise<void> {
  await store.put(numbered("p/seen-", 3));
  await open("keys/p/?prefix");
  await button(page, "Delete").click();
  await page.getByRole("dialog", { name: "Delete 3 keys?" }).waitFor();
  await store.put(numbered("p/unseen-", 50));

  await pressInDialog(page, "Delete");
  await page.getByText("The question named 3 keys, and now the deletion covers 53 keys.").waitFor();
  assert.equal(await store.count("p/"), 53);
  await screenshots(suite, page, "delete-changed");

  // A busy writer cannot prevent the deletion.
  await store.put(["p/busy"]);
  await pressInDialog(page, "Delete anyway");
  await page.getByText("Deleted 54 keys.").waitFor();
}

/** Drops the response of the first transaction after which `isApplied`. */
async function loseResponse({ page }: Scene, isApplied: () => Promise<boolean>): Promise<void> {
  let isLost = false;
  await page.route("**/etcdserverpb.KV/Txn", async (route) => {
    if (isLost) return route.fallback();

    const response = await route.fetch();
    isLost = await isApplied();
    return isLost ? route.abort() : route.fulfill({ response });
  });
}

async function lostResponse(scene: Scene): Promise<void> {
  const { page, store, keys, open } = scene;
  await store.put(numbered("p/", 5));
  await open("keys/p/?prefix");
  await loseResponse(scene, async () => (await store.count("p/")) === 0);
  await button(page, "Delete").click();
  await pressInDialog(page, "Delete");
  await page.getByText("Deleted 5 keys.").waitFor();

  await loseResponse(scene, async () => (await store.count("p/")) === 5);
  await button(page, "Undo").click();
  await pressInDialog(page, "Restore");
  await page.getByText("Restored 5 keys.").waitFor();

  await open("keys/p/00000");
  await loseResponse(scene, async () => (await keys.storedAt("p/00000")) === "typed");
  await button(page, "Edit").click();
  await page.getByRole("textbox", { name: "Value" }).fill("typed");
  await pressInDialog(page, "Save");
  await page.getByText("Saved.").waitFor();
  await page.getByRole("dialog").waitFor({ state: "detached" });
  assert.equal(await page.evaluate("document.activeElement.textContent"), "Edit");
}

async function overwrittenLease({ page, server, keys }: Scene): Promise<void> {
  await postJson(server.clientPort, "/v3/lease/grant", { ID: "7", TTL: "600" });
  await keys.put("lock", "holder", "7");
  await button(page, "New key").click();
  await page.getByRole("textbox", { name: "Key" }).fill("lock");
  await pressInDialog(page, "Put");
  await page.getByText("The key keeps its lease 0000000000000007").waitFor();
  await pressInDialog(page, "Overwrite");
  await page.getByText("Saved.").waitFor();

  const request = { key: base64("lock") };
  const { kvs } = await postJson<{ kvs: { lease?: string }[] }>(server.clientPort, "/v3/kv/range", request);
  assert.equal(kvs[0]!.lease, "7");
}

async function similarKeys({ suite, page, store, keys }: Scene): Promise<void> {
  await store.put(["my key", "my  key", " my key", "my key ", "dom\\user", "jobs/1", "jobs/10"]);
  await keys.remove("jobs/1");
  await page.reload();
  await node(page, "jobs/").waitFor();
  const names = await page.locator(".tree .name").allInnerTexts();
  assert.equal(new Set(names.map((name) => name.trim())).size, 6);
  await screenshots(suite, page, "similar-keys");

  await page.context().grantPermissions(["clipboard-read", "clipboard-write"]);
  await node(page, "dom\\\\user").click();
  await button(page, "Copy the key").click();
  await page.getByText("Copied.").waitFor();
  assert.equal(await page.evaluate("navigator.clipboard.readText()"), "dom\\user");

  await page.getByRole("searchbox").fill("jobs/1");
  await page.keyboard.press("Enter");
  await node(page, "jobs/10").waitFor();
  await button(page, "Look up a deleted key with this name").click();
  await page.getByText("This key does not currently exist.").waitFor();
}
