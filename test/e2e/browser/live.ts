/** Tests that the tree and the open key follow the changes of other clients. */
import assert from "node:assert/strict";
import type { Page } from "playwright-core";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { httpGet, postJson } from "../../framework/http.ts";
import type { ServerProcess } from "../../framework/server-process.ts";
import {
  base64,
  type ConsoleSuite,
  keysOf,
  node,
  openConsole,
  screenshots,
  setVisible,
} from "./console-page.ts";

const gone = { state: "detached" } as const;
const value = (page: Page, text: string) => page.getByRole("region", { name: "Value" }).getByText(text);

export async function checkLive(suite: ConsoleSuite, server: ServerProcess): Promise<void> {
  const { put, remove } = keysOf(server);
  const post = <T>(path: string, body: unknown) => postJson<T>(server.clientPort, `/v3/${path}`, body);
  /** Runs a check with the key /live/open displayed. */
  const check = (name: string, body: (page: Page) => Promise<void>) =>
    suite.report.check(`live: ${name}`, async () => {
      await post("kv/deleterange", { key: base64("/live/"), range_end: base64("/live0") });
      await put("/live/open", "first");
      const { page, problems, close } = await openConsole(suite, server.url, { at: "keys//live/open" });
      try {
        await value(page, "first").waitFor();
        await node(page, "open").waitFor();
        await body(page);
        assert.deepEqual(problems, []);
      } finally {
        await close();
      }
    });

  await check("the open key changes, disappears and returns", async (page) => {
    await page.getByRole("button", { name: "History" }).click();
    await page.getByRole("cell", { name: "first" }).waitFor();
    await page.getByRole("button", { name: "Hex" }).click();
    await post("lease/grant", { ID: "-5", TTL: "600" });
    await put("/live/open", "AB", "-5");
    // The chosen format and the focus remain.
    await value(page, "41 42").waitFor();
    assert.equal(await page.evaluate("document.activeElement.textContent"), "Hex");
    await page.getByText("The key has changed since this history was read.").waitFor();
    await screenshots(suite, page, "live-key");
    await post("lease/revoke", { ID: "-5" });
    await page.getByText("This key does not currently exist.").waitFor();
    await put("/live/open", "C");
    await value(page, "43").waitFor();
  });

  await check(
    "an update touches neither the editor nor the version that an action applies to",
    async (page) => {
      await page.getByRole("button", { name: "Delete" }).click();
      await put("/live/open", "second");
      await value(page, "second").waitFor();
      await page.getByRole("dialog").getByRole("button", { name: "Delete" }).click();
      await page.getByRole("button", { name: "Go back" }).click();
      await page.getByText("not deleted: the key has changed").waitFor();
      await page.keyboard.press("Escape");
      await page.getByRole("button", { name: "Edit" }).click();
      await page.getByRole("textbox", { name: "Value" }).fill("typed");
      await put("/live/open", "third");
      await value(page, "third").waitFor();
      await page.keyboard.type(" on");
      await page.getByRole("button", { name: "Save" }).click();
      await page.getByText("− third").waitFor();
      await page.getByText("+ typed on").waitFor();
    },
  );

  await check("the tree gains and loses keys, and keeps its state", async (page) => {
    await put("top-level", "");
    await node(page, "top-level").waitFor();
    await remove("top-level");
    await node(page, "top-level").waitFor(gone);
    await put("/live/dir/a", "");
    await node(page, "dir/").click();
    await page.getByRole("button", { name: "Select" }).click();
    await node(page, "a").click();
    await put("/live/dir/0", "");
    await node(page, "0").waitFor();
    await node(page, "dir/").locator(".count", { hasText: "2" }).waitFor();
    assert.equal(await page.evaluate("document.activeElement.ariaLabel"), "a");
    await page.getByText("1 selected").waitFor();
    await remove("/live/dir/a");
    await page.getByText("Select keys and directories").waitFor();
    await remove("/live/dir/0");
    await node(page, "dir/").waitFor(gone);
    await page.getByRole("searchbox").fill("live/");
    await page.keyboard.press("Enter");
    await page.getByText("1 key found").waitFor();
    await put("/live/match", "");
    await page.getByText("Keys may have changed since this search.").waitFor();
  });

  await check("a level that outgrows its page lists every entry once", async (page) => {
    const names = Array.from({ length: 700 }, (_, n) => `${String(n).padStart(3, "0")}/`);
    for (const leaf of ["m", "a"]) {
      for (let at = 0; at < names.length; at += 100) {
        const some = names.slice(at, at + 100);
        await post("kv/txn", {
          success: some.map((name) => ({ request_put: { key: base64(`/live/${name}${leaf}`) } })),
        });
      }
      const isComplete = async () => {
        const listed = await page.evaluate<string[]>(`
          document.querySelector(".more")?.scrollIntoView();
          [...document.querySelectorAll('[data-key^="/live/"][aria-level="3"] > .node')].map((row) => row.textContent)`);
        return listed.join() === [...names.map((name) => name + (leaf === "m" ? 1 : 2)), "open"].join();
      };
      await eventually("all entries have their counts", isComplete, { timeoutMs: 25_000, intervalMs: 200 });
    }
  });

  await check("a hidden page watches nothing, and catches up after a compaction", async (page) => {
    const watchers = async () =>
      /^etcd_debugging_mvcc_watcher_total (\d+)$/m.exec(
        (await httpGet(server.clientPort, "/metrics", 5_000)).body,
      )?.[1];
    await eventually("both watches exist", async () => (await watchers()) === "2");
    await setVisible(page, false);
    await eventually("the watches end", async () => (await watchers()) === "0");
    await put("/live/unseen", "");
    await put("/live/open", "later");
    const { header } = await post<{ header: { revision: string } }>("kv/put", { key: base64("/live/last") });
    await post("kv/compaction", { revision: header.revision });
    await setVisible(page, true);
    await node(page, "unseen").waitFor();
    await value(page, "later").waitFor();
  });

  await check("the tree does not download a busy writer's values", async (page) => {
    const network = await page.context().newCDPSession(page);
    let bytes = 0;
    network.on("Network.webSocketFrameReceived", ({ response }) => {
      bytes += response.payloadData.length;
    });
    await network.send("Network.enable");
    await page.reload();
    await put("/live/ready", "");
    await node(page, "ready").waitFor();
    for (let i = 0; i < 60; i++) {
      await put("/live/busy", "x".repeat(100_000));
      await page.evaluate("new Promise(requestAnimationFrame)");
    }
    await put("/live/after", "");
    await node(page, "after").waitFor();
    console.log(`     ${bytes} bytes received while 6,000,000 were written`);
    assert.ok(bytes > 0 && bytes < 3_000_000);
  });
}
