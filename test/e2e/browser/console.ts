/** Exercises every console view as a user would, on desktop and phone screens, in light and dark themes. */
import assert from "node:assert/strict";
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import type { Page } from "playwright-core";
import { postJson } from "../../framework/http.ts";
import { ServerProcess } from "../../framework/server-process.ts";
import { checkBulkActions } from "./bulk-actions.ts";
import {
  base64,
  type ConsoleSuite,
  colorSchemes,
  covered,
  keysOf,
  logIn,
  node,
  openConsole,
  screens,
  screenshot,
  tooWide,
  toUrl,
} from "./console-page.ts";
import { checkEditing, typedText } from "./editing.ts";
import { checkFailureHandling } from "./failure-handling.ts";
import { checkLive } from "./live.ts";
import { checkObjects } from "./objects.ts";
import { createRootUser } from "./protocols.ts";
import { leaseIds, longKey, writeManyKeys, writeSampleData } from "./sample-data.ts";
import { checkValues } from "./values.ts";

export async function checkConsole(suite: ConsoleSuite): Promise<void> {
  mkdirSync(suite.pictures, { recursive: true });
  const { binary, dir, report } = suite;
  const server = await ServerProcess.ready({
    binary,
    dir: join(dir, "console"),
    flags: [`--audit-log=${join(dir, "audit.log")}`],
  });
  await writeSampleData(server.clientPort);
  for (const screen of screens) {
    for (const colorScheme of colorSchemes) {
      await report.check(
        `every view on a ${screen.name}, ${colorScheme}`,
        async () => {
          const appearance = { viewport: screen.viewport, colorScheme };
          const { page, problems, close } = await openConsole(suite, server.url, appearance);
          const take = async (name: string) => {
            assert.deepEqual(await covered(page), [], `covered in ${name}`);
            assert.deepEqual(await tooWide(page), [], `too wide in ${name}`);
            await screenshot(suite, page, `${name}-${screen.name}-${colorScheme}`);
          };
          await visitAllViews(page, server, take);
          assert.deepEqual(problems, []);
          await close();
        },
        120_000,
      );
    }
  }
  await report.check("opens on Keys, and links to a key by its name", () => firstVisit(suite, server));
  await report.check("shows metrics when its URL has Basic credentials", async () => {
    const url = server.url.replace("//", "//user:password@");
    const { page, close } = await openConsole(suite, url, { at: "metrics" });
    await page.locator('path.line[d*="L"]').first().waitFor({ state: "attached" });
    await close();
  });
  await report.check("creates and deletes a key", () => editing(suite, server));
  await checkEditing(suite, server);
  await checkValues(suite, server);
  await checkObjects(suite, server);
  await checkBulkActions(suite, server);
  await checkLive(suite, server);
  await report.check("is usable by keyboard alone", () => byKeyboard(suite, server));
  await report.check(
    "opens levels of a tree of 100,000 keys quickly",
    () => manyKeys(suite, server),
    120_000,
  );
  await checkFailureHandling(suite, server, "/many");
  await report.check("shows an alarm in every view until it is disarmed", () => alarm(suite, server));
  await report.check("logs in and respects the user's permissions", () => permissions(suite, server));
  await server.stop();
}

async function visitAllViews(
  page: Page,
  server: ServerProcess,
  take: (name: string) => Promise<unknown>,
): Promise<void> {
  await node(page, "services/").click();
  await node(page, "api/").click();
  await node(page, "config").click();
  await page.getByText('"replicas": 5').waitFor();
  await take("key");
  await page.getByRole("button", { name: "History" }).click();
  await page.locator(".diff .added").first().waitFor();
  await take("history");
  await page.goto(`${server.url}/console#/keys/${toUrl("/registry/pods/default/web-1")}`);
  await page.getByText("kind: Pod").waitFor();
  await take("kubernetes");
  await page.goto(`${server.url}/console#/keys`);
  await page.getByRole("searchbox").fill("leases/");
  await page.keyboard.press("Enter");
  await node(page, longKey).waitFor();
  await take("found");
  await page.goto(`${server.url}/console#/watch/${toUrl(longKey)}`);
  await page.getByText("Watching: 0 events").waitFor();
  await keysOf(server).put(longKey, "a value of a few words, to fill the column", leaseIds[1]);
  await page.getByText("Watching: 1 event,").waitFor();
  await take("watch");
  await page.goto(`${server.url}/console#/leases`);
  await page.getByText("/locks/backup").waitFor();
  await take("leases");
  await page.goto(`${server.url}/console#/cluster`);
  await page.getByRole("heading", { name: "1 member, healthy" }).waitFor();
  const cards = (await page.locator(".cards").boundingBox())!;
  const button = (await page.locator(".cards + * button").first().boundingBox())!;
  assert.ok(button.y - (cards.y + cards.height) >= 8, "the cluster's buttons touch the cards");
  await take("cluster");
  await page.goto(`${server.url}/console#/users`);
  await page.locator("main .card, main .problem").first().waitFor();
  await take("users");
  await page.goto(`${server.url}/console#/metrics`);
  await page.locator('path.line[d*="L"]').first().waitFor({ state: "attached" });
  await take("metrics");
}

