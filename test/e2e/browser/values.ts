/** Tests copying, downloading and restoring a value, attaching a lease, and saving invalid JSON or YAML. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import type { Page } from "playwright-core";
import type { ServerProcess } from "../../framework/server-process.ts";
import { type ConsoleSuite, keysOf, openConsole, screenshot, toUrl } from "./console-page.ts";

export async function checkValues(suite: ConsoleSuite, server: ServerProcess): Promise<void> {
  const { report } = suite;
  const { put, storedAt } = keysOf(server);

  await report.check("copies and downloads a value", async () => {
    const value = "line one\nline two\n";
    await put("/values/copied.txt", value);
    const { page, problems, close } = await openConsole(suite, server.url, {
      at: `keys/${toUrl("/values/copied.txt")}`,
    });
    const download = page.waitForEvent("download");
    await page.getByRole("button", { name: "Download the value" }).click();
    const file = await download;
    assert.equal(file.suggestedFilename(), "copied.txt");
    assert.equal(readFileSync(await file.path(), "utf8"), value);
    await page.context().grantPermissions(["clipboard-read", "clipboard-write"]);
    await page.getByRole("button", { name: "Copy the value" }).click();
    await page.getByText("Copied.", { exact: true }).waitFor();
    assert.equal(await page.evaluate("navigator.clipboard.readText()"), value);
    assert.deepEqual(problems, []);
    await close();
  });

  await report.check("opens an old version and restores it", async () => {
    for (const value of ["one", "two", "three"]) await put("/values/past", value);
    const { page, close } = await openConsole(suite, server.url, { at: `keys/${toUrl("/values/past")}` });
    await page.getByRole("button", { name: "History" }).click();
    const row = page.getByRole("row", { name: "one" });
    // The audit log attributes the write to this host.
    await row.getByText("127.0.0.1").waitFor();
    assert.match((await row.textContent()) ?? "", /\d\d:\d\d:\d\d/);
    await row.getByRole("button", { name: "Open" }).click();
    await page.getByText("Value at revision").waitFor();
    await screenshot(suite, page, "old-version");
    await page.getByRole("button", { name: "Restore this version" }).click();
    await page.getByRole("button", { name: "Edit" }).waitFor();
    assert.equal(await storedAt("/values/past"), "one");
    await close();
  });

  await report.check("saves invalid JSON and YAML only after confirmation", async () => {
    await put("/values/config", '{"a": 1}');
    await put("/values/list.yaml", "a: 1\nb:\n  - 2\n");
    const { page, problems, close } = await openConsole(suite, server.url);
    for (const [key, broken, kind] of [
      ["/values/config", '{"a": 1,}', "JSON"],
      ["/values/list.yaml", "a: 1\nb: [2\n", "YAML"],
    ] as const) {
      await page.goto(`${server.url}/console#/keys/${toUrl(key)}`);
      const before = await storedAt(key);
      await edit(page, broken);
      const question = page.getByRole("dialog", { name: `Invalid ${kind}` });
      await question.waitFor();
      await screenshot(suite, page, `broken-${kind}`);
      await question.getByRole("button", { name: "Cancel" }).click();
      await page.getByText("not saved:").waitFor();
      assert.equal(await storedAt(key), before);
      await page.getByRole("button", { name: "Save" }).click();
      await question.getByRole("button", { name: "Save anyway" }).click();
      await question.waitFor({ state: "detached" });
      // The previous key's notification may still be visible, so wait for the dialog to close instead.
      await page.getByRole("dialog").waitFor({ state: "detached" });
      assert.equal(await storedAt(key), broken);
    }
    // A valid value is saved without confirmation.
    await page.goto(`${server.url}/console#/keys/${toUrl("/values/list.yaml")}`);
    await edit(page, "a: 1\nb: [2]\n");
    await page.getByRole("dialog").waitFor({ state: "detached" });
    assert.equal(await storedAt("/values/list.yaml"), "a: 1\nb: [2]\n");
    assert.deepEqual(problems, []);
    await close();
  });

  await report.check("edits a text with CRLF in the editor, and keeps its line endings", async () => {
    await put("/values/windows", "one\r\ntwo\r\n");
    const { page, close } = await openConsole(suite, server.url, { at: "keys//values/windows" });
    await edit(page, "one\n2\n3");
    await page.getByText("Saved.").waitFor();
    assert.equal(await storedAt("/values/windows"), "one\r\n2\r\n3");
    await close();
  });

  await report.check("gives a new key a lease", async () => {
    const { page, close } = await openConsole(suite, server.url);
    await page.getByRole("button", { name: "New key" }).click();
    await page.getByRole("textbox", { name: "Key" }).fill("/values/leased");
    assert.equal(await page.getByLabel("TTL of the new lease in seconds").isVisible(), false);
    await page.getByRole("combobox", { name: "Lease" }).selectOption("new lease");
    await page.getByLabel("TTL of the new lease in seconds").fill("3");
    await screenshot(suite, page, "new-key");
    await page.getByRole("button", { name: "Put" }).click();
    await page
      .getByRole("region", { name: "Key", exact: true })
      .getByText("Lease", { exact: true })
      .waitFor();
    const endMs = performance.now() + 30_000;
    while ((await storedAt("/values/leased")) !== undefined) {
      assert.ok(performance.now() < endMs, "the key outlived its lease");
      await new Promise((resolve) => setTimeout(resolve, 100));
    }
    await close();
  });
}

async function edit(page: Page, value: string): Promise<void> {
  await page.getByRole("button", { name: "Edit" }).click();
  await page.getByRole("textbox", { name: "Value" }).fill(value);
  await page.getByRole("button", { name: "Save" }).click();
}
