/** Reports how quickly each view responds with 100,000 keys and 1,000 leases. */
import assert from "node:assert/strict";
import type { Locator } from "playwright-core";
import { postJson } from "../../framework/http.ts";
import { button, type ConsoleSuite, node, pressInDialog } from "./console-page.ts";
import { numbered } from "./many-keys.ts";
import { checkEach, type Scene } from "./own-server.ts";
import { writeManyKeys } from "./sample-data.ts";

export const checkLargeStore = (suite: ConsoleSuite) =>
  checkEach(suite, { "large: every view responds, and an undo of 10,000 keys shows progress": largeStore });

async function largeStore({ server, page, store, open }: Scene): Promise<void> {
  await open("users");
  await writeManyKeys(server.clientPort, 90_000);
  await store.put(numbered("lost/", 10_000));
  for (let count = 0; count < 1_000; count += 20) {
    const grant = () => postJson(server.clientPort, "/v3/lease/grant", { TTL: "3600" });
    await Promise.all(Array.from({ length: 20 }, grant));
  }

  const devTools = await page.context().newCDPSession(page);
  await devTools.send("Performance.enable", { timeDomain: "threadTicks" });
  const pageCpuMs = async () => {
    const { metrics } = await devTools.send("Performance.getMetrics");
    return 1_000 * metrics.find(({ name }) => name === "TaskDuration")!.value;
  };
  const measure = async (name: string, act: () => Promise<unknown>, result: Locator) => {
    const [cpuMs, startedMs] = [await pageCpuMs(), performance.now()];
    await act();
    await result.first().waitFor({ state: "attached", timeout: 120_000 });
    const tookMs = Math.round(performance.now() - startedMs);
    console.log(
      `     ${name}: ${tookMs} ms, and ${Math.round((await pageCpuMs()) - cpuMs)} ms of the page's CPU time`,
    );
  };

  await measure("Keys", () => open("keys"), node(page, "lost/"));
  await measure("a prefix", () => open("keys/lost/?prefix"), page.locator('[data-key="lost/00199"]'));
  await measure("Cluster", () => open("cluster"), page.locator(".headline.good"));
  await measure("Watch", () => open("watch/?prefix"), page.getByText("Watching: 0 events"));
  await measure("Leases", () => open("leases"), page.locator("td.left .num", { hasText: "min" }));
  await measure(
    "more leases",
    () => page.locator("button", { hasText: "Show more" }).dispatchEvent("click"),
    page.locator("p", { hasText: "Showing 400 of 1,000" }),
  );
  await measure("Users", () => open("users"), page.getByText("There are no users."));
  await measure("Metrics", () => open("metrics"), page.locator('path.line[d*="M"]'));

  await store.removePrefix("lost/");
  await open("keys/lost/?prefix");
  await button(page, "Undo the deletion").click();
  await measure(
    "the preview",
    () => page.locator(".notice .progress").waitFor(),
    page.getByText("10,000 new"),
  );
  await pressInDialog(page, "Restore");
  await measure(
    "the undo",
    () => page.getByText(/^Written .* of 10,000 keys/).waitFor(),
    page.getByText("Restored 10,000 keys."),
  );
  assert.equal(await store.count("lost/"), 10_000);
}