async function firstVisit(suite: ConsoleSuite, server: ServerProcess): Promise<void> {
  const { put, remove } = keysOf(server);
  await put("greeting", "hello");
  const { page, problems, close } = await openConsole(suite, server.url);
  await page.goto(server.url);
  await node(page, "greeting").click();
  await page.waitForURL(`${server.url}/console#/keys/greeting`);

  await page.reload();
  await page.locator("pre", { hasText: "hello" }).waitFor();
  assert.deepEqual(problems, []);
  await close();
  await remove("greeting");
}

async function editing(suite: ConsoleSuite, server: ServerProcess): Promise<void> {
  const { page, problems, close } = await openConsole(suite, server.url);
  await page.getByRole("button", { name: "New key" }).click();
  await page.getByRole("textbox", { name: "Key" }).fill("/edit/me");
  await page.getByRole("textbox", { name: "Value" }).fill("<b>first</b>");
  await page.getByRole("button", { name: "Put" }).click();
  await page.locator("pre", { hasText: "<b>first</b>" }).waitFor();
  await page.getByRole("button", { name: "Delete" }).click();
  await page.getByRole("dialog").getByRole("button", { name: "Delete" }).click();
  await page.getByText("This key does not currently exist.").waitFor();
  await page.getByRole("button", { name: "History" }).click();
  await page.getByRole("cell", { name: "deleted" }).waitFor();
  assert.deepEqual(problems, []);
  await close();
}

async function byKeyboard(suite: ConsoleSuite, server: ServerProcess): Promise<void> {
  const { page, close } = await openConsole(suite, server.url);
  await node(page, "services/").waitFor();
  await page.getByRole("treeitem").first().focus();
  const focused = () => page.evaluate(`document.activeElement?.getAttribute("aria-label")`);
  for (let i = 0; i < 20 && (await focused()) !== "services/"; i++) await page.keyboard.press("ArrowDown");
  await page.keyboard.press("ArrowRight");
  await node(page, "api/").waitFor();
  await page.keyboard.press("ArrowRight");
  assert.equal(await focused(), "api/");
  await page.keyboard.press("Enter");
  await node(page, "address").waitFor();
  await page.keyboard.press("ArrowDown");
  await page.keyboard.press("Enter");
  await page.locator("pre", { hasText: "10.0.0.3:8080" }).waitFor();
  await page.getByRole("searchbox").fill("ler/ADD");
  await page.keyboard.press("Enter");
  await node(page, "/services/scheduler/address").waitFor();
  await page.getByRole("searchbox").fill("deleted long ago");
  await page.keyboard.press("Enter");
  await page.getByRole("button", { name: "Look up a deleted key with this name" }).click();
  await page.locator("p", { hasText: "This key does not currently exist." }).waitFor();
  // Every control has an accessible name.
  const nameless = await page.evaluate(`
    [...document.querySelectorAll("button, a, input, select, textarea")].filter((element) => {
      const label = element.labels?.[0]?.textContent ?? "";
      return ((element.getAttribute("aria-label") ?? "") + element.textContent + label).trim() === "";
    }).length
  `);
  assert.equal(nameless, 0);
  await close();
}

