/** Tests the console of a cluster that loses quorum, through a tunnel that reaches only one member. */
import assert from "node:assert/strict";
import { mkdirSync } from "node:fs";
import { connect, createServer } from "node:net";
import { join } from "node:path";
import type { Page } from "playwright-core";
import { Cluster } from "../../framework/cluster/cluster.ts";
import type { ClusterMember } from "../../framework/cluster/member.ts";
import { postJson } from "../../framework/http.ts";
import { freePort } from "../../framework/ports.ts";
import {
  button,
  type ConsoleSuite,
  colorSchemes,
  covered,
  node,
  openConsole,
  screens,
  screenshot,
  screenshots,
} from "./console-page.ts";
import { createRootUser } from "./protocols.ts";
import { writeSampleData } from "./sample-data.ts";

/** A call that waits for a leader takes 7 s, so this limit detects one. */
const waitedMs = 5_000;

const longestCallMs = (page: Page): Promise<number> =>
  page.evaluate(`Math.max(...performance.getEntriesByType("resource").map(({ duration }) => duration))`);

export async function checkWithoutQuorum(suite: ConsoleSuite): Promise<void> {
  const { binary, dir, report } = suite;
  const backups = join(dir, "backups");
  mkdirSync(backups);
  // Advertise a host name that the browser cannot resolve.
  const settings = { "advertise-client-urls": "http://member.invalid:2379", "backup-to": backups };
  const cluster = await Cluster.start({ binary, dir: join(dir, "quorum"), size: 3, settings });
  const [first, second, third] = cluster.members as [ClusterMember, ClusterMember, ClusterMember];
  await writeSampleData(first.clientPort);
  const tunnel = await openTunnel(first.clientPort);
  const { url } = tunnel;

  await report.check("shows through a tunnel that all members are healthy", async () => {
    for (const { name, viewport } of screens) {
      const { page, problems, close } = await openConsole(suite, url, { at: "cluster", viewport });
      await page.getByRole("heading", { name: "3 of 3 members healthy" }).waitFor();
      // Only the leader reports the backup, and another member may be serving the page.
      await page
        .getByRole("region", { name: "Summary" })
        .getByText(/Latest backup.* ago/)
        .waitFor();
      await screenshot(suite, page, `healthy-cluster-${name}`);
      assert.deepEqual(problems, []);
      await close();
    }
  });

  await report.check("shows no role for an unresponsive member", async () => {
    await third.kill();
    const { page, close } = await openConsole(suite, url, { at: "cluster" });
    await page.getByRole("heading", { name: "2 of 3 members healthy" }).waitFor();
    const card = page.getByRole("article").filter({ has: page.getByRole("heading", { name: third.name }) });
    await card.getByText("no response", { exact: true }).waitFor();
    assert.equal(await card.getByText(/leader|follower/).count(), 0);
    await screenshot(suite, page, "one-member-gone");

    await button(page, `Remove: ${second.name}`).click();
    await page.getByText("The quorum would be lost").waitFor();
    assert.ok(await button(page, "Remove").isDisabled());
    await screenshots(suite, page, "remove-quorum");
    await close();
  });

  await report.check("shows keys and members promptly without a leader", async () => {
    await Promise.all([second.kill(), third.kill()]);
    const { page, problems, close } = await openConsole(suite, url);
    const bar = page.getByText(/cannot reach a leader since \d\d:\d\d:\d\d/);
    await bar.waitFor();
    for (const { name, viewport } of screens) {
      for (const colorScheme of colorSchemes) {
        const startedMs = performance.now();
        const fresh = await openConsole(suite, url, { viewport, colorScheme });
        await fresh.page.getByText(/cannot reach a leader since/).waitFor();
        await node(fresh.page, "features/").click();
        await node(fresh.page, "dark-mode").click();
        await fresh.page.locator("pre", { hasText: "on" }).waitFor();
        const tookMs = performance.now() - startedMs;
        console.log(`     ${Math.round(tookMs)} ms from opening the page to a value`);
        assert.ok((await longestCallMs(fresh.page)) < waitedMs);
        await screenshot(suite, fresh.page, `no-leader-keys-${name}-${colorScheme}`);
        await fresh.page.goto(`${url}/console#/cluster`);
        await fresh.page.getByRole("heading", { name: "1 of 3 members responding" }).waitFor();
        assert.deepEqual(await covered(fresh.page), []);
        await screenshot(suite, fresh.page, `no-leader-${name}-${colorScheme}`);
        await fresh.close();
      }
    }
    // A view that needs a leader reports that immediately.
    await page.goto(`${url}/console#/users`);
    await page.locator("main").getByText("requires a leader").waitFor();
    await cluster.startMember(second);
    await page.getByText("reaches a leader again").waitFor();
    await page.getByText("Authentication is off").waitFor();
    await page.getByRole("button", { name: "Reload" }).click();
    await page.getByText("reaches a leader again").waitFor({ state: "hidden" });
    assert.deepEqual(problems, []);
    await close();
  });

  await report.check(
    "lets logged-in users keep reading without a leader, and explains why others cannot log in",
    async () => {
      if (!second.isUp) await cluster.startMember(second);
      await second.server!.ready();
      await createRootUser(first.clientPort);
      await postJson(first.clientPort, "/v3/auth/enable", {});
      const { page, problems, close } = await openConsole(suite, url);
      const logIn = async (on: Page) => {
        await on.getByLabel("User", { exact: true }).fill("root");
        await on.getByLabel("Password").fill("secret");
        await on.getByRole("dialog").getByRole("button", { name: "Log in" }).click();
      };
      await logIn(page);
      await node(page, "features/").waitFor();
      await Promise.all([second.kill(), third.kill()]);
      await page.getByText(/cannot reach a leader since/).waitFor();
      await page.reload();
      await node(page, "features/").waitFor();
      const other = await openConsole(suite, url);
      await other.page.getByText("Logging in is not possible until it does").waitFor();
      await logIn(other.page);
      await other.page.getByText("requires a leader").waitFor();
      await other.close();
      assert.deepEqual(problems, []);
      await close();
    },
  );
  tunnel.close();
  await cluster.close();
}

/** Forwards TCP connections to a port, like `kubectl port-forward`. */
async function openTunnel(to: number): Promise<{ readonly url: string; close(): void }> {
  const server = createServer((socket) => {
    const far = connect(to, "127.0.0.1");
    socket.pipe(far).pipe(socket);
    socket.on("error", () => far.destroy());
    far.on("error", () => socket.destroy());
  });
  const port = await freePort();
  await new Promise<void>((resolve) => server.listen(port, "127.0.0.1", resolve));
  return { url: `http://127.0.0.1:${port}`, close: () => server.close() };
}
