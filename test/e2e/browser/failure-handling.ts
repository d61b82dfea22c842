/** Tests the console with delayed responses, large event bursts and an unresponsive server. */
import assert from "node:assert/strict";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { httpGet, postJson } from "../../framework/http.ts";
import type { ServerProcess } from "../../framework/server-process.ts";
import {
  base64,
  type ConsoleSuite,
  keysOf,
  openConsole,
  screenshot,
  setVisible,
  toUrl,
} from "./console-page.ts";

/** `manyPrefix` is the prefix of a large set of keys, which these checks delete. */
export async function checkFailureHandling(
  suite: ConsoleSuite,
  server: ServerProcess,
  manyPrefix: string,
): Promise<void> {
  const { report } = suite;
  const { put } = keysOf(server);

  await report.check("shows the most recently opened key even if responses arrive out of order", async () => {
    await put("/late/first", "one");
    await put("/late/second", "two");
    const { page, problems, close } = await openConsole(suite, server.url);
    const requested = Promise.withResolvers<void>();
    const released = Promise.withResolvers<void>();
    await page.route("**/etcdserverpb.KV/Range", async (route) => {
      if (route.request().postDataBuffer()!.includes("/late/first")) {
        requested.resolve();
        await released.promise;
      }
      await route.continue();
    });
    await page.goto(`${server.url}/console#/keys/${toUrl("/late/first")}`);
    await requested.promise;
    await page.goto(`${server.url}/console#/keys/${toUrl("/late/second")}`);
    await page.locator("pre", { hasText: "two" }).waitFor();
    const late = page.waitForEvent("requestfinished");
    released.resolve();
    await late;
    await page.getByRole("button", { name: "History" }).click();
    await page.getByRole("cell", { name: "two" }).waitFor();
    assert.equal(await page.locator("h2", { hasText: "/late/second" }).count(), 1);
    assert.deepEqual(problems, []);
    await close();
  });

  await report.check("watches a bulk deletion", async () => {
    const { page, problems, close } = await openConsole(suite, server.url, { at: "watch" });
    await page.getByRole("button", { name: "Watch" }).click();
    await page.getByText("Watching: 0 events").waitFor();
    const range = { key: base64(`${manyPrefix}/`), range_end: base64(`${manyPrefix}0`) };
    const { deleted } = await postJson<{ deleted: string }>(server.clientPort, "/v3/kv/deleterange", range);
    await page.getByText(`Watching: ${deleted} events`).waitFor();
    await page.locator("tbody tr").nth(499).waitFor();
    assert.equal(await page.locator("tbody tr").count(), 500);
    assert.deepEqual(problems, []);
    await close();
  });

  await report.check("suspends the watch while the page is hidden and misses no events", async () => {
    const { page, problems, close } = await openConsole(suite, server.url, { at: "watch" });
    const watchers = async () => {
      const { body } = await httpGet(server.clientPort, "/metrics", 5_000);
      return /^etcd_debugging_mvcc_watcher_total (\d+)$/m.exec(body)?.[1];
    };
    await page.getByRole("button", { name: "Watch" }).click();
    await page.getByText("Watching: 0 events").waitFor();
    assert.equal(await watchers(), "1");
    await setVisible(page, false);
    await eventually("the watch ends", async () => (await watchers()) === "0");
    await put("/unseen", "");
    await setVisible(page, true);
    const row = page.getByRole("row").filter({ has: page.getByRole("link", { name: "/unseen" }) });
    // The timestamp of the put, fetched from the server.
    await row.getByText(/\d\d:\d\d:\d\d/).waitFor();
    assert.deepEqual(problems, []);
    await close();
  });

  await report.check("reports an unresponsive member and resumes when it recovers", async () => {
    const { page, close } = await openConsole(suite, server.url, { at: "watch" });
    await page.getByRole("button", { name: "Watch" }).click();
    await page.getByText("Watching: 0 events").waitFor();
    server.signal("SIGSTOP");
    try {
      await page.getByText("No response from suite").waitFor();
      await page.getByText("the server is not responding. Retrying…").waitFor();
      await screenshot(suite, page, "hanging");
    } finally {
      server.signal("SIGCONT");
    }
    await page.getByText("suite is responding again.").waitFor();
    await put("/after", "");
    await page.getByRole("link", { name: "/after" }).waitFor();
    await close();
  });
}