async function manyKeys(suite: ConsoleSuite, server: ServerProcess): Promise<void> {
  await writeManyKeys(server.clientPort, 100_000);
  const { page, close } = await openConsole(suite, server.url);
  await node(page, "many/").waitFor();
  const calls: string[] = [];
  // The pane measures each directory beside the tree, which does not wait for that.
  page.on("request", (request) => {
    const method = request.url().split("/").at(-1)!;
    const readsMany = request.postDataBuffer()?.includes("/many/");
    if (readsMany && method !== "ListSizes") calls.push(method);
  });
  const started = performance.now();
  await node(page, "many/").click();
  await node(page, "06/").waitFor();
  await node(page, "03/").click();
  await node(page, "050/").waitFor();
  const took = `${Math.round(performance.now() - started)} ms, calls: ${calls.join(", ")}`;
  // The calls list two levels and count their keys.
  assert.ok(calls.length <= 5, took);
  console.log(`     ${took}`);
  await page.getByRole("treeitem", { name: "199/", exact: true }).scrollIntoViewIfNeeded();
  await node(page, "350/").waitFor();
  await page.getByRole("treeitem", { name: "399/", exact: true }).scrollIntoViewIfNeeded();
  await node(page, "499/").waitFor();
  await close();
}

async function alarm(suite: ConsoleSuite, server: ServerProcess): Promise<void> {
  const { header } = await postJson<{ header: { member_id: string } }>(
    server.clientPort,
    "/v3/maintenance/status",
    {},
  );
  const request = { action: "ACTIVATE", memberID: header.member_id, alarm: "NOSPACE" };
  await postJson(server.clientPort, "/v3/maintenance/alarm", request);
  const { page, problems, close } = await openConsole(suite, server.url);
  await page.getByText("The database has reached its quota.").waitFor();
  await page.getByRole("link", { name: "Reclaim space" }).click();
  await page.getByText("NOSPACE, raised by suite.").waitFor();
  await screenshot(suite, page, "alarm");
  await page.getByRole("button", { name: "Disarm" }).click();
  await page.getByRole("dialog").getByRole("button", { name: "Disarm" }).click();
  await page.getByRole("heading", { name: "1 member, healthy" }).waitFor();
  await page.getByText("The alarm has been cleared.").waitFor();
  assert.deepEqual(problems, []);
  await close();
}

async function permissions(suite: ConsoleSuite, server: ServerProcess): Promise<void> {
  await createRootUser(server.clientPort);
  const authCall = (path: string, body: unknown) => postJson(server.clientPort, `/v3/auth/${path}`, body);
  await authCall("role/add", { name: "features" });
  const perm = { permType: "READ", key: base64("/features/"), range_end: base64("/features0") };
  await authCall("role/grant", { name: "features", perm });
  await authCall("user/add", { name: "alice", password: "wonder" });
  await authCall("user/grant", { user: "alice", role: "features" });
  await authCall("enable", {});
  const { page, close } = await openConsole(suite, server.url);
  await logIn(page, "alice", "wrong");
  await page.getByText("wrong user or password").waitFor();
  await page.screenshot({ path: join(suite.pictures, "login.png") });
  await logIn(page, "alice", "wonder");
  await node(page, "/features/dark-mode").click();
  await page.locator("pre", { hasText: /^(on|off)$/ }).waitFor();
  assert.equal(await page.getByRole("button", { name: "Edit" }).count(), 0);
  assert.equal(await node(page, "services/").count(), 0);
  // The search skips keys that the user may not read.
  await page.getByRole("searchbox").fill("e");
  await page.keyboard.press("Enter");
  await page.getByText("2 keys found").waitFor();
  await page.getByRole("searchbox").fill("");
  await node(page, "/features/dark-mode").waitFor();
  await page.getByRole("button", { name: "Log out" }).click();
  await logIn(page, "root", "secret");
  await node(page, "services/").waitFor();
  await page.goto(`${server.url}/console#/users`);
  await page.getByText("alice").waitFor();
  await page.screenshot({ path: join(suite.pictures, "users.png") });
  // The session expires during an edit. The value saved after logging in again must be shown.
  await page.goto(`${server.url}/console#/keys/${toUrl("/features/dark-mode")}`);
  await page.getByRole("button", { name: "Edit" }).click();
  await page.getByRole("textbox", { name: "Value" }).fill("saved late");
  await page.evaluate(`sessionStorage.setItem("etclite-token", "ended")`);
  await page.getByRole("button", { name: "Save" }).click();
  await logIn(page, "root", "secret");
  await page.getByRole("dialog", { name: "Edit the value" }).waitFor();
  assert.equal(await typedText(page), "saved late");
  await page.getByRole("button", { name: "Save" }).click();
  await page.locator("pre", { hasText: "saved late" }).waitFor();
  await close();
}
