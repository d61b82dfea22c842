/**
 * Runs the main jobs in the system's Firefox (`ETCLITE_FIREFOX` or a standard path), over WebDriver BiDi.
 * Nothing is downloaded.
 */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { firefox } from "playwright-core";
import { postJson } from "../../framework/http.ts";
import { skip } from "../../framework/report.ts";
import { button, type ConsoleSuite, logIn, node, pressInDialog, screenshot } from "./console-page.ts";
import { inScene, type Scene } from "./own-server.ts";
import { createRootUser } from "./protocols.ts";

const candidates = [process.env["ETCLITE_FIREFOX"], "/usr/bin/firefox-esr", "/usr/bin/firefox"];
const name = "Firefox: edits, watches, deletes, undoes and logs in";

export async function checkFirefox(suite: ConsoleSuite): Promise<void> {
  const executablePath = candidates.find((path) => path !== undefined && existsSync(path));
  const check = async () => {
    if (executablePath === undefined) skip("Firefox not found: install firefox-esr, or set ETCLITE_FIREFOX");

    const browser = await firefox.launch({ channel: "moz-firefox", executablePath });
    await inScene({ ...suite, browser }, "firefox", mainJobs).finally(() => browser.close());
  };
  await suite.report.check(name, check, 240_000);
}

async function mainJobs({ suite, server, page, keys, open }: Scene): Promise<void> {
  await button(page, "New key").click();
  await page.getByRole("textbox", { name: "Key" }).fill("app/config");
  await page.getByRole("textbox", { name: "Value" }).fill("first");
  await pressInDialog(page, "Put");
  await node(page, "config").waitFor();

  await button(page, "Edit").click();
  await page.getByRole("textbox", { name: "Value" }).fill("second");
  await pressInDialog(page, "Save");
  await button(page, "History").click();
  await page.getByText("+ second").waitFor();
  await screenshot(suite, page, "firefox");

  await open("watch/app/?prefix");
  await page.getByText("Watching: 0 events").waitFor();
  await postJson(server.clientPort, "/v3/lease/grant", { ID: "7", TTL: "600" });
  await keys.put("app/lock", "", "7");
  await page.getByRole("link", { name: "app/lock" }).waitFor();
  await open("leases");
  await page.getByText(/^(9|10) min$/).waitFor();

  await open("keys/app/?prefix");
  await button(page, "Delete").click();
  await page.getByLabel("Export them").uncheck();
  await pressInDialog(page, "Delete");
  await button(page, "Undo the deletion").click();
  await pressInDialog(page, "Restore");
  await page.getByText("Restored 2 keys.").waitFor();
  assert.equal(await keys.storedAt("app/config"), "second");

  await open("cluster");
  await page.getByRole("heading", { name: "1 member, healthy" }).waitFor();
  await createRootUser(server.clientPort);
  await postJson(server.clientPort, "/v3/auth/enable", {});
  await logIn(page, "root", "secret");
  await button(page, "Log out").click();
  await page.getByRole("dialog", { name: "Log in" }).waitFor();
  assert.equal(await page.locator("main").textContent(), "");
}
