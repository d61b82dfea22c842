/** Tests searching, selecting, exporting, deleting and importing multiple keys in the console. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { postJson } from "../../framework/http.ts";
import type { ServerProcess } from "../../framework/server-process.ts";
import { base64, type ConsoleSuite, node, openConsole, screenshot } from "./console-page.ts";

interface Range {
  readonly kvs?: readonly { readonly key: string; readonly value: string }[];
}

export async function checkBulkActions(suite: ConsoleSuite, server: ServerProcess): Promise<void> {
  const { report } = suite;
  const put = (key: string, value: string | Uint8Array) =>
    postJson(server.clientPort, "/v3/kv/put", {
      key: base64(key),
      value: Buffer.from(value).toString("base64"),
    });
  const below = async (prefix: string): Promise<unknown> => {
    const request = { key: base64(`${prefix}/`), range_end: base64(`${prefix}0`) };
    const { kvs = [] } = await postJson<Range>(server.clientPort, "/v3/kv/range", request);
    return kvs.map(({ key, value }) => [key, value]);
  };

  await report.check("exports and deletes a directory, then imports it again", async () => {
    for (let i = 0; i < 250; i++) await put(`/shop/item/${i}`, `value ${i}`);
    await put("/shop/binary", new Uint8Array([0, 0xff, 0x80]));
    await put("/shop/text", 'grüße "👋"\n');
    await put("/shopping", "is another prefix");
    const before = await below("/shop");
    const { page, problems, close } = await openConsole(suite, server.url);
    await node(page, "shop/").waitFor();
    await page.getByRole("button", { name: "Select" }).click();
    const boxOf = (name: string) => page.getByRole("treeitem", { name, exact: true }).locator(".box").first();
    await boxOf("shop/").click();
    await page.getByText("1 selected").waitFor();
    // Items inside a selected directory are not counted separately.
    await boxOf("/").click();
    await page.getByText("1 selected").waitFor();
    await boxOf("shop/").click();
    await page.getByText("A ticked directory includes all of its keys.").waitFor();
    await boxOf("/").click();
    await page.getByText("Select keys and directories").waitFor();
    await boxOf("shop/").click();
    await screenshot(suite, page, "selected");
    await page.getByRole("button", { name: "Delete" }).click();
    const dialog = page.getByRole("dialog", { name: "Delete 252 keys?" });
    const download = page.waitForEvent("download");
    await dialog.getByRole("button", { name: "Delete" }).click();
    const file = await (await download).path();
    await page.getByText("Deleted 252 keys.").waitFor();
    assert.deepEqual(await below("/shop"), []);
    assert.equal((JSON.parse(readFileSync(file, "utf8")) as unknown[]).length, 252);
    await node(page, "shopping").waitFor();

    // Recreate one of the keys with a different value before the import.
    await put("/shop/text", "newer");
    const chooser = page.waitForEvent("filechooser");
    await page.getByRole("button", { name: "Import" }).click();
    await (await chooser).setFiles(file);
    await page.getByText("251 new, 0 unchanged, 1 with a different value.").waitFor();
    await screenshot(suite, page, "import");
    await page.getByLabel("Overwrite").check();
    await page.getByRole("dialog").getByRole("button", { name: "Import" }).click();
    await page.getByText("Imported 252 keys.").waitFor();
    assert.deepEqual(await below("/shop"), before);
    assert.deepEqual(problems, []);
    await close();
  });

  await report.check("imports the keys of a file with sections, and names those that it skips", async () => {
    const { page, close } = await openConsole(suite, server.url);
    const chooser = page.waitForEvent("filechooser");
    await page.getByRole("button", { name: "Import" }).click();
    const buffer = Buffer.from('{"keys": {"/site/a": 1.10}, "roles": {"r": []}, "users": {"u": {}}}');
    await (await chooser).setFiles({ name: "site.json", mimeType: "application/json", buffer });
    await page.getByText("The console skips the roles and users of site.json.").waitFor();
    await page.getByRole("dialog").getByRole("button", { name: "Import" }).click();
    await page.getByText("Imported 1 key.").waitFor();
    assert.deepEqual(await below("/site"), [[base64("/site/a"), base64("1.10")]]);
    await postJson(server.clientPort, "/v3/kv/deleterange", { key: base64("/site/a") });
    await close();
  });

  await report.check("finds keys by substring and selects them by keyboard", async () => {
    const { page, close } = await openConsole(suite, server.url);
    await page.getByRole("searchbox").fill("M/24");
    await page.keyboard.press("Enter");
    await page.getByText("11 keys found").waitFor();
    await page.getByRole("button", { name: "Select" }).press("Enter");
    await node(page, "/shop/item/24").waitFor();
    await page.getByRole("treeitem").first().focus();
    await page.keyboard.press("Space");
    await page.keyboard.press("ArrowDown");
    await page.keyboard.press("Space");
    await page.getByText("2 selected").waitFor();
    await page.getByRole("button", { name: "Delete", exact: true }).press("Enter");
    const dialog = page.getByRole("dialog", { name: "Delete 2 keys?" });
    await dialog.getByText("/shop/item/24, /shop/item/240").waitFor();
    await page.keyboard.press("Escape");
    await dialog.waitFor({ state: "detached" });
    // Clearing the search restores the tree.
    await page.getByRole("searchbox").fill("");
    await node(page, "shop/").waitFor();
    await close();
  });
}
