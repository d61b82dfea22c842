/** Tests that typed text is never lost without a question, conflicting saves, and Format. */
import assert from "node:assert/strict";
import type { Page } from "playwright-core";
import { postJson } from "../../framework/http.ts";
import type { ServerProcess } from "../../framework/server-process.ts";
import { type ConsoleSuite, keysOf, openConsole, screenshots } from "./console-page.ts";

const button = (page: Page, name: string) => page.getByRole("button", { name, exact: true });
const dialog = (page: Page, name: string) => page.getByRole("dialog", { name });
const editor = (page: Page) => page.getByRole("textbox", { name: "Value" });
export const typedText = async (page: Page): Promise<string> =>
  (await page.locator(".cm-line").allTextContents()).join("\n");
const changedLines = async (page: Page, name: string): Promise<string[]> => {
  await dialog(page, name).locator(".added").first().waitFor();
  return dialog(page, name).locator(".removed, .added").allTextContents();
};

export async function checkEditing(suite: ConsoleSuite, server: ServerProcess): Promise<void> {
  const { put, remove, storedAt } = keysOf(server);
  /** Runs a check that starts in the editor of a key with `value`. */
  const check = (name: string, value: string, body: (page: Page, key: string) => Promise<void>) =>
    suite.report.check(name, async () => {
      const key = `/editing/${name.replaceAll(/\W+/g, "-")}`;
      await put(key, value);
      const { page, problems, close } = await openConsole(suite, server.url);
      await page.goto(`${server.url}/console#/keys/${key}`);
      await button(page, "Edit").click();
      await editor(page).waitFor();
      await body(page, key);
      assert.deepEqual(problems, []);
      await close();
    });

  await check("prompts before it discards typed text", "old", async (page, key) => {
    await page.keyboard.press("Escape");
    await page.getByRole("dialog").waitFor({ state: "detached" });
    await button(page, "Edit").click();
    await editor(page).fill("typed");
    const question = dialog(page, "Discard your changes?");
    // Chromium lets a page prevent only the first of several close requests.
    for (let presses = 1; presses <= 6; presses++) {
      await page.keyboard.press("Escape");
      assert.equal(await question.count(), presses % 2);
    }
    // The effect of a phone's back gesture.
    await page.evaluate(`document.querySelector("dialog").close()`);
    await button(page, "Keep editing").click();
    assert.ok(await editor(page).isVisible());
    assert.equal(await typedText(page), "typed");
    await button(page, "Cancel").click();
    await screenshots(suite, page, "discard");
    await button(page, "Discard").click();
    await page.getByRole("dialog").waitFor({ state: "detached" });
    assert.equal(await storedAt(key), "old");
    // Other forms are protected too.
    await page.goto(`${server.url}/console#/users`);
    await button(page, "New role").click();
    await page.keyboard.type("name");
    await page.keyboard.press("Escape");
    await question.waitFor();
  });

  await check("keeps typed text across navigation, and prompts before a reload", "old", async (page, key) => {
    await editor(page).fill("typed");
    const prompted = page.waitForEvent("dialog");
    await page.evaluate("setTimeout(() => location.reload())");
    assert.equal((await prompted).type(), "beforeunload");
    await (await prompted).dismiss();
    await page.goBack();
    await page.goto(`${server.url}/console#/leases`);
    assert.equal(await typedText(page), "typed");
    await button(page, "Save").click();
    await page.getByRole("dialog").waitFor({ state: "detached" });
    assert.equal(await storedAt(key), "typed");
    page.on("dialog", () => assert.fail("prompted although the text was saved"));
    await page.reload();
  });

  await check("accepts no typing during a save, and keeps the text if it fails", "old", async (page) => {
    await editor(page).fill("typed");
    const released = Promise.withResolvers<void>();
    await page.route("**/etcdserverpb.KV/Txn", (route) =>
      released.promise.then(() => route.fulfill({ status: 502 })),
    );
    await button(page, "Save").click();
    await page.locator(".editor").click({ force: true });
    await page.keyboard.type("late");
    released.resolve();
    await page.getByText("502").waitFor();
    assert.equal(await typedText(page), "typed");
  });

  await check("shows the diff of a conflicting save", "a: 1\nb: 1", async (page, key) => {
    await editor(page).fill("a: 2\nb: 1");
    await postJson(server.clientPort, "/v3/lease/grant", { ID: "77", TTL: "600" });
    await put(key, "a: 1\nb: 3", "77");
    await button(page, "Save").click();
    const expected = ["− a: 1\n", "− b: 3\n", "+ a: 2\n", "+ b: 1\n"];
    assert.deepEqual(await changedLines(page, "The key was changed"), expected);
    await screenshots(suite, page, "conflict");
    await button(page, "Go back").click();
    assert.deepEqual(await changedLines(page, "Edit the value"), expected);
    assert.equal(await typedText(page), "a: 2\nb: 1");
    await screenshots(suite, page, "merging");
    await editor(page).fill("a: 2\nb: 3");
    await button(page, "Save").click();
    assert.deepEqual(await changedLines(page, "The key was changed"), ["− a: 1\n", "+ a: 2\n"]);
    // A change that arrives during the question is not overwritten unseen either.
    await put(key, "a: 9\nb: 3", "77");
    await button(page, "Overwrite").click();
    await page.getByText("− a: 9").waitFor();
    assert.equal(await storedAt(key), "a: 9\nb: 3");
    await button(page, "Overwrite").click();
    await page.getByText("Saved.", { exact: true }).waitFor();
    assert.equal(await storedAt(key), "a: 2\nb: 3");
    // The key has kept its lease.
    await postJson(server.clientPort, "/v3/lease/revoke", { ID: "77" });
    assert.equal(await storedAt(key), undefined);
  });

  await check("keeps typed text if the key is deleted, or if a new key exists", "old", async (page, key) => {
    await editor(page).fill("typed");
    await remove(key);
    await button(page, "Save").click();
    await dialog(page, "The key was deleted").getByRole("button", { name: "Create" }).click();
    await page.locator("main pre", { hasText: "typed" }).waitFor();
    await button(page, "New key").click();
    await page.getByRole("textbox", { name: "Key" }).fill(key);
    await editor(page).fill("new");
    await button(page, "Put").click();
    assert.deepEqual(await changedLines(page, "The key already exists"), ["− typed\n", "+ new\n"]);
    await page.keyboard.press("Escape");
    assert.equal(await typedText(page), "new");
    assert.equal(await storedAt(key), "typed");
  });

  const compact = '{"id":9007199254740993,"n":1.0}';
  await check("formats JSON as one undoable edit", compact, async (page) => {
    await button(page, "Format JSON").click();
    assert.equal(await typedText(page), '{\n  "id": 9007199254740993,\n  "n": 1.0\n}');
    await page.keyboard.press("Control+z");
    assert.equal(await typedText(page), compact);
    await editor(page).fill('{"a": 1,}');
    await button(page, "Format JSON").click();
    await page.getByRole("alert").getByText("position 8").waitFor();
    assert.equal(await typedText(page), '{"a": 1,}');
    await screenshots(suite, page, "format");
  });
}
