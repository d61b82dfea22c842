/** Tests that no restore makes a leased key permanent, and that the console reports leases truthfully. */
import assert from "node:assert/strict";
import { join } from "node:path";
import type { Page } from "playwright-core";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { postJson } from "../../framework/http.ts";
import { ServerProcess } from "../../framework/server-process.ts";
import {
  base64,
  button,
  type ConsoleSuite,
  keysOf,
  openConsole,
  pressInDialog,
  screenshots,
} from "./console-page.ts";

export async function checkLeases(suite: ConsoleSuite): Promise<void> {
  const server = await ServerProcess.ready({ binary: suite.binary, dir: join(suite.dir, "leases") });
  const { put, remove } = keysOf(server);
  const grant = (ID: string) => postJson(server.clientPort, "/v3/lease/grant", { ID, TTL: "600" });
  const revoke = (ID: string) => postJson(server.clientPort, "/v3/lease/revoke", { ID });
  const leaseOf = async (key: string) => {
    const request = { key: base64(key) };
    const { kvs } = await postJson<{ kvs?: { lease?: string }[] }>(
      server.clientPort,
      "/v3/kv/range",
      request,
    );
    return kvs === undefined ? "absent" : (kvs[0]!.lease ?? "permanent");
  };
  const check = (
    name: string,
    run: (page: Page, open: (path: string) => Promise<unknown>) => Promise<void>,
  ) =>
    suite.report.check(name, async () => {
      const { page, problems, close } = await openConsole(suite, server.url);
      await run(page, (path) => page.goto(`${server.url}/console#/${path}`)).finally(close);
      assert.deepEqual(problems, []);
    });

  await check(
    "an import keeps a lease that exists, and skips a key whose lease has ended",
    async (page, open) => {
      // This ID has more digits than a JavaScript number.
      const held = "7587890765432101001";
      for (const id of [held, "2"]) await grant(id);
      await put("app/held", "", held);
      await put("app/ended", "", "2");
      await put("app/plain", "");

      await open("keys/app/?prefix");
      await button(page, "Copy to…").click();
      await page.getByLabel("Target prefix").fill("copy/");
      await pressInDialog(page, "Preview");
      await pressInDialog(page, "Copy");
      await page.getByText("Copied 1 key. Skipped, because they are leased: 2 keys").waitFor();
      assert.equal(await leaseOf("copy/held"), "absent");

      await button(page, "Delete").click();
      const download = page.waitForEvent("download");
      await pressInDialog(page, "Delete");
      await page.getByText("Deleted 3 keys.").waitFor();
      await revoke("2");

      const chooser = page.waitForEvent("filechooser");
      await button(page, "Import").click();
      await (await chooser).setFiles(await (await download).path());
      await page.getByText("Skipped, because their lease has ended: 1 key (app/ended).").waitFor();
      await screenshots(suite, page, "import-leases");
      await pressInDialog(page, "Import");
      await page.getByText("Imported 2 keys. Skipped").waitFor();
      const leases = await Promise.all(["app/held", "app/ended", "app/plain"].map(leaseOf));
      assert.deepEqual(leases, [held, "absent", "permanent"]);
    },
  );

  await check("a restored version keeps its lease, or is not restored", async (page, open) => {
    const restore = async (revision: number) => {
      await page.getByText("This key does not currently exist.").waitFor();
      await button(page, "History").click();
      await button(page, `Open revision ${revision}`).click();
      await button(page, "Restore this version").click();
    };
    await grant("3");
    const revision = await put("lock", "holder", "3");
    await remove("lock");

    await open("keys/lock");
    await restore(revision);
    await page.getByText(/^(9|10) min left$/).waitFor();
    await page
      .locator("dd", { hasText: /^revision \d+.*\d\d:\d\d:\d\d$/ })
      .nth(1)
      .waitFor();
    assert.equal(await leaseOf("lock"), "3");
    await screenshots(suite, page, "key-facts");

    await revoke("3");
    await restore(revision);
    await page.getByText("Not restored: the lease of this version has ended").waitFor();
    assert.equal(await leaseOf("lock"), "absent");
  });

  await check(
    "shows the time of a lease that is kept alive, and then that it has ended",
    async (page, open) => {
      await postJson(server.clientPort, "/v3/lease/grant", { ID: "9", TTL: "10" });
      await open("leases");
      const row = page.getByRole("row", { name: /^0{15}9/ });
      const secondsLeft = async () => Number.parseInt(await row.locator(".left").innerText(), 10);

      // Without the renewals, the countdown would have ended during the second round.
      for (let round = 0; round < 3; round++) {
        await eventually("the countdown runs", async () => (await secondsLeft()) <= 6, { timeoutMs: 20_000 });
        await postJson(server.clientPort, "/v3/lease/keepalive", { ID: "9" });
        await eventually("the renewal is shown", async () => (await secondsLeft()) > 6);
      }

      await revoke("9");
      await row.getByRole("button", { name: "Revoke" }).waitFor({ state: "detached" });
    },
  );

  await check(
    "lists only leases that it has looked up, and counts keys before a revocation",
    async (page, open) => {
      for (let id = 0x1000; id < 0x1000 + 230; id++) await grant(String(id));
      await open("leases");
      await page.getByText(/^Showing 200 of 23\d leases\.$/).scrollIntoViewIfNeeded();
      assert.equal(await button(page, "Revoke").count(), 200);
      await screenshots(suite, page, "many-leases");
      await button(page, "Show more").click();
      await button(page, "Revoke").nth(229).waitFor();

      for (const key of ["a", "b", "c"]) await put(key, "", String(0x10e0));
      await page
        .getByRole("row", { name: /^0{12}10e0/ })
        .getByRole("button")
        .click();
      await page.getByText("This also deletes its 3 keys:").waitFor();

      for (const key of ["d", "e", "f"]) await put(key, "", String(0x10e0));
      await pressInDialog(page, "Revoke");
      const question = page.getByRole("dialog", { name: "The keys of the lease have changed" });
      await question.getByRole("button", { name: "and 1 more" }).click();
      await question.getByText("f", { exact: true }).waitFor();
      await screenshots(suite, page, "revoke-changed");
      await pressInDialog(page, "Revoke anyway");
      await page.getByText("Revoked.").waitFor();
      assert.equal(await leaseOf("f"), "absent");
    },
  );

  await server.stop();
}
