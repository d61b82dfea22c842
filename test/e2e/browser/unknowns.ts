/** Tests that the screen marks what it does not know or does not show. */
import assert from "node:assert/strict";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { postJson } from "../../framework/http.ts";
import { button, type ConsoleSuite, screenshot, screenshots, setVisible, tooWide } from "./console-page.ts";
import { numbered } from "./many-keys.ts";
import { checkEach, type Scene } from "./own-server.ts";

export const checkUnknowns = (suite: ConsoleSuite) =>
  checkEach(suite, {
    "unknown: a watch marks a compaction while its tab was hidden, and dropped rows": watchGap,
    "unknown: a silent member has no role, and its metrics a gap": silentMember,
    "unknown: a dialog shows that it waits, and a lease a key that it has gained": waiting,
    "unknown: a diff is next to its versions, and shows a change of formatting": longHistory,
  });

async function watchGap({ suite, server, page, store, keys, open }: Scene): Promise<void> {
  await open("watch");
  await page.getByLabel("Prefix").fill("w/");
  await button(page, "Watch").click();
  await page.getByText("Watching: 0 events").waitFor();
  assert.match(page.url(), /#\/watch\/w\/\?prefix$/);
  const seen = await keys.put("w/seen", "");
  await page.getByRole("link", { name: "w/seen" }).waitFor();

  await setVisible(page, false);
  await store.put(numbered("w/missed-", 200));
  const revision = await keys.put("w/kept", "");
  await postJson(server.clientPort, "/v3/kv/compaction", { revision });
  await setVisible(page, true);
  await page.getByText(`revisions ${seen + 1} to ${revision - 1} are missing`).waitFor();
  await page.getByRole("link", { name: "w/kept" }).waitFor();
  await screenshots(suite, page, "watch-gap");

  await open("leases");
  await page.getByText("There are no leases.").waitFor();
  await store.put(numbered("w/many-", 700));
  await open("watch");
  await page.getByText("Watching: 702 events").waitFor();
  await page.getByText("Only the latest 500 events are shown. This watch has a gap.").waitFor();
}

async function silentMember({ suite, server, page, open }: Scene): Promise<void> {
  await open("cluster");
  await page.getByText("leader", { exact: true }).waitFor();
  await page.locator("article .mono").selectText();
  for (let polls = 0; polls < 2; polls++) await page.waitForResponse(/ClusterState/);
  assert.match(await page.evaluate("String(getSelection())"), /127\.0\.0\.1/);

  await open("metrics");
  const line = (shape: RegExp) =>
    eventually(
      `the line is like ${shape}`,
      async () => shape.test(String(await page.locator("path.line").first().getAttribute("d"))),
      { timeoutMs: 30_000 },
    );
  await line(/L/);
  await page.route("**/metrics", (route) => route.abort());
  await page.getByText("the member cannot be reached").waitFor();
  await page.unroute("**/metrics");
  await line(/L.*M.*L/);
  await screenshots(suite, page, "metrics-gap");

  await open("leases");
  await page.getByText("There are no leases.").waitFor();
  await open("metrics");
  await line(/L.*M.*L/);

  await open("cluster");
  server.signal("SIGSTOP");
  try {
    await page.getByRole("article").getByText("no response", { exact: true }).waitFor();
    assert.equal(
      await page
        .locator("main")
        .getByText(/^leader$/i)
        .count(),
      0,
    );
    await screenshots(suite, page, "silent-member");
  } finally {
    server.signal("SIGCONT");
  }
}

async function waiting({ server, page, keys, open }: Scene): Promise<void> {
  await postJson(server.clientPort, "/v3/lease/grant", { ID: "7", TTL: "600" });
  await open("leases");
  await page.getByRole("cell", { name: "10 min", exact: true }).last().waitFor();
  await keys.put("lock", "", "7");
  await page.getByRole("link", { name: "lock" }).click();

  const released = Promise.withResolvers<void>();
  await page.route("**/etcdserverpb.KV/Txn", (route) => released.promise.then(() => route.continue()));
  await button(page, "Edit").click();
  await button(page, "Save").click();
  await page.getByText("Waiting for the member…").waitFor();
  released.resolve();
  await page.getByText("Saved.").waitFor();
}

async function longHistory({ suite, page, keys, open }: Scene): Promise<void> {
  for (let version = 0; version < 200; version++) await keys.put("config", `{"version":${version}}`);
  await keys.put("config", '{ "version": 199 } ');
  await open("keys/config");
  await button(page, "History").click();
  await page.getByText("Only the formatting differs.").waitFor();
  await page.getByText('+ { "version": 199 }·').waitFor();

  const [row, diff] = [
    await page.locator(".history tbody tr").first().boundingBox(),
    await page.locator(".diff").boundingBox(),
  ];
  assert.ok(diff!.y - row!.y < page.viewportSize()!.height);
  await screenshots(suite, page, "long-history");

  await page.getByText("The latest 200 of 201 versions.").waitFor();
  await button(page, "Show more").click();
  await page.getByRole("cell", { name: '{"version":0}' }).waitFor();
  await page.setViewportSize({ width: 320, height: 640 });
  assert.deepEqual(await tooWide(page), []);
  await screenshot(suite, page, "long-history-narrow");
}
