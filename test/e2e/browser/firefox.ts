/** Runs the main jobs in the system's Firefox (`ETCLITE_FIREFOX` or a standard path). */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { postJson } from "../../framework/http.ts";
import { skip } from "../../framework/report.ts";
import { ServerProcess } from "../../framework/server-process.ts";
import { openFirefox, type Tab } from "./bidi.ts";
import { type ConsoleSuite, keysOf } from "./console-page.ts";
import { createRootUser } from "./protocols.ts";

const candidates = [process.env["ETCLITE_FIREFOX"], "/usr/bin/firefox-esr", "/usr/bin/firefox"];

export function checkFirefox({ binary, dir, report }: ConsoleSuite): Promise<void> {
  const check = async () => {
    const executable = candidates.find((path) => path !== undefined && existsSync(path));
    if (executable === undefined) skip("Firefox not found: install firefox-esr, or set ETCLITE_FIREFOX");

    await using tab = await openFirefox(executable, join(dir, "firefox-profile"));
    const server = await ServerProcess.ready({ binary, dir: join(dir, "firefox") });
    await mainJobs(tab, server).finally(() => server.stop());
    assert.deepEqual(tab.problems, []);
  };
  return report.check("Firefox: edits, watches, deletes, undoes and logs in", check, 240_000);
}

async function mainJobs(tab: Tab, server: ServerProcess): Promise<void> {
  const keys = keysOf(server);
  const open = (path: string) => tab.goto(`${server.url}/console#/${path}`);
  const fill = async (selector: string, text: string) => {
    await tab.click(selector);
    await tab.type(text);
  };

  await open("keys");
  await tab.click("button", "New key");
  await fill("[name=key]", "app/config");
  await fill(".editor", "first");
  await tab.click("dialog button", "Put");
  await tab.waitFor(".tree", "config");

  await tab.click("button", "Edit");
  await fill(".editor", " and second");
  await tab.click("dialog button", "Save");
  await tab.waitFor("main pre", "first and second");
  await tab.click("button", "History");
  await tab.waitFor(".diff .added", "first and second");

  await open("watch/app/?prefix");
  await tab.waitFor("main", "Watching: 0 events");
  await postJson(server.clientPort, "/v3/lease/grant", { ID: "7", TTL: "3600" });
  await keys.put("app/lock", "", "7");
  await tab.waitFor(".events", "app/lock");
  await open("leases");
  await tab.waitFor(".leases", "app/lock");

  await open("keys/app/?prefix");
  await tab.click("button", "Delete");
  await tab.click("[name=save]");
  await tab.click("dialog button", "Delete");
  await tab.waitFor(".notices", "Deleted 2 keys.");
  await tab.click("button", "Undo the deletion");
  await tab.click("dialog button", "Restore");
  await tab.waitFor(".notices", "Restored 2 keys.");
  assert.equal(await keys.storedAt("app/config"), "first and second");

  await open("cluster");
  await tab.waitFor("h1", "1 member, healthy");
  await createRootUser(server.clientPort);
  await postJson(server.clientPort, "/v3/auth/enable", {});
  await fill("[name=name]", "root");
  await fill("[name=password]", "secret");
  await tab.click("dialog button", "Log in");
  await tab.click("button", "Log out");
  await tab.waitFor("dialog", "Log in");
  assert.equal(await tab.textOf("main"), "You are not logged in.");
}
